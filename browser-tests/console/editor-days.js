// The editor speaks of days and stores, and confirms a change with the rows and warnings of the server.
import { changedRows, field, fill, openEditor, pick, refusedAt, saveDraft, showMore, slot } from './editor-kit.js';
import { equal, inspect, serve, sizes, test } from './kit.js';
import { amend, claim, create, inspectBoth, press, see } from './staff-kit.js';

const server = await serve(['--test-clock']);
await server.api('clock/advance', { to: '2099-08-03T11:30:00+09:00' });
const page = await openEditor(server, '');
const dialog = page.getByRole('dialog');

const zone = 'Asia/Seoul';
const daily = (day, days, hour = '11:00') => ({ daily: [hour], zone, midnight_zone: zone, from: `2099-${day}`, days });
const perDay = (max) => [{ per: ['round'], max }];
const perStoreAndDay = (max) => [{ per: ['round', 'store'], max }];
const choices = { store: ['성수', '판교'] };
const stored = (id) => server.api(`campaigns/${id}`);

async function visit(address, answers = {}) {
  await page.goto('about:blank');
  await page.goto(`${server.url}/console/editor?lang=ko#${address}`);
  await page.locator('#form').waitFor();
  await fill(page, answers);
}

async function askToSave() {
  await page.locator('#finish').click();
  await dialog.waitFor();
  return dialog.locator('form > .effects li').allInnerTexts();
}

async function sayYes() {
  await dialog.locator('#yes').click();
  await page.waitForURL(/campaigns#campaign=/);
}

await test('a corrected daily quantity shows the days that change, and what today still gives out', async () => {
  await create(server, { id: 'typo', stock: 150, rounds: daily('08-03', 3), limits: perDay(50) });
  for (const user of ['kim', 'lee']) await claim(server, 'typo', user);
  await visit('campaign=typo', { '하루 수량': 5 });

  const [warning, ...lines] = await askToSave();
  equal(warning.startsWith('오늘 수량은 바뀌지 않아 48장이 더'), true, warning);
  equal(lines, ['하루 수량: 50장 → 5장, 2099년 8월 4일(화)부터']);
  equal(await changedRows(dialog), [
    '2099년 8월 4일(화) ~ 2099년 8월 5일(수) 2일 동안 하루 기준 50 → 5 50 → 5',
    '전체 150 → 60 148 → 58',
  ]);
  await inspect(page, 'days-change-ko');

  await press(dialog, '더 수정하기');
  await press(page, 'English');
  await page.setViewportSize(sizes.phone);
  await askToSave();
  await see(dialog, 'Today keeps its quantity, so 48 more can be won');
  await inspect(page, 'days-change-en');
  await page.setViewportSize(sizes.desk);
});

await test('an added day is the only change after a grant of an extra coupon', async () => {
  await create(server, { id: 'grant', rounds: daily('08-03', 3), limits: perDay(1) });
  await claim(server, 'grant', 'kim');
  await server.api('campaigns/grant/grants', { user: 'lee', grant_reason: 'complaint', add_unit: true });
  await visit('campaign=grant', { 종료일: '2099-08-06' });

  equal(await askToSave(), ['진행 일수: 3 → 4', '2099년 8월 6일(목) 오픈: 없음 → 오전 11시']);
  equal(await changedRows(dialog), ['2099년 8월 6일(목) 추가 1 1', '전체 4 → 5 2 → 3']);
});

await test('the editor warns before a change opens the event or skips its first day', async () => {
  await create(server, { id: 'soon', stock: 9, rounds: daily('08-03', 3, '15:00'), limits: perDay(3) });
  await visit('campaign=soon');
  await page.getByLabel(/^오픈 시각/).fill('09:00');
  equal((await askToSave())[0], '이벤트가 바로 오픈됩니다.');

  await press(dialog, '더 수정하기');
  await showMore(page);
  await fill(page, { '회차마다 여는 시간': 1 });
  equal((await askToSave())[0], '첫날은 오픈 시각이 이미 지나 건너뜁니다.');
  equal(Date.parse((await stored('soon')).opens_at), Date.parse('2099-08-03T15:00+09:00'));
});

await test('a change of 365 days and 2,000 stores takes a few lines', async () => {
  const store = Array.from({ length: 2000 }, (_, i) => `s${i}`);
  const rules = { rounds: daily('09-01', 365), choices: { store }, limits: perStoreAndDay(1) };
  await create(server, { id: 'chain', ...rules });
  await visit('campaign=chain', { '매장별 하루 수량': 2 });

  equal(await askToSave(), ['매장별 하루 수량: 1장 → 2장']);
  const rows = await changedRows(dialog);
  equal([rows.length, rows.at(-2)], [9, '그 밖에 1,994건이 더 바뀝니다']);
  await page.setViewportSize(sizes.phone);
  await inspect(page, 'days-chain');
  await page.setViewportSize(sizes.desk);
});

await test('a day keeps its own quantity when the usual quantity and the last day change', async () => {
  const byRound = (own, usual) => ({ by: 'round', 2: own, '*': usual });
  const byStore = (own, usual) => ({ by: 'store', 판교: own, '*': usual });
  const events = [
    [{ id: 'own-day', limits: perDay(byRound(9, 5)) }, [6, 9, 6, 6], 27],
    [{ id: 'day-first', choices, limits: perStoreAndDay(byRound(byStore(9, 5), 5)) }, [12, 15, 12, 12], 51],
    [{ id: 'store-first', choices, limits: perStoreAndDay(byStore(byRound(0, 5), 5)) }, [12, 6, 12, 12], 42],
  ];
  for (const [rules, days, total] of events) {
    await create(server, { ...rules, rounds: daily('09-01', 3) });
    await visit(`campaign=${rules.id}`, { 종료일: '2099-09-04' });
    await see(page, rules.choices ? '수량을 따로 정한 날짜나 항목은' : '2099년 9월 2일(수)');
    await page.locator('#share').fill('6');
    await askToSave();
    await sayYes();

    const { rows } = (await stored(`${rules.id}/results`)).quantities;
    equal([rows.map(({ quantity }) => quantity), (await stored(rules.id)).stock], [days, total], rules.id);
  }
});

const SENTENCES = [
  [
    { stock: 100, hold_seconds: 600, draft: true },
    '즉시 오픈해 100장을 선착순으로 드립니다. 1인 1장까지 받을 수 있습니다. 10분 안에 결제하면 확정됩니다.',
    'Claims open at once, with 100 coupons. Customers can get 1 coupon per person. A win has to be paid within 10 minutes.',
  ],
  [
    { stock: 30, opens_at: '2099-09-01T11:00:00+09:00', draw_seconds: 1800 },
    '2099년 9월 1일(화) 오전 11시에 오픈해 30분 동안 응모받고, 30장을 추첨으로 드립니다.',
    '11:00 for 30 minutes, and a draw gives out 30 coupons.',
  ],
  [
    { stock: 40, choices, limits: [{ per: ['store'], max: 20 }] },
    '매장마다 20장, 모두 40장을',
    'with 20 coupons per store (40 in all).',
  ],
  [
    { stock: 700, rounds: daily('09-01', 7), choices, limits: perStoreAndDay({ 성수: 40, 판교: 60 }) },
    '매일 오전 11시에 오픈해 하루 100장, 7일간 700장을',
    'Claims open every day at 11:00, with 100 coupons a day (700 over 7 days).',
  ],
  [
    { stock: 1600, rounds: daily('08-03', 7), limits: perDay({ 1: 1000, '*': 100 }) },
    '오늘 1,000장, 이후 하루 100장',
    '1,000 coupons today, then 100 a day',
  ],
  [{ stock: 20, rounds: daily('09-01', 3), limits: perDay({ 3: 8, '*': 6 }) }, '하루 6~8장', '6 to 8 coupons a day'],
];

await test('the common kinds of event have whole sentences in both languages', async () => {
  for (const [i, [rules, ...expected]] of SENTENCES.entries()) {
    await create(server, { id: `kind-${i}`, ...rules });
    await page.goto(`${server.url}/console/editor?lang=ko#past=kind-${i}`);
    await see(page, expected[0]);
    await press(page, 'English');
    await see(page, expected[1]);
    await press(page, '한국어');
  }
});

await test('a link preview of an earlier release stays, until staff let it follow the rules', async () => {
  const description = {
    ko: '매일 오전 11시 · 하루 선착순 5명 · 1인 하루 1장 · 2099년 9월 3일(목)까지',
    en: 'Every day at 11:00 · the first 5 people a day · 1 coupon per person a day · until Thu 3 Sept 2099',
  };
  const limits = [...perDay(5), { per: ['user', 'round'], max: 1 }];
  await create(server, { id: 'card', stock: 15, rounds: daily('09-01', 3), limits }, { description });
  await visit('campaign=card', { '하루 수량': 8 });
  await askToSave();
  await see(dialog, `메신저에 보이는 설명(${description.ko})은 규칙을 따라 바뀌지 않습니다`);
  await sayYes();
  equal(await stored('card/page'), { description });

  await visit('campaign=card');
  await press(page, '규칙으로 자동 작성하기');
  await askToSave();
  await sayYes();
  const preview = async () =>
    /og:description" content="([^"]*)/.exec(await (await fetch(`${server.url}/e/card?lang=ko`)).text())[1];
  equal(await preview(), description.ko.replace('5명', '8명'));

  // A program sends back the page that it has read, with a text of its own.
  await server.api('campaigns/card/page', { ...(await stored('card/page')), description: '직접 쓴 설명' }, 'PUT');
  await visit('campaign=card', { '하루 수량': 9 });
  await askToSave();
  await sayYes();
  equal(await preview(), '직접 쓴 설명');
});

await test('a new daily event hides the rare questions, and its confirmation has the total once', async () => {
  await visit('kind=daily', { '고객이 받는 것': '커피' });
  await pick(page, '당일 자정까지');
  const rare = page.getByText(/분당 입장 인원|한 번에 받는 최대 수량|--beacon/).filter({ visible: true });
  equal(await rare.count(), 0);
  await showMore(page);
  equal(await rare.count(), 3);

  await askToSave();
  equal((await dialog.innerText()).match(/700/g).length, 1);
  await press(dialog, '더 수정하기');
  await saveDraft(page);
});

await test('the times of an option come from a picker, under titles that stay visible', async () => {
  const store = Array.from({ length: 30 }, (_, i) => `${i + 1}호점`);
  await create(server, { id: 'picked', stock: 9, draft: true, choices: { store } });
  await visit('campaign=picked');
  await press(page, '항목별 일정 정하기');
  const picker = slot(page, '30호점').locator('[type=datetime-local]').first();
  await picker.click();
  await page.keyboard.press('Escape');
  await picker.fill('2099-09-02T14:00');
  equal(await field(slot(page, '30호점'), '신청 시작').inputValue(), '2099-09-02 14:00');

  const topOf = async (selector) => Math.round((await page.locator(selector).boundingBox()).y);
  equal(await topOf('.slot-times thead'), await topOf('.slot-times'));
  equal(await page.locator('.slot-times').evaluate((box) => box.scrollTop > 0), true);
  await inspectBoth(page, 'days-picker');
  await saveDraft(page);
  equal((await stored('picked')).choice_times.store, { '30호점': { opens_at: '2099-09-02T05:00:00.000Z' } });
});

await test('integers above 2^53 in the data survive an edit and a copy', async () => {
  const dataOf = async (id) =>
    (await (await fetch(`${server.url}/v1/campaigns/${id}`)).text()).match(/"data":({.*?})/)[1];
  const [before, after] = [3, 5].map((digit) => `{"id":-9007199254740993,"policy":900719925474099${digit}}`);
  await server.api('campaigns', `{"id":"long","title":"정책","stock":9,"data":${before}}`);
  await visit('campaign=long');
  await showMore(page);
  equal(await page.locator('#data').inputValue(), before);

  await page.locator('#data').fill(after);
  equal(await askToSave(), ['연동 데이터 · policy: 9007199254740993 → 9007199254740995']);
  await sayYes();
  equal(await dataOf('long'), after);

  // A field that the shop's table needs has its own question.
  await amend(page, '**/v1/session', { table_data_fields: ['policy'] });
  await visit('copy=long');
  await page.unroute('**/v1/session');
  await saveDraft(page);
  const copy = page.url().split('=').at(-1);
  equal(await dataOf(copy), after);
  await fill(page, { '쿠폰 테이블의 policy': '9007199254740993' });
  await saveDraft(page);
  equal(await dataOf(copy), before);
});

await test('a rejected longer validity leads to the question that extends the coupons', async () => {
  await create(server, { id: 'week', stock: 9, valid_days: 7 });
  await claim(server, 'week', 'kim');
  await visit('campaign=week');
  await pick(page, '직접 입력');
  await fill(page, { '받은 뒤 사용 기간': '', '사용 마감 시각': '2099-12-31T00:00' });
  await press(page, '저장하기');
  await refusedAt(page, '받은 뒤 사용 기간', '‘받은 뒤 사용 기간’');

  await fill(page, { '받은 뒤 사용 기간': 150, '사용 마감 시각': '' });
  await askToSave();
  await sayYes();
  equal((await stored('week')).valid_days, 150);
});

await page.finish();
await server.stop();
