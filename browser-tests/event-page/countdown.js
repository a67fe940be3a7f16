// The clock of the event page behind nginx, with the cache rules of deploy/nginx.conf.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { clientScript, look } from './customer-kit.js';
import { equal, newVisitor, open, serve, test } from './kit.js';
import { startNginx } from './nginx.js';

const folder = mkdtempSync(join(tmpdir(), 'dibs-countdown-'));
const server = await serve(
  ['--user-header', 'x-user', '--allow-origin', 'https://shop.example'],
  '0123456789abcdef0123456789abcdef',
);

const { url, stop } = await startNginx(server, { user: 'kim' });
const later = (seconds) => new Date(Date.now() + seconds * 1_000).toISOString();
const script = await clientScript(server);
writeFileSync(join(folder, 'dibs.mjs'), script);
const { Dibs } = await import(pathToFileURL(join(folder, 'dibs.mjs')));

// The machine may be busy, so the only safe bound is the time that the page's own requests have taken.
await test('behind a cache, a clock is never early, and late by at most its round trip', async () => {
  await server.api('campaigns', { id: 'cached', stock: 1, opens_at: later(500) });
  const errors = [];
  for (let stale = 0; stale < 60;) {
    const page = new Dibs('cached', { url }),
      start = Date.now();
    await page.status();
    const [before, shown, after] = [Date.now(), page.now(), Date.now()];
    if (start - Date.parse(page.campaign.now) > 250) stale++;
    if (shown > after + 2 || shown < start - 2) errors.push(Math.round(shown - before));
  }
  equal(errors.slice(0, 60), [], 'errors of clocks, in ms');
});

// Opens a page and counts its lookups. Each status is as old as a cache can make it.
async function visit(campaign) {
  const page = await open('about:blank', { context: await newVisitor(), ignore: /Failed to load resource/ });
  page.lookups = 0;
  page.on('request', (request) => (page.lookups += Number(request.url().endsWith('/claims/me'))));
  await page.route('**/status', async (route) => {
    const status = await (await route.fetch()).json();
    await route.fulfill({ json: { ...status, now: new Date(Date.now() - 1_000).toISOString() } });
  });
  await page.goto(`${url}e/${campaign}`);
  await scheduled(page);
  return page;
}
const scheduled = (page) => page.locator('dibs-button[data-state=scheduled]').waitFor();
const lateness = (page) => page.evaluate(() => Date.now() - document.querySelector('dibs-button').client.now());
// Moves the running time of a page, which stops while a device sleeps.
const shift = (page, ms) =>
  page.evaluate((by) => {
    const now = performance.now.bind(performance);
    performance.now = () => now() + by;
  }, ms);

await test('a page sets its clock once, and again after the device has slept', async () => {
  await server.api('campaigns', { id: 'slept', stock: 1, opens_at: later(500) });
  const page = await visit('slept');
  await look(page);
  equal(page.lookups, 1, 'lookups of an open page');
  await shift(page, -60_000);
  await look(page);
  await look(page);
  equal(page.lookups, 2, 'lookups after the sleep');
  await page.finish();
});

await test('a reload keeps the clock without a request', async () => {
  await server.api('campaigns', { id: 'reloaded', stock: 1, opens_at: later(500) });
  const page = await visit('reloaded');
  // With a fixed time of the device and of the status, a slow reload cannot make them contradict each other.
  const [late, time] = [await lateness(page), Date.now()];
  await page.addInitScript((fixed) => (Date.now = () => fixed), time);
  await page.addInitScript(() => (performance.now = () => 0));
  await page.route('**/status', async (route) => {
    const status = await (await route.fetch()).json();
    await route.fulfill({ json: { ...status, now: new Date(time - late - 1_500).toISOString() } });
  });
  await page.reload();
  await scheduled(page);
  equal([page.lookups, Math.abs((await lateness(page)) - late) < 750], [1, true], 'lookups, and the same clock');
  await page.finish();
});

await test('a page that was opened long before sets its clock again when the opening is near', async () => {
  await server.api('campaigns', { id: 'drifted', stock: 1, opens_at: later(900) });
  const page = await visit('drifted');
  await look(page);
  equal(page.lookups, 1, 'lookups 15 minutes before');
  await shift(page, 400_000);
  await look(page);
  equal([page.lookups, (await lateness(page)) > -2], [2, true], 'lookups, and a clock that is not early');
  await page.finish();
});

await test('the cache sends no compressed file to a client that cannot read it', async () => {
  const encoding = async (accepted) => {
    const response = await fetch(`${url}dibs-scenes.js`, { headers: { 'Accept-Encoding': accepted } });
    await response.arrayBuffer();
    return response.headers.get('Content-Encoding');
  };
  equal([await encoding('gzip'), await encoding('identity')], ['gzip', null]);
});

await Promise.all([stop(), server.stop()]);
rmSync(folder, { recursive: true });
