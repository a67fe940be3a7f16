// A marketer plans a daily event in dates: weekly limits, larger weekends and holidays.
import { changedRows, field, fill, group, openEditor, refusedAt, saveDraft, showMore, summary } from './editor-kit.js';
import { equal, inspect, serve, sizes, test } from './kit.js';
import { claim, create, lacks, press, see } from './staff-kit.js';

// 1 May 2099 is a Friday.
const server = await serve(['--test-clock']);
await server.api('clock/advance', { to: '2099-04-20T09:00:00+09:00' });
const page = await openEditor(server, '');
const dialog = page.getByRole('dialog');

const zone = 'Asia/Seoul';
const daily = (day, days, more) => ({ daily: ['10:00'], from: `2099-${day}`, days, ...more });
const stored = (id) => server.api(`campaigns/${id}`);
const shownId = () => new URLSearchParams(new URL(page.url()).hash.slice(1)).get('campaign');
const weekly = { per: ['user', 'week'], max: 1 };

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

async function addOwnDay(number, quantity, date) {
  const row = `수량이 다른 날 ${number}`;
  await press(page, '요일이나 날짜 추가');
  await fill(page, { [`${row} 수량`]: quantity });
  if (!date) return;
  await field(page, row).selectOption('특정 날짜');
  await fill(page, { [`${row} 날짜`]: date });
}

async function addHoliday(date) {
  await press(page, '쉬는 날 추가');
  await fill(page, { '쉬는 날 1': date });
}

// The quantities of the days in May that differ from the usual one, by their day.
async function unusualDays(id, usual) {
  const { rows } = (await stored(`${id}/results`)).quantities;
  const unusual = rows.filter(({ quantity }) => quantity !== usual);
  return Object.fromEntries(unusual.map((row) => [new Date(row.opens_at).getUTCDate(), row.quantity]));
}

await test('a monthly event keeps its weekends and its weeks through a holiday and more days', async () => {
  await visit('kind=daily', { '고객이 받는 것': '커피', 시작일: '2099-05-01', 종료일: '2099-05-14' });
  await field(page, '1인 한도 기간').selectOption('일주일');
  await addOwnDay(1, 200);
  await addOwnDay(2, 100, '2099-05-03');
  await addOwnDay(3, 300, '2099-05-05');
  equal(
    (await summary(page))[0],
    '매일 오전 10시에 오픈해 하루 100~300장, 14일간 1,900장을 선착순으로 드립니다. 1인 일주일에 1장까지 받을 수 있습니다.',
  );
  for (const size of ['phone', 'desk']) {
    await page.setViewportSize(sizes[size]);
    await group(page, '수량이 다른 날').scrollIntoViewIfNeeded();
    await inspect(page, `dates-own-days-${size}`);
  }
  await askToSave();
  await sayYes();

  const id = shownId();
  const { definition } = await stored(id);
  const max = { '*': 100, '2099-05-03': 100, '2099-05-05': 300, by: 'round', sat: 200, sun: 200 };
  equal([definition.rounds.periods, definition.limits[0].max, definition.limits[1].per], [undefined, max, weekly.per]);

  await visit(`campaign=${id}`, { 종료일: '2099-05-17' });
  await addHoliday('2099-05-04');
  equal(await askToSave(), [
    '진행 일수: 14 → 16',
    '2099년 5월 4일(월) 오픈: 오전 10시 → 없음',
    '2099년 5월 15일(금) ~ 2099년 5월 17일(일) 오픈: 없음 → 오전 10시',
  ]);
  await sayYes();
  equal(await unusualDays(id, 100), { 2: 200, 5: 300, 9: 200, 10: 200, 16: 200, 17: 200 });
  equal((await stored(id)).rounds.periods, { week: [1, 4, 10] });

  await visit(`campaign=${id}`, { '수량이 다른 날 1 수량': 250 });
  equal(await askToSave(), [
    '하루 수량: 200장 → 250장, 2099년 5월 2일(토)만, 2099년 5월 9일(토)부터 2099년 5월 10일(일)까지, 2099년 5월 16일(토)부터',
  ]);
  equal((await changedRows(dialog)).at(-1), '전체 2,300 → 2,550 2,300 → 2,550');
  await sayYes();

  await visit(`copy=${id}`);
  await saveDraft(page);
  equal(await unusualDays(shownId(), 100), { 9: 250, 12: 300, 16: 250, 17: 250, 23: 250, 24: 250 }, 'the copy');
});

await test('the editor can remove a holiday and a limit', async () => {
  const limits = [{ per: ['round'], max: 5 }, weekly, { per: ['device'], max: 1 }];
  await create(server, { id: 'fewer', zone, rounds: daily('05-01', 3, { except: ['2099-05-02'] }), limits });
  await visit('campaign=fewer');
  await press(page, '쉬는 날 1 삭제');
  await press(page, '한도 1 삭제');
  equal((await summary(page))[0].includes('3일간 15장'), true, 'the summary');
  await askToSave();
  await sayYes();
  const { definition } = await stored('fewer');
  equal([definition.rounds.except, definition.limits.length], [undefined, 2]);
});

await test('stores share the larger weekend, unless they have their own quantity', async () => {
  const limits = [{ per: ['store', 'round'], max: { 판교: 9, '*': 5 } }];
  await create(server, { id: 'stores', zone, rounds: daily('05-01', 4), choices: { store: ['성수', '판교'] }, limits });
  await visit('campaign=stores');
  await addOwnDay(1, 20);
  await askToSave();
  await sayYes();
  equal(await unusualDays('stores', 14), { 2: 29, 3: 29 });

  await visit('campaign=stores', { '매장별 하루 수량': 6 });
  equal(await field(page, '수량이 다른 날 1 수량').inputValue(), '20');
  await askToSave();
  await sayYes();
  equal(await unusualDays('stores', 15), { 2: 29, 3: 29 });
});

await test('a row of a day needs its quantity, and a limit of daily rounds takes no round number', async () => {
  await visit('kind=daily', { '고객이 받는 것': '커피' });
  await addOwnDay(1, '');
  await press(page, '임시 저장');
  await refusedAt(page, '수량이 다른 날', '줄마다 날짜와 수량을');
  await press(page, '수량이 다른 날 1 삭제');

  await showMore(page);
  await press(page, '한도 추가');
  await field(group(page, '한도 1'), '일주일').check();
  await fill(page, { '최대 수량': 500, '값마다 다른 수량': '1, 300' });
  await press(page, '임시 저장');
  await refusedAt(page, '값마다 다른 수량', '회차 번호 대신 날짜를');
});

await test('stored round numbers and weeks become dates, and added days get further weeks', async () => {
  const limits = [{ per: ['round'], max: { 2: 9, '*': 5 } }, weekly];
  await create(server, { id: 'numbers', zone, rounds: daily('05-01', 10, { periods: { week: 7 } }), limits });
  await visit('campaign=numbers', { 종료일: '2099-05-24' });
  equal(await field(page, '수량이 다른 날 1 날짜').inputValue(), '2099-05-02');
  await addHoliday('2099-05-01');
  await inspect(page, 'dates-periods');
  await askToSave();
  await sayYes();

  const { definition } = await stored('numbers');
  equal(definition.rounds.periods, { week: ['2099-05-01', '2099-05-08', '2099-05-15', '2099-05-22'] });
  equal(await unusualDays('numbers', 5), { 2: 9 });
});

await test('the editor warns when added days lengthen the last of several phases', async () => {
  const rounds = daily('05-01', 10, { periods: { phase: ['2099-05-01', '2099-05-04'] } });
  await create(server, { id: 'phases', zone, stock: 9, rounds, limits: [{ per: ['user', 'phase'], max: 1 }] });
  await visit('campaign=phases', { 종료일: '2099-05-20' });
  const [warning] = await askToSave();
  equal(warning.startsWith('‘phase’ 한도는 2099년 5월 4일(월)부터 새 종료일까지'), true, warning);

  await press(dialog, '더 수정하기');
  await fill(page, { '‘phase’ 한도를 새로 세는 날': '2099-05-01, 2099-05-04, 2099-05-11' });
  await lacks(page, '새 종료일까지');
  equal(
    (await askToSave()).at(-1),
    '한도(phase)를 새로 세는 날: 2099년 5월 4일(월) → 2099년 5월 4일(월), 2099년 5월 11일(월)',
  );
});

await test('evenly spaced phases with a longer last one stay as they are', async () => {
  const periods = { phase: ['2099-05-01', '2099-05-11', '2099-05-21'] };
  const limits = [{ per: ['user', 'phase'], max: 1 }];
  await create(server, { id: 'thirds', zone, stock: 9, rounds: daily('05-01', 31, { periods }), limits });
  await visit('campaign=thirds');
  await addHoliday('2099-05-05');
  await askToSave();
  await sayYes();
  equal((await stored('thirds')).definition.rounds.periods, periods);
});

const SENTENCES = [
  [
    {
      rounds: daily('05-01', 7),
      limits: [
        { per: ['day'], max: { sat: 9, '*': 5 } },
        { per: ['user', 'day'], max: 1 },
      ],
    },
    '하루 5~9장, 7일간 39장을 선착순으로 드립니다. 1인 하루 1장까지',
    'with 5 to 9 coupons a day (39 over 7 days). Customers can get 1 coupon per person per day.',
  ],
  [
    {
      rounds: daily('05-01', 40, { daily: ['10:00', '15:00'], weekdays: ['sat', 'sun'] }),
      limits: [
        { per: ['day'], max: { sat: 9, sun: 7, '*': 1 } },
        { per: ['user', 'month'], max: 2 },
      ],
    },
    '매주 토·일 오전 10시·오후 3시에 하루 선착순 7~9장, 모두 96장, 1인 한 달에 2장',
    'Every Sat, Sun at 10:00, 15:00: the first 7 to 9 coupons per day, 96 in all, 2 coupons per person per month',
  ],
];

await test('limits per day and month have their sentences in both languages, and survive the form', async () => {
  for (const [i, [rules, ...expected]] of SENTENCES.entries()) {
    await create(server, { id: `unit-${i}`, zone, ...rules });
    await page.goto(`${server.url}/console/editor?lang=ko#past=unit-${i}`);
    await see(page, expected[0]);
    await press(page, 'English');
    await see(page, expected[1]);
    await press(page, '한국어');

    await visit(`copy=unit-${i}`);
    equal((await summary(page))[0].includes(expected[0]), true, 'the summary of the copy');
    await saveDraft(page);
    equal((await stored(shownId())).limits, (await stored(`unit-${i}`)).limits);
  }
});

await test('typing the first day digit by digit moves the event, and keeps its length', async () => {
  await visit('kind=daily', { 시작일: '2099-05-01', 종료일: '2099-05-10' });
  // A date field reports these values while somebody types the year.
  for (const year of ['0002', '0021', '0210', '2100']) await fill(page, { 시작일: `${year}-05-01` });
  equal(await field(page, '종료일').inputValue(), '2100-05-10');
});

await test('a running event with a weekly limit in round numbers takes a holiday', async () => {
  const limits = [{ per: ['round'], max: 5 }, weekly];
  await create(server, { id: 'running', zone, rounds: daily('04-20', 14, { periods: { week: 7 } }), limits });
  await server.api('clock/advance', { to: '2099-04-20T11:00:00+09:00' });
  await claim(server, 'running', 'kim');
  await visit('campaign=running');
  await addHoliday('2099-04-22');
  equal((await askToSave()).at(-1), '2099년 4월 22일(수) 오픈: 오전 10시 → 없음');
  await sayYes();
  const { definition, rounds } = await stored('running');
  equal([definition.rounds.periods, rounds.periods], [undefined, { week: [1, 7] }]);
});

await page.finish();
await server.stop();
