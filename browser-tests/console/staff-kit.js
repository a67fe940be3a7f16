// Helpers of the tests of the till, access, person, live and attention screens.
import { equal, inspect, sizes } from './kit.js';

export const KEY = '0123456789abcdef';

export const heading = (page, name) => page.getByRole('heading', { level: 1, name, exact: true }).waitFor();
export const press = (within, name) => within.getByRole('button', { name, exact: true }).click();
export const see = (within, text) => within.getByText(text).filter({ visible: true }).first().waitFor();
export const lacks = async (page, text) =>
  equal((await page.locator('main').innerText()).includes(text), false, `the page has ${text}`);
export const inMs = (ms) => new Date(Date.now() + ms).toISOString();

export async function signIn(page, key) {
  await page.getByLabel('API 키', { exact: true }).fill(key);
  await press(page, '로그인');
}

// The large figures of an event's page, each as "label: value".
export async function figuresOf(page) {
  await page.locator('.totals').waitFor();
  const [labels, values] = await Promise.all(
    ['dt', '.value'].map((part) => page.locator(`.totals ${part}`).allInnerTexts()),
  );
  return labels.map((label, index) => `${label}: ${values[index]}`);
}

// Opens "Change" of the row whose name matches, and enters a quantity. Returns the dialog.
export async function enterQuantity(page, row, quantity) {
  await page.getByRole('button', { name: new RegExp(`^(변경|Change): .*${row}`) }).click();
  await page.getByLabel(/새 수량|New quantity/).fill(String(quantity));
  return page.getByRole('dialog');
}

// Replaces fields in the answers that a page gets from the server. An open page can ask when its test has ended.
export function amend(page, url, fields) {
  const answer = async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), ...fields } });
  return page.route(url, (route) => answer(route).catch(() => route.abort().catch(() => undefined)));
}

// Calls the server until it knows something, such as a press, which is recorded after its answer.
export async function until(ask) {
  // The limit only ends a test that hangs.
  for (const end = Date.now() + 60_000; Date.now() < end;) {
    const found = await ask();
    if (found) return found;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  throw new Error(`never true: ${ask}`);
}

// Inspects a Korean screen as it is, and then in English, dark, at the other size. It is as before afterwards.
export async function inspectBoth(page, name) {
  const size = page.viewportSize();
  const isPhone = size.width === sizes.phone.width;
  await inspect(page, `${name}-ko`);
  await page.setViewportSize(isPhone ? sizes.desk : sizes.phone);
  await page.emulateMedia({ colorScheme: 'dark' });
  await press(page.getByRole('banner'), 'English');
  await inspect(page, `${name}-en`);
  await press(page.getByRole('banner'), '한국어');
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(size);
}

// Creates an event, and fails if the server refuses it.
export async function create(server, definition, page) {
  const created = await server.api('campaigns', definition);
  equal(created.id ?? created, definition.id, 'the new event');
  if (page) equal((await server.api(`campaigns/${definition.id}/page`, page, 'PUT')).detail, undefined, 'its page');
}

export const claim = (server, id, user, more = {}) => server.api(`campaigns/${id}/claims`, { user, ...more });

// Returns the code of a coupon that ends in a moment. On a busy machine, the event may end before the claim.
export async function endingCoupon(server, name, user) {
  for (let ms = 1000; ; ms *= 2) {
    await create(server, { id: `${name}-${ms}`, title: '반짝 쿠폰', stock: 1, valid_until: inMs(ms) });
    const { code } = await claim(server, `${name}-${ms}`, user);
    if (code) return code;
  }
}

// Returns a valid coupon and a later, cancelled one, in a new event whose limit per person has gone back to 1.
export async function couponsOfLoweredLimit(server, id, user) {
  await create(server, { id, stock: 9, choices: { store: ['a', 'b'] }, per_user_limit: 11 });
  const valid = await claim(server, id, user, { choice: { store: 'a' } });
  const cancelled = await claim(server, id, user, { choice: { store: 'b' } });
  await server.api(`coupons/${cancelled.code}/cancel`, { cancel_reason: 'abuse' });
  const lowered = await server.api(`campaigns/${id}/change`, { per_user_limit: 1 });
  equal(lowered.detail, undefined);
  return { valid, cancelled };
}
