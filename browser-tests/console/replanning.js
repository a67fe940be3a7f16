// Running events are changed in the editor, and then sold out. Each day and store gives out what the confirmation said.
import { field, fill, openEditor, refusedAt, showMore, slot } from './editor-kit.js';
import { equal, inspect, serve, test } from './kit.js';
import { claim, create, inspectBoth, lacks, press, see } from './staff-kit.js';

const server = await serve(['--test-clock']);
const page = await openEditor(server, '');
const dialog = page.getByRole('dialog');
const writes = [];
page.on('request', (request) => /\/(change|restock|reduce)$/.test(request.url()) && writes.push(request.url()));

let customers = 0;
const stored = (id) => server.api(`campaigns/${id}`);
const advanceTo = (day) => server.api('clock/advance', { to: `2099-${day}T10:30:00+09:00` });
const daily = (day, days) => ({ daily: ['10:00'], zone: 'Asia/Seoul', from: `2099-${day}`, days });
const claimIn = (id, store) => claim(server, id, `customer-${customers++}`, store && { choice: { store } });

// Returns the number of wins for each store.
async function sellOut(id, stores = [undefined]) {
  const wins = stores.map(() => 0);
  for (const [i, store] of stores.entries()) while ((await claimIn(id, store)).verdict === 'won') wins[i]++;
  return wins;
}

async function sellDays(id, days, stores) {
  const wins = [];
  for (const day of days) {
    await advanceTo(day);
    wins.push(await sellOut(id, stores));
  }
  return stores ? wins : wins.flat();
}

async function edit(id, answers = {}) {
  await page.goto('about:blank');
  await page.goto(`${server.url}/console/editor#campaign=${id}`);
  await page.locator('#form').waitFor();
  await fill(page, answers);
}

// Saves in one write, after a confirmation with these texts.
async function save(...promises) {
  writes.length = 0;
  await press(page, '저장하기');
  const said = (await dialog.innerText()).replace(/\s+/g, ' ');
  equal(
    promises.filter((text) => !said.includes(text)),
    [],
    `missing in "${said}"`,
  );
  await press(dialog, '저장하기');
  await page.waitForURL(/campaigns#campaign=/);
  equal(writes.length, 1, 'writes');
}

async function rejected(label, text) {
  await press(page, '저장하기');
  await refusedAt(page, label, text);
}

await test('more days and more per day keep the total at their sum, also after a restock of one day', async () => {
  await create(server, { id: 'days', rounds: daily('03-01', 2), limits: [{ per: ['round'], max: 5 }] });
  equal(await sellDays('days', ['03-01', '03-02']), [5, 5]);
  await edit('days', { 종료일: '2099-03-05' });
  await page.locator('#stock[placeholder="25"]').waitFor();
  await save('전체 10 → 25', '2 → 5');
  equal([await sellOut('days'), await sellDays('days', ['03-03'])], [[0], [5]]);
  await server.api('campaigns/days/restock', { units: 2, per: { round: '3' } });
  await edit('days', { '하루 수량': 8 });
  await save('전체 27 → 33', '5장 → 8장, 2099년 3월 4일');
  equal([await sellOut('days'), await sellDays('days', ['03-04'])], [[2], [8]]);
  await edit('days', { '하루 수량': 3 });
  await save('전체 33 → 28', '8장 → 3장, 2099년 3월 5일');
  equal([await sellDays('days', ['03-05']), (await stored('days')).remaining], [[3], 0]);
});

await test('added and removed stores give out the numbers of the form, and a restocked one keeps its own', async () => {
  const limits = [{ per: ['store'], max: { 성수: 4, 연남: 5, 판교: 6 } }];
  await create(server, { id: 'stores', choices: { store: ['성수', '연남', '판교'] }, limits });
  await sellOut('stores', ['성수']);
  await server.api('campaigns/stores/restock', { units: 3, per: { store: '성수' } });
  await edit('stores', { '매장 2 수량': 2 });
  await press(page, '매장 추가');
  await fill(page, { '매장 4 이름': '망원', '매장 4 수량': 10 });
  await save('전체 18 → 25', '연남: 5장 → 2장', '망원: 10장');
  await edit('stores');
  await press(page, '매장 1 삭제');
  await rejected('고를 수 있는 목록', '고객이 신청한 항목은 삭제할 수 없습니다');
  await sellOut('stores', ['연남']);
  await edit('stores', { '매장 2 수량': 1 });
  await rejected('매장별 수량', '2장 이상으로');
  await fill(page, { '매장 1 수량': 6, '매장 2 수량': 2 });
  await press(page, '매장 3 삭제');
  await save('전체 25 → 19', '수량을 따로 정한 1곳은 바뀌지 않습니다', '삭제: 판교');
  equal(await sellOut('stores', ['망원', '판교', '성수', '연남']), [10, 0, 3, 0]);
  equal((await stored('stores')).remaining, 0);
  await page.locator('.totals').waitFor();
  await lacks(page, '매장 추가');
});

await test('replacing a store of a daily event keeps what the others have today', async () => {
  const [choices, limits] = [{ store: ['성수', '연남'] }, [{ per: ['round', 'store'], max: { 성수: 2, 연남: 3 } }]];
  await create(server, { id: 'both', rounds: daily('04-01', 2), choices, limits });
  await sellDays('both', ['04-01'], ['성수']);
  await edit('both', { '매장 1 수량': 4 });
  await save('전체 10 → 12', '2장 → 4장, 2099년 4월 2일');
  await edit('both');
  await press(page, '매장 2 삭제');
  await press(page, '매장 추가');
  await fill(page, { '매장 2 이름': '망원', '매장 2 수량': 1 });
  await save('전체 12 → 8', '망원: 하루 1장');
  const stores = ['성수', '연남', '망원'];
  equal(await sellOut('both', stores), [0, 0, 1]);
  equal(await sellDays('both', ['04-02'], stores), [[4, 0, 1]]);
});

await test('a typed total stays, is warned about below the sum, and follows the sum once it is cleared', async () => {
  await create(server, { id: 'typed', stock: 10, rounds: daily('05-01', 2), limits: [{ per: ['round'], max: 5 }] });
  await sellDays('typed', ['05-01']);
  await edit('typed', { '전체 수량': 7.5 });
  await rejected('전체 수량', '정수');
  await fill(page, { '전체 수량': 4 });
  await rejected('전체 수량', '5장 이상으로');
  await fill(page, { '전체 수량': 7 });
  await press(page, 'English');
  await press(page, 'Save');
  await see(dialog, 'The rows add up to 10');
  await inspect(page, 'replanning-total');
  await press(dialog, 'Keep editing');
  await press(page, '한국어');
  await save('전체 10 → 7');
  await edit('typed', { 종료일: '2099-05-03' });
  await save('7장이 날짜별 수량의 합계 15장보다 적습니다');
  equal(await sellDays('typed', ['05-02']), [2]);
  await edit('typed', { '전체 수량': '' });
  await save('전체 7 → 15');
  equal([await sellOut('typed'), await sellDays('typed', ['05-03'])], [[3], [5]]);
});

await test('an ended event reopens with the coupons of its new days', async () => {
  const rounds = { ...daily('05-31', 2), midnight_zone: 'Asia/Seoul' };
  await create(server, { id: 'ended', rounds, limits: [{ per: ['round'], max: 2 }] });
  equal(await sellDays('ended', ['05-31', '06-01', '06-02']), [2, 2, 0]);
  await edit('ended', { 종료일: '2099-06-03' });
  await save('전체 4 → 8', '남은 4장으로 다시 엽니다');
  equal([await sellOut('ended'), await sellDays('ended', ['06-03'])], [[2], [2]]);
});

await test('a holiday keeps its date through the edits of a marketer who changes her mind', async () => {
  await create(server, { id: 'early', rounds: daily('07-01', 4), limits: [{ per: ['round'], max: 2 }] });
  await server.api('campaigns/early/quantity', { quantity: 0, date: '2099-07-03' });
  await edit('early', { '하루 수량': 3 });
  await save('전체 6 → 9', '수량을 따로 정한 1곳은 바뀌지 않습니다');
  await edit('early', { 시작일: '2099-07-02', 종료일: '2099-07-06' });
  await save('전체 9 → 12', '7월 1일(수) 삭제');
  await edit('early');
  await page.locator('#weekdays-sun').uncheck({ force: true });
  await save('전체 12 → 9', '7월 5일(일) 삭제');
  equal(await sellDays('early', ['07-02', '07-03', '07-04', '07-05', '07-06']), [3, 0, 3, 0, 3]);

  await press(page, '변경 내역');
  await see(page.locator('.log li', { hasText: '2 → 0' }), '7월 3일');
});

await test('an added slot needs the times that the others have, and its tickets get them', async () => {
  const hour = (h) => ({ valid_from: `2099-12-06T${h}:00:00+09:00`, valid_until: `2099-12-06T${h + 1}:00:00+09:00` });
  const store = { '11시': hour(11), '14시': hour(14) };
  const rules = { choices: { store: Object.keys(store) }, limits: [{ per: ['store'], max: 2 }] };
  await create(server, { id: 'slots', ...rules, choice_times: { store } });
  await claimIn('slots', '11시');
  await edit('slots');
  await press(page, '매장 추가');
  await fill(page, { '매장 3 이름': '19시', '매장 3 수량': 3 });
  await press(page, '저장하기');
  await see(page.getByRole('main'), '19시: 다른 항목처럼 ‘사용 시작’');
  await inspectBoth(page, 'replanning-slots');
  await fill(slot(page, '19시'), { '사용 시작': '2099-12-06 19:00', '사용 마감': '2099-12-06 20:00' });
  await save('전체 4 → 7', '19시: 3장', '오후 7시');
  equal((await claimIn('slots', '19시')).valid_from, '2099-12-06T10:00:00.000Z');
  equal(await sellOut('slots', ['19시', '11시', '14시']), [2, 1, 2]);

  await create(server, {
    id: 'untimed',
    stock: 4,
    draft: true,
    ...rules,
    choice_times: { store: { '11시': hour(11) } },
  });
  await edit('untimed');
  await press(page, '게시하기');
  await see(dialog, '14시: 항목별 일정이 없어');
});

await test('a limit per person and rebooking are taken back while the wins fit', async () => {
  await create(server, { id: 'undo', stock: 9, per_user_limit: 3, claim_again_after_cancel: true });
  await claim(server, 'undo', 'kim');
  await edit('undo', { '1인 한도': 1 });
  await showMore(page);
  await field(page, '취소와 재신청').selectOption('쇼핑몰만 취소, 재신청 불가');
  await save('3 → 1');
  const campaign = await stored('undo');
  equal(
    [campaign.per_user_limit, campaign.service_cancels, Boolean(campaign.claim_again_after_cancel)],
    [1, true, false],
  );
});

await test('the overview names the daily time after it has moved', async () => {
  await create(server, { id: 'moved', stock: 9, rounds: daily('12-20', 3) });
  await advanceTo('12-20');
  await claimIn('moved');
  await server.api('campaigns/moved/change', { rounds: { ...daily('12-20', 3), daily: ['15:00'] } });
  await page.goto('about:blank');
  await page.goto(`${server.url}/console/campaigns#campaign=moved`);
  await page.locator('.settings dd', { hasText: /매일 (오후 3시|15:00)/ }).waitFor();
});

await page.finish();
await server.stop();
