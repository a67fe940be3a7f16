// Draws as customers see them: on the event page, and on the public page that repeats a draw.
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { gateway } from './gateway.js';
import { browser, equal, inspect, open, serve, sizes, test } from './kit.js';
import { amend, create, KEY, press, see, until } from './staff-kit.js';

const SEED = '0123456789abcdef0123456789abcdef';
const ENTRY_SECONDS = 3_600;

const server = await serve(['--user-header', 'x-user', '--test-clock'], KEY);
const front = await gateway(server);
const state = (page, wanted) => page.locator(`dibs-button[data-state=${wanted}]`).waitFor();
const comeBack = (page) => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
const leave = async (page, name) => {
  await page.getByText(name, { exact: true }).click();
  await press(page, '네, 그만둘게요');
};
const claimOf = (id, user) => server.api(`campaigns/${id}/claims/${user}`);
const closeEntries = () => server.api('clock/advance', { seconds: ENTRY_SECONDS + 60 });

async function createDraw(rules) {
  const { now } = await server.api('clock');
  await create(server, { title: '한정판 운동화', opens_at: now, draw_seconds: ENTRY_SECONDS, ...rules });
}

async function draw(id) {
  await server.api(`campaigns/${id}/draw`, { seed: SEED });
  await until(async () => (await server.api(`campaigns/${id}`)).draw.state === 'drawn');
}

async function visit(user, id, lang = 'ko') {
  const context = await browser.newContext({
    viewport: sizes.phone,
    timezoneId: 'Asia/Seoul',
    reducedMotion: 'reduce',
  });
  await context.addCookies([{ name: 'user', value: user, url: front.url }]);
  await context.clock.install();
  return open(`${front.url}/e/${id}?lang=${lang}`, { context, ignore: /Failed to load resource/ });
}

async function enter(page, size) {
  await page.getByRole('radio', { name: size }).check();
  await press(page, '응모하기');
  await state(page, 'entered');
}

const SNEAKERS = { choices: { size: ['260', '270'] }, limits: [{ per: ['size'], max: 2 }], stock: 4, max_quantity: 2 };

await test('a draw tells everybody the result, and a loser gets a coupon that comes back', async () => {
  await createDraw({ id: 'fair', ...SNEAKERS });
  const people = [];
  for (const user of ['a', 'b', 'c']) {
    const page = await visit(user, 'fair');
    await press(page, '한 장 더하기');
    await enter(page, '270');
    await see(page, '270 · 2장');
    people.push({ user, page, entry: `응모 번호 fair#${people.length + 1}` });
  }
  await inspect(people[0].page, 'entered');
  await closeEntries();
  await people[0].page.reload();
  await see(people[0].page, '추첨을 기다리고 있어요');
  await see(people[0].page, 'fair#1 · 270 · 2장');
  await draw('fair');
  for (const person of people) {
    person.position = (await claimOf('fair', person.user)).position ?? 0;
    await comeBack(person.page);
    await state(person.page, person.position ? 'waitlisted' : 'won');
    await see(person.page, `${person.entry}${person.position ? ' · 270 · 2장' : ''} · 검증되지 않은 추첨`);
  }
  const [winner, next, last] = people.sort((one, other) => one.position - other.position);
  await last.page.getByRole('heading', { name: '아쉽지만 이번에는 당첨되지 않았어요' }).waitFor();
  await see(last.page, /^2번$/);
  await inspect(last.page, 'not-drawn-ko');
  const english = await visit(last.user, 'fair', 'en');
  await see(english, 'You’re on the reserve list');
  await inspect(english, 'not-drawn-en');
  await english.finish();

  await server.api(`campaigns/fair/claims/${winner.user}/cancel`, {});
  await next.page.clock.fastForward(30_000);
  await state(next.page, 'won');
  await leave(last.page, '예비 순번 포기');
  await last.page.getByText('예비 순번 포기').waitFor({ state: 'detached' });
  equal((await claimOf('fair', last.user)).status, 404);
  for (const { page } of people) await page.finish();
});

await test('in a draw, an entrant can change the choice, and a second tab finds the entry', async () => {
  await createDraw({ id: 'change', ...SNEAKERS });
  const [page, second] = [await visit('unsure', 'change'), await visit('unsure', 'change')];
  await second.getByRole('radio', { name: '260' }).waitFor();
  await enter(page, '260');
  await leave(page, '응모 취소');
  await enter(page, '270');
  equal((await claimOf('change', 'unsure')).choice, { size: '270' });
  await enter(second, '260');
  await see(second, /^270$/);
  await page.finish();
  await second.finish();
});

await test('an entrant who wins a reservation sees it on a second device, and after a reload', async () => {
  await createDraw({ id: 'pay', stock: 5, hold_seconds: 600 });
  const [phone, tablet, closed] = [await visit('two', 'pay'), await visit('two', 'pay'), await visit('two', 'pay')];
  for (const page of [tablet, closed]) await state(page, 'open');
  await closed.goto('about:blank');
  await press(phone, '응모하기');
  await state(phone, 'entered');
  await closeEntries();
  await draw('pay');
  await Promise.all([phone.reload(), comeBack(tablet), closed.goto(phone.url())]);
  for (const page of [phone, tablet, closed]) await state(page, 'held');
  await tablet.reload();
  await state(tablet, 'held');
  for (const page of [phone, tablet, closed]) await page.finish();
});

await test('the pages of a large draw ask for their users only after it, and seldom from far back', async () => {
  await createDraw({ id: 'large', stock: 1 });
  const users = ['a', 'b'];
  for (const user of users) await server.api('campaigns/large/claims', { user });
  const score = (user) =>
    createHash('sha256')
      .update(`${SEED}:large#${users.indexOf(user) + 1}`)
      .digest('hex');
  const page = await visit(score('a') > score('b') ? 'a' : 'b', 'large');
  await state(page, 'entered');
  await page.locator('dibs-button').evaluate(({ client }) => client.stop());
  await closeEntries();
  const lookups = [];
  page.on('request', (request) => request.url().endsWith('/claims/me') && lookups.push(request));
  await page.locator('dibs-button').evaluate(({ client }) => client.status());
  equal(lookups.length, 0, 'lookups while the draw is due');
  await draw('large');
  for (const [position, seconds] of [
    [1, 20],
    [10_000, 200],
    [1_000_000, 2_000],
  ]) {
    await amend(page, '**/claims/me', { position });
    const pause = await page.locator('dibs-button').evaluate(async ({ client }) => {
      const pauses = [];
      Math.random = () => 0.5;
      globalThis.setTimeout = (_, ms) => void pauses.push(ms);
      await client.start();
      return pauses.at(-1);
    });
    equal(pause, seconds * 1_000, `the mean pause at place ${position}`);
  }
  await page.unroute('**/claims/me');
  await leave(page, '예비 순번 포기');
  await state(page, 'not_drawn');
  await page.finish();
});

const openCheck = () => open(pathToFileURL(join(process.env.DOCS, 'draw.html')).href, { size: 'phone' });

// Fills fields of the public page by their labels, and returns its result.
async function compute(page, fields, list) {
  const file = list && { name: 'entries.txt', mimeType: 'text/plain', buffer: Buffer.from(list) };
  if (file) await page.getByLabel('List of entries').setInputFiles(file);
  for (const [label, value] of Object.entries(fields)) await page.getByLabel(label).fill(value);
  await page.getByRole('button', { name: 'Compute' }).click();
  await page.locator('output', { hasNotText: /^…$/ }).waitFor();
  return page.locator('output').textContent();
}
const matches = (text, pattern) => equal(pattern.test(text), true, `${pattern} in ${text}`);

// The list as editors and shells save it.
const savedForms = (list) => [
  `\ufeff${list.replaceAll('\n', '\r\n')}\r\n\r\n`,
  `${list.replaceAll('\n', ' \n')} \n\n`,
  list.trimEnd(),
  Buffer.from(`\ufeff${list.replaceAll('\n', '\r\n')}`, 'utf16le'),
];

await test('the public page of a draw verifies the signature of drand', async () => {
  const signature = 'b44679b9a59af2ec876b1a6b1ad52ea9b1615fc3982b19576350f93447cb1125e342b73a8dd2bacbe47e4b6b63ed5e39';
  const seed = 'fe290beca10872ef2fb164d2aa4442de4566183ec51c56ff3cd603d930e54fdd';
  const end = '2023-08-23T15:59:13Z';
  const list = 'c#1\nc#3\nc#4\nc#5\nc#6\n';
  const page = await openCheck();
  const first = { 'End of the presses': end, Signature: signature, 'Your entry': 'c#5' };
  matches(await compute(page, first, list), /^This list needs the number of coupons/);
  const result = await compute(page, { 'Number of coupons': '3' });
  matches(result, /^Verified.* round 1000 .*Place 1: won.*\n3 {2}c#\d$/s);
  for (const saved of savedForms(list)) equal(await compute(page, {}, saved), result);
  for (const [time, value, expected] of [
    [end, seed, /^NOT verified.* round 1000 .*Place 1: won/s],
    ['2023-08-23T15:59:16Z', signature, /^NOT verified.* round 1001 /],
    [end, 'f'.repeat(96), /^NOT verified.* round 1000 /],
  ])
    matches(await compute(page, { 'End of the presses': time, Signature: value }), expected);
  const hashed = `${createHash('sha256').update('c:kim lee').digest('hex')}\n`;
  matches(await compute(page, { 'Your entry': 'c:kim lee' }, hashed), /Place 1: won/);
  for (const wrong of ['{"status":401}', `${list}c#1\n`])
    matches(await compute(page, {}, wrong), /^This line is wrong or repeated/);
  await page.finish();
});

await test('the public page repeats a real draw with sizes, regions and quantities', async () => {
  const [size, region] = [
    ['260', '270 = 100%', '아동용'],
    ['seoul', 'busan'],
  ];
  const limits = [
    { per: ['size'], max: { 260: 4, '*': 11 } },
    { per: ['region', 'size'], max: 7 },
    { per: ['card'], max: 3 },
  ];
  await createDraw({ id: 'walk', stock: 23, choices: { size }, require: { region }, limits, max_quantity: 3 });
  const users = Array.from({ length: 60 }, (_, n) => `u${n}`);
  for (const [n, user] of users.entries()) {
    const wish = { choice: { size: size[n % 3] }, quantity: (Math.floor(n / 6) % 3) + 1 };
    const facts = { region: region[n % 2], card: user };
    equal((await server.api('campaigns/walk/claims', { user, ...wish, facts })).draw_entry, `walk#${n + 1}`);
  }
  await closeEntries();
  const headers = { authorization: `Bearer ${KEY}` };
  const list = await (await fetch(`${server.url}/v1/campaigns/walk/draw/entries`, { headers })).text();
  await draw('walk');
  const claims = await Promise.all(users.map((user) => claimOf('walk', user)));
  const wins = claims.filter(({ rank }) => rank).sort((one, other) => one.rank - other.rank);

  const page = await openCheck();
  const { until: end } = (await server.api('campaigns/walk')).draw;
  const result = await compute(page, { 'End of the presses': end, Signature: SEED }, list);
  const winners = [...result.matchAll(/^(\d+) {2}(.*)$/gm)];
  const lineOf = ({ draw_entry: entry, choice, quantity }) =>
    `${entry} size=${choice.size} region=${region[(entry.split('#')[1] - 1) % 2]} quantity=${quantity}`;
  equal(
    winners.map(([, , line]) => line),
    wins.map(lineOf),
    'the winners',
  );
  equal(winners.at(-1)[1] > winners.length, true, 'the walk has passed over an entry');
  matches(result, new RegExp(`60 entries, SHA-256 of the list: ${createHash('sha256').update(list).digest('hex')}`));
  for (const saved of savedForms(list)) equal(await compute(page, {}, saved), result);
  for (const [entry, expected] of [
    [wins.at(-1).draw_entry, /Place \d+: won/],
    ['walk#61', /This entry is not in the list/],
    [claims.find(({ rank }) => !rank).draw_entry, /Place \d+: not won/],
  ])
    matches(await compute(page, { 'Your entry': entry }), expected);
  if (process.env.SHOTS) await page.screenshot({ path: join(process.env.SHOTS, 'draw-check.png'), fullPage: true });
  await page.finish();
});

front.stop();
await server.stop();
