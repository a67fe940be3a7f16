// The clock of the event page behind nginx, with the cache rules of deploy/nginx.conf.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { clientScript, freePort } from './customer-kit.js';
import { equal, open, serve, test } from './kit.js';

const folder = mkdtempSync(join(tmpdir(), 'dibs-countdown-'));
const server = await serve(
  ['--user-header', 'x-user', '--allow-origin', 'https://shop.example'],
  '0123456789abcdef0123456789abcdef',
);

async function startNginx() {
  const [rules] = /location ~ \^\/coupons\/[^}]+}/.exec(readFileSync(process.env.NGINX_CONF, 'utf8'));
  const port = await freePort();
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      proxy_cache_path cache keys_zone=dibs:1m;
      upstream dibs_customers { server ${new URL(server.url).host}; }
      server {
        listen 127.0.0.1:${port};
        proxy_set_header X-User kim;
        location ^~ /coupons/ { proxy_pass http://dibs_customers/; ${rules} }
      }
    }`,
  );
  const nginx = spawn('/usr/sbin/nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  process.on('exit', () => nginx.kill());
  const url = `http://127.0.0.1:${port}/coupons/`;
  while (!(await fetch(url).catch(() => false))) equal(nginx.exitCode, null, 'exit code of nginx');
  return { nginx, url };
}

const { nginx, url } = await startNginx();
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
  const page = await open('about:blank', { ignore: /Failed to load resource/ });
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
const look = (page) => page.evaluate(() => document.querySelector('dibs-button').client.status());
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

nginx.kill();
await Promise.all([once(nginx, 'exit'), server.stop()]);
rmSync(folder, { recursive: true });
