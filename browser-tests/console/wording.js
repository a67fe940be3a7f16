// Numbers and sentences mean what staff take them for.
import { readInLibreOffice } from './excel-kit.js';
import { equal, open, serve, test } from './kit.js';
import { amend, claim, create, lacks, press, see, until } from './staff-kit.js';

const server = await serve(['--test-clock']);
const openPage = (screen, id) => open(`${server.url}/console/${screen}#campaign=${id}`, { lang: 'en' });
const post = async (path, body = {}) => equal((await server.api(path, body)).detail, undefined, path);
const claimAll = async (id, ...users) => {
  for (const user of users) await claim(server, id, user);
};
const hero = (page, text) =>
  until(async () => (await page.locator('.hero').innerText()).replace(/\s+/g, ' ').startsWith(text));

await test('people who come after the entries of a draw are no entrants', async () => {
  const { now } = await server.api('clock');
  await create(server, { id: 'draw', stock: 1, draw_seconds: 600, waitlist: 9, opens_at: now });
  await claimAll('draw', 'kim', 'lee');
  await post('clock/advance', { seconds: 660 });
  await claimAll('draw', 'a', 'b', 'c');

  const page = await openPage('live', 'draw');
  await hero(page, 'Entrants 2');
  await page.getByRole('link', { name: 'Results' }).click();
  await see(page, '2 entered · 3 on the waitlist');
  await page.finish();
});

await test('a grant is not paid', async () => {
  await create(server, { id: 'gift', stock: 5, hold_seconds: 600 });
  await post('campaigns/gift/grants', { user: 'kim', grant_reason: 'complaint' });
  const page = await openPage('live', 'gift');
  await hero(page, 'Paid 0');
  await claimAll('gift', 'lee');
  await post('campaigns/gift/claims/lee/confirm', { order: 'A-1' });
  await hero(page, 'Paid 1');
  await page.finish();
});

await test('Live says what staff have done after a sell-out', async () => {
  await create(server, { id: 'gone', stock: 2 });
  await claimAll('gone', 'a', 'b');
  const page = await openPage('live', 'gone');
  await hero(page, 'All 2 coupons gone in');
  await post('campaigns/gone/restock', { units: 1 });
  await claimAll('gone', 'c');
  await hero(page, 'The first 2 coupons went in');

  await post('campaigns/gone/redemptions/stop');
  await see(page.locator('.halts'), 'Redemptions are stopped');
  await post('campaigns/gone/close');
  await see(page.locator('.halts'), 'Ended');
  await post('campaigns/gone/recall', { recall_reason: 'Wrong price' });
  await see(page.locator('.halts'), 'recalled, and the event has ended. Reason: Wrong price');
  await page.finish();
});

await test('a countdown does not say "All good" while redemptions are stopped', async () => {
  const { now } = await server.api('clock');
  const limits = [{ per: ['round'], max: 1 }];
  await create(server, { id: 'next', rounds: { every_seconds: 500, count: 2 }, limits, opens_at: now });
  await claimAll('next', 'kim');
  const page = await openPage('live', 'next');
  await see(page, 'All good');
  await post('campaigns/next/redemptions/stop');
  await see(page, 'Redemptions are stopped');
  await lacks(page, 'All good');
  await page.finish();
});

await test('the question before the end names reservations and the queue, and tells the truth about them', async () => {
  await create(server, { id: 'ending', stock: 9, hold_seconds: 600 });
  await claimAll('ending', 'kim');
  await post('campaigns/ending/change', { pace_per_minute: 0 });
  await claimAll('ending', 'lee', 'park');
  const page = await openPage('campaigns', 'ending&tab=emergency');
  await press(page, 'End event');
  const dialog = page.getByRole('dialog');
  await see(dialog, 'Open reservations (1) can still be paid');
  await see(dialog, 'Queued winners (2) wait until you admit them');
  await press(dialog, 'End event');
  await see(page.locator('.title'), 'Ended');

  await post('campaigns/ending/claims/kim/confirm', { order: 'A-1' });
  await post('campaigns/ending/change', { pace_per_minute: null });
  await until(async () => (await server.api('campaigns/ending/claims/park')).state === 'held');
  await page.finish();
});

await test('Excel for one day has its winners, without the cancelled one', async () => {
  const { now } = await server.api('clock');
  const limits = [{ per: ['round'], max: 3 }];
  await create(server, { id: 'days', rounds: { every_seconds: 86_400, count: 2 }, limits, opens_at: now });
  await claimAll('days', 'kim', 'lee');
  await post('campaigns/days/claims/lee/cancel');
  await post('clock/advance', { seconds: 86_400 });
  await claimAll('days', 'park');

  const page = await openPage('campaigns', 'days');
  await page.locator('#round').selectOption('1');
  await page.locator('#excel [href*="winners.xlsx"][href*="round=1"]').waitFor();
  const { Winners: rows } = await readInLibreOffice(page, 'Excel');
  equal(
    rows.slice(1).map(([, user]) => user),
    ['kim'],
  );
  await page.finish();
});

await test('no finding has backticks, and both languages ask a marketer to resolve the same ones', async () => {
  const document = await (await fetch(`${server.url}/v1/openapi.json`)).json();
  const findings = document.components.schemas.FindingKind['x-findings'].map(({ name, problem, fix }) => ({
    kind: name,
    message: problem,
    fix,
    value: { count: 1, units: 1, stock: 1, limits_total: 1, usable_again: 1, stay_expired: 1, at: new Date() },
  }));
  const page = await open(`${server.url}/console/attention`);
  const [ko, en] = await page.evaluate(
    async (all) => {
      const { wordsOf, FindingLine } = await import('./findings.js');
      return ['ko', 'en'].map((lang) => {
        globalThis.document.documentElement.lang = lang;
        return all.map((one) => ({ kind: one.kind, ...wordsOf(one), line: String(FindingLine(one)) }));
      });
    },
    JSON.parse(JSON.stringify(findings)),
  );

  const own = (all) => all.filter(({ cause }) => !cause).map(({ kind }) => kind);
  equal(own(en), own(ko));
  equal(JSON.stringify([ko, en]).includes('`'), false, 'backticks');
  equal(
    en.filter(({ fix }) => /dibs |--|_/.test(fix)),
    [],
    'advice with commands or fields',
  );
  await page.finish();
});

await test('a finding links to the screen that has its button', async () => {
  await create(server, { id: 'held-up', stock: 5, pace_per_minute: 0 });
  await claimAll('held-up', 'kim');
  const page = await open(`${server.url}/console/attention`, { lang: 'en' });
  await page.locator('.decision', { hasText: 'held-up' }).getByRole('link', { name: 'Open Live' }).click();
  await page.locator('[data-do=pace][value=change]').waitFor();
  await page.finish();
});

await test('coupons that are usable after a recall have a button to repeat it', async () => {
  const page = await open('about:blank', { lang: 'en' });
  const finding = { kind: 'usable_after_recall', subject: 'gone', severity: 'critical', message: 'Usable.', value: {} };
  await amend(page, '**/checks', { findings: [{ ...finding, fix: '' }] });
  await page.goto(`${server.url}/console/campaigns#campaign=gone`);
  await page.route('**/recall?dry_run=true', (route) => route.fulfill({ json: { trial: { count: 1, people: 1 } } }));
  await press(page, 'Recall coupons');
  equal(await page.locator('#reason').inputValue(), 'Wrong price');
  await page.finish();
});

await server.stop();
