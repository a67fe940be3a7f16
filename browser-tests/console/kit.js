// Servers, browsers and checks of the suite.
import { spawn, execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { chromium } from 'playwright-core';

const { DIBS, SHOTS, WEB, ONLY = '' } = process.env;
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const run = promisify(execFile);

const servers = new Set();
const counts = { passed: 0, failed: 0, skipped: 0 };
export async function test(name, body) {
  if (!name.includes(ONLY)) return;
  const start = Date.now();
  try {
    const skipped = await body();
    counts[skipped ? 'skipped' : 'passed']++;
    console.log(skipped ? `SKIPPED ${name}: ${skipped}` : `ok ${name} (${Math.round((Date.now() - start) / 1_000)} s)`);
  } catch (error) {
    counts.failed++;
    console.log(`FAILED ${name}\n${error.stack ?? error}`);
  }
}
export function finish() {
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  // A failed test may have left its server running.
  for (const server of servers) server.kill();
  process.exit(counts.failed ? 1 : 0);
}

export function equal(found, expected, what = '') {
  const [a, b] = [found, expected].map((value) => JSON.stringify(value));
  if (a !== b) throw new Error(`${what}: found ${a}, expected ${b}`);
}

// A server with a temporary data directory. `api` calls it with the admin key, if it has one.
// Most tests with rounds do not care how the stock is spread over them, so it accepts that hazard.
// With a login, `api` opens a new campaign to customers, unless its definition says otherwise.
export async function serve(args = [], key, accept = ['stock_in_first_round']) {
  const folder = mkdtempSync(join(tmpdir(), 'dibs-console-'));
  const listen = args.includes('--listen') ? [] : ['--listen', '127.0.0.1:0'];
  const all = ['serve', '--data', folder, ...listen, ...args, ...(key ? ['--admin-key', key] : [])];
  all.push(...accept.map((hazard) => `--accept=${hazard}`));
  const process = spawn(DIBS, all, { stdio: ['ignore', 'pipe', 'ignore'] });
  servers.add(process);
  const lines = createInterface(process.stdout)[Symbol.asyncIterator]();
  const nextAddress = async () => (await lines.next()).value.split(' ').at(-1);
  const url = await nextAddress();
  const kafka = args.includes('--kafka-listen') ? new URL(await nextAddress()).host : undefined;
  const headers = key ? { authorization: `Bearer ${key}` } : {};
  const hasLogin = args.some((arg) => /^--(user-header|jwt-)/.test(arg));
  return {
    url,
    kafka,
    folder,
    pid: process.pid,
    async api(path, body, method = body === undefined ? 'GET' : 'POST') {
      if (hasLogin && path === 'campaigns' && body) body = { customers_claim: true, ...body };
      const response = await fetch(`${url}/v1/${path}`, {
        method,
        headers: /\/(restock|reduce)$/.test(path) ? { ...headers, 'idempotency-key': crypto.randomUUID() } : headers,
        body: typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body),
      });
      const answer = await response.json();
      if (!response.ok && response.status >= 500) throw new Error(`${path}: ${JSON.stringify(answer)}`);
      return answer;
    },
    dibs: async (...command) =>
      (await run(DIBS, [...command, '--url', url, ...(key ? ['--admin-key', key] : [])], { maxBuffer: 1e8 })).stdout,
    async stop(signal) {
      const ended = new Promise((resolve) => {
        process.once('exit', resolve);
      });
      if (process.kill(signal)) await ended;
      rmSync(folder, { recursive: true });
    },
  };
}

export const browser = await chromium.launch({
  executablePath: '/usr/bin/chromium-headless-shell',
  // An emulated graphics card would only cost processor time.
  args: ['--no-sandbox', '--disable-gpu', '--disable-software-rasterizer'],
});

export const sizes = {
  desk: { width: 1440, height: 900 },
  phone: { width: 360, height: 740 },
  wall: { width: 1920, height: 1080 },
};

// The content security policy of each server, by its address.
const policies = new Map();

// Answers with the files of a folder instead of those in the binary, under the policy of the server.
async function serveFromFolder(route) {
  const [root, name] = route.request().url().split('?')[0].split('/console/');
  const path = join(WEB, name.startsWith('vendor-') ? '../vendor' : '', name.includes('.') ? name : 'index.html');
  if (!policies.has(root)) {
    policies.set(root, (await route.fetch({ url: `${root}/console/icon.svg` })).headers()['content-security-policy']);
  }
  const policy = policies.get(root);
  return route.fulfill(existsSync(path) ? { path, headers: { 'content-security-policy': policy } } : { status: 404 });
}

function serveEventFile(route) {
  const name = route.request().url().split('/').pop();
  if (name === 'dibs.css') return route.fallback();
  if (name.startsWith('dibs-words')) {
    const body = `export default ${readFileSync(join(WEB, '../event/dibs-words.json'), 'utf8')}`;
    return route.fulfill({ contentType: 'text/javascript', body });
  }
  return route.fulfill({ path: join(WEB, '../event', name.replace(/\.\w{16}\./, '.')) });
}

// The tabs that tests have finished with, by language. A new tab costs a new process of the browser.
const spareTabs = { ko: [], en: [] };

// The console ignores a second tap at the same place on a control that has just appeared. A test is faster than a
// person, so each of its clicks comes from elsewhere. `dblclick` and `page.mouse` stay as they are.
let isAiming = false;
function aimEachClick(locators) {
  if (isAiming) return;
  isAiming = true;
  for (const name of ['click', 'check', 'uncheck', 'setChecked']) {
    const act = locators[name];
    locators[name] = async function (...args) {
      if (this.page().url().includes('/console/')) await this.page().mouse.move(0, 0);
      return act.apply(this, args);
    };
  }
}

async function newTab(context) {
  if (WEB) await context.route(/\/console\/[\w./-]*(\?.*)?$/, serveFromFolder);
  if (WEB) await context.route(/\/dibs(-[a-z]+)?(\.\w{16})?\.(js|css)$/, serveEventFile);
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  aimEachClick(Object.getPrototypeOf(page.locator('html')));
  return page;
}

// Returns a browser context that no other test uses.
export const newVisitor = ({ size = 'desk', lang = 'ko' } = {}) =>
  browser.newContext({ viewport: sizes[size], locale: lang, timezoneId: 'Asia/Seoul', reducedMotion: 'reduce' });

// Returns a tab without cookies and stored data.
async function takeTab(size, lang, theme) {
  const page = spareTabs[lang].pop() ?? (await newTab(await newVisitor({ size, lang })));
  await page.setViewportSize(sizes[size]);
  await page.emulateMedia({ colorScheme: theme });
  return page;
}

// Removes all traces of a test from its tab. `origins` are the sites that it has visited.
async function clearTab(page, origins) {
  for (const event of ['console', 'pageerror', 'framenavigated', 'request']) page.removeAllListeners(event);
  await page.unrouteAll({ behavior: 'ignoreErrors' });

  // Only a page of a site can clear its session storage. An empty one does not fill it again.
  await page.route('**/empty-page', (route) => route.fulfill({ contentType: 'text/html', body: '' }));
  for (const origin of origins) {
    await page.goto(`${origin}/empty-page`);
    await page.evaluate(() => [localStorage, sessionStorage].forEach((storage) => storage.clear()));
  }
  await page.unrouteAll();

  await page.context().clearCookies();
  await page.context().clearPermissions();
}

// Opens a page for a person who has never been here. Every error in its console fails the test that finishes it.
// The next test reuses the tab, so a test that changes its clock or adds a script to it must bring a `context`.
export async function open(url, { size = 'desk', lang = 'ko', theme = 'light', context, ignore = /^$/ } = {}) {
  const page = await (context ? newTab(context) : takeTab(size, lang, theme));
  const errors = [];
  const origins = new Set();
  page.on('pageerror', (error) => errors.push(String(error)));
  page.on('console', (message) => {
    const text = `${message.text()} ${message.location().url}`;
    if (message.type() === 'error' && !ignore.test(text)) errors.push(text);
  });
  page.on('framenavigated', (frame) => frame.url().startsWith('http') && origins.add(new URL(frame.url()).origin));
  await page.goto(url);

  page.finish = async () => {
    if (context) {
      await page.close();
    } else {
      await clearTab(page, origins);
      spareTabs[lang].push(page);
    }
    equal(errors, [], 'errors in the console of the browser');
  };
  return page;
}

// Looks for what people with a screen reader, a keyboard or a small screen cannot use.
export async function inspect(page, name) {
  await page.locator('h1').first().waitFor();
  if (SHOTS) {
    mkdirSync(SHOTS, { recursive: true });
    await page.screenshot({ path: join(SHOTS, `${name}.png`) });
  }
  const overflow = await page.evaluate(
    () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
  );
  equal(overflow, 0, `${name} is wider than the screen, in pixels`);
  if (!(await page.evaluate(() => 'axe' in globalThis))) await page.evaluate(axe);
  // Without preloading: for elements with a shadow, it needs inline styles, which the pages forbid.
  const found = await page.evaluate(async () =>
    (await globalThis.axe.run({ preload: false, resultTypes: ['violations'] })).violations.map(({ id, nodes }) => [
      id,
      nodes.map(({ html }) => html),
    ]),
  );
  equal(found, [], `${name}: problems that axe finds`);
}

// A file with the secret of a webhook.
export const secretFile = () => {
  const path = join(mkdtempSync(join(tmpdir(), 'dibs-console-')), 'secret');
  writeFileSync(path, 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n', { mode: 0o600 });
  return path;
};
