// What the tests of the event page share: the shop's tokens, and a customer's phone.
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { browser, serve } from './kit.js';
import { KEY } from './staff-kit.js';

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

// A server that knows its users by the tokens of `jwt`.
export async function serveWithLogin(args = []) {
  const folder = mkdtempSync(join(tmpdir(), 'dibs-login-'));
  writeFileSync(join(folder, 'secret'), SECRET, { mode: 0o600 });
  process.on('exit', () => rmSync(folder, { recursive: true }));
  return serve(['--jwt-hmac-secret-file', join(folder, 'secret'), ...args], KEY);
}

export async function freePort() {
  const listener = createServer().listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const { port } = listener.address();
  await once(listener.close(), 'close');
  return port;
}

export const newPhone = () =>
  browser.newContext({ viewport: PHONE, locale: 'ko', timezoneId: 'Asia/Seoul', reducedMotion: 'reduce' });

export const state = (page, wanted) => page.locator(`dibs-button[data-state=${wanted}]`).waitFor();

// The text of dibs.js, which runs alone and without a browser.
export const clientScript = async ({ url }) =>
  process.env.WEB
    ? readFileSync(join(process.env.WEB, '../event/dibs.js'), 'utf8')
    : (await fetch(`${url}/dibs.js`)).text();
