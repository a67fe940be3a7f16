// What the tests of the event page share: the shop's tokens, and a customer's phone.
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { browser, serve } from './kit.js';
import { KEY, until } from './staff-kit.js';

export const SECRET = 'a secret of the shop with 32 bytes or more';
// What Safari leaves for the page on an iPhone 14.
export const PHONE = { width: 390, height: 664 };
// The browser notes each refusal and each lost answer.
export const REFUSALS = /Failed to load resource/;

// Signs a token that ends after `seconds`.
export function jwt(sub, seconds = 3_600, facts = {}) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const exp = Math.floor(Date.now() / 1_000) + seconds;
  const text = `${part({ alg: 'HS256', typ: 'JWT' })}.${part({ sub, exp, ...facts })}`;
  return `${text}.${createHmac('sha256', SECRET).update(text).digest('base64url')}`;
}

const folder = mkdtempSync(join(tmpdir(), 'dibs-login-'));
writeFileSync(join(folder, 'secret'), SECRET, { mode: 0o600 });
process.on('exit', () => rmSync(folder, { recursive: true }));

// A server that knows its users by the tokens of `jwt`.
export async function serveWithLogin(args = []) {
  return serve(['--jwt-user-claim=sub', '--jwt-hmac-secret-file', join(folder, 'secret'), ...args], KEY);
}

// The shop's login. It notes each `return_to`, and returns the customer with the next token.
export async function mockLogin() {
  const shop = { trips: [], token: () => jwt('kim'), isDown: false };
  const login = createServer((request, response) => {
    const back = new URL(request.url, 'http://shop').searchParams.get('return_to');
    if (!back || shop.isDown) return response.writeHead(back ? 500 : 404).end();
    shop.trips.push(back);
    response.writeHead(303, { location: `${back}#token=${shop.token()}` }).end();
  }).listen(0, '127.0.0.1');
  await once(login, 'listening');
  return Object.assign(shop, { port: login.address().port, close: () => login.close() });
}

// The server refuses the page's tokens from now on, as it does a minute after their end.
export async function expire(page, token) {
  const isOld = (route) => route.request().headers().authorization === `Bearer ${token}`;
  const headers = { authorization: `Bearer ${jwt('kim', -3_600)}` };
  await page.route('**/claims{,/me}', (route) => route.fallback(isOld(route) ? { headers } : {}));
}

export async function freePort(host = '127.0.0.1') {
  const listener = createServer().listen(0, host);
  await once(listener, 'listening');
  const { port } = listener.address();
  await once(listener.close(), 'close');
  return port;
}

export const newPhone = (options) =>
  browser.newContext({ viewport: PHONE, locale: 'ko', timezoneId: 'Asia/Seoul', reducedMotion: 'reduce', ...options });

// A phone whose time the test can move. With a `random` of 0, it polls, renews and retries as early as it can.
export async function phoneWithClock(random = 0) {
  const context = await newPhone();
  await context.addInitScript((fixed) => (Math.random = () => fixed), random);
  await context.clock.install();
  return context;
}

// Lets the time of such a phone pass until its page reaches a state by itself.
export function pass(page, wanted) {
  // A jump during a request would time it out.
  const pending = new Set();
  page.on('request', (request) => pending.add(request));
  for (const end of ['requestfinished', 'requestfailed']) page.on(end, (request) => pending.delete(request));
  page.on('load', () => pending.clear());
  return until(async () => {
    if (!pending.size) await page.clock.fastForward(4_000);
    return page.locator(`dibs-button[data-state=${wanted}]`).count();
  });
}

export const look = (page) => page.evaluate(() => document.querySelector('dibs-button').client.status());
export const state = (page, wanted) => page.locator(`dibs-button[data-state=${wanted}]`).waitFor();

// The text of dibs.js, which runs alone and without a browser.
export const clientScript = async ({ url }) =>
  process.env.WEB
    ? readFileSync(join(process.env.WEB, '../event/dibs-client.js'), 'utf8')
    : (await fetch(`${url}/dibs.js`)).text();
