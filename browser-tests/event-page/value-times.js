// Values of a choice with times of their own, and rounds on some weekdays.
import { jwt, look, phoneWithClock, REFUSALS, serveWithLogin, state } from './customer-kit.js';
import { equal, inspect, open, test } from './kit.js';
import { create, press, see } from './staff-kit.js';

const server = await serveWithLogin(['--test-clock']);
const YEAR = new Date().getFullYear() + 2;
const may = (day) => `${YEAR}-05-${day}T10:00:00+09:00`;
const moveTo = (time, ms = 0) => server.api('clock/advance', { to: new Date(Date.parse(time) + ms).toISOString() });
const countsTo = (page, time) => page.locator(`#time[data-until="${Date.parse(time)}"]`).waitFor();
const radio = (page, name) => page.getByRole('radio', { name });
const visit = async (address, facts) =>
  open(`${server.url}/e/${address}#token=${jwt('kim', 1e9, facts)}`, {
    context: await phoneWithClock(),
    ignore: REFUSALS,
  });

await test('choice times: each value says when it opens or that it has closed, and the chosen one has the countdown', async () => {
  const course = { '5km': { closes_at: may(11) }, Full: { opens_at: may(13) } };
  const definition = { id: 'run', stock: 9, choices: { course: ['5km', 'Half', 'Full'] }, choice_times: { course } };
  await create(server, definition, { benefit: '마라톤 참가권' });
  await moveTo(may(10));
  const page = await visit('run?lang=en');
  await radio(page, '5km').check();
  // The page has not seen the closing.
  await moveTo(may(11));
  await page.evaluate(() => document.querySelector('dibs-button').client.claim());
  await see(page, 'That option has ended');
  equal(await radio(page, '5km Ended').isDisabled(), true);
  await radio(page, 'Full').check();
  await countsTo(page, may(13));
  // The next poll finds a corrected opening.
  await server.api('campaigns/run/change', { choice_times: { course: { ...course, Full: { opens_at: may(12) } } } });
  await moveTo(may(11), 600_000);
  await page.clock.fastForward(8_000);
  await radio(page, 'Full Opens tomorrow 10:00').check();
  await countsTo(page, may(12));
  await inspect(page, 'choice-later-en');
  await radio(page, 'Half').check();
  await page.getByRole('button', { name: 'Get coupon: Half' }).waitFor();
  await radio(page, 'Full').check();
  await moveTo(may(12), -120_000);
  await look(page);
  await see(page, 'Opening soon');
  // The button turns on without a response.
  await page.route(/status$|choices/, (route) => route.abort());
  await moveTo(may(12));
  await page.clock.fastForward(121_000);
  await press(page, 'Get coupon: Full');
  await state(page, 'won');
  await page.finish();
});

await test('choice times: a claim before the window of its group leads to a countdown that the status does not end', async () => {
  const times = { grade: { basic: { opens_at: may(21) } } };
  await create(server, { id: 'early', stock: 9, require: { grade: ['gold', 'basic'] }, choice_times: times });
  await moveTo(may(20));
  const page = await visit('early', { grade: 'basic' });
  await press(page, '쿠폰 받기');
  await countsTo(page, may(21));
  equal(await look(page), 'scheduled');
  await countsTo(page, may(21));
  await moveTo(may(21));
  await look(page);
  await press(page, '쿠폰 받기');
  await state(page, 'won');
  await page.finish();
});

await test('the terms have the weekdays of the rounds, and the validity of the chosen value', async () => {
  await moveTo(may(22));
  const rounds = { daily: ['10:00'], weekdays: ['sat', 'sun'], zone: 'Asia/Seoul', from: `${YEAR}-06-01`, days: 21 };
  await create(server, { id: 'weekend', stock: 9, rounds });
  const times = { day: { first: { valid_until: may(23) } } };
  await create(server, { id: 'slots', stock: 9, choices: { day: ['first', 'second'] }, choice_times: times });
  const page = await visit('weekend');
  await see(page, '토·일 오전 10시');
  await page.goto(`${server.url}/e/slots`);
  await radio(page, 'first').check();
  await see(page, '내일 오전 10시까지');
  await page.finish();
});

await test('a store that staff have ended is not called sold out, also on the next day', async () => {
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: `${YEAR}-05-25`, days: 3 };
  const limits = [{ per: ['round', 'store'], max: 5 }];
  await create(server, { id: 'stores', stock: 30, rounds, choices: { store: ['성수점', '연남점'] }, limits });
  await moveTo(may(25));
  const page = await visit('stores');
  await radio(page, '연남점').check();
  // The page has not seen the end.
  await server.api('campaigns/stores/parts/close', { per: { store: '연남점' } });
  await page.evaluate(() => document.querySelector('dibs-button').client.claim());
  await see(page, '고른 쿠폰은 신청이 끝났어요');
  await inspect(page, 'store-ended');

  await moveTo(may(26));
  await page.reload();
  equal(await radio(page, '연남점 종료').isDisabled(), true);
  equal(await radio(page, '성수점').isDisabled(), false);
  await page.finish();
});

await test('a store that has sold out shows its own next opening', async () => {
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: `${YEAR}-05-27`, days: 4 };
  const limits = [{ per: ['day', 'store'], max: { 연남점: { [`${YEAR}-05-28`]: 0, '*': 1 }, '*': 5 } }];
  await create(server, { id: 'day-off', rounds, choices: { store: ['성수점', '연남점'] }, limits });
  await moveTo(may(27));
  const page = await visit('day-off');
  await radio(page, '연남점').check();
  await see(page, '다음 오픈: 내일 오전 10시');

  await server.api('campaigns/day-off/claims', { user: 'lee', choice: { store: '연남점' } });
  await moveTo(may(27), 60_000);
  await look(page);
  await page.getByText(/^다음 오픈: 5월 29일/).waitFor();
  await radio(page, /^연남점 소진 · 5월 29일/).waitFor();

  for (const user of 'abcde') await server.api('campaigns/day-off/claims', { user, choice: { store: '성수점' } });
  await look(page);
  await see(page, '연남점 · 다음 오픈');
  await page.finish();
});

await test('a winner with a weekly limit is sent to the next week, and not offered a claim before it', async () => {
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: `${YEAR + 1}-01-01`, days: 21 };
  const limits = [
    { per: ['day'], max: 5 },
    { per: ['user', 'week'], max: 1 },
  ];
  await create(server, { id: 'weekly', rounds, limits });
  const day = (number) => `${YEAR + 1}-01-${String(number).padStart(2, '0')}T10:00:00+09:00`;
  const monday = [2, 3, 4, 5, 6, 7, 8].find((number) => new Date(day(number)).getUTCDay() === 1);
  await moveTo(day(monday));
  await server.api('campaigns/weekly/claims', { user: 'kim' });

  await moveTo(day(monday + 1));
  const page = await visit('weekly');
  await see(page, `1월 ${monday + 7}일`);
  equal(await page.getByRole('button', { name: /받기$/ }).count(), 0, 'buttons that claim');

  await moveTo(day(monday + 7));
  await page.reload();
  await page.getByRole('button', { name: /받기$/ }).waitFor();
  await page.finish();
});

await server.stop();
