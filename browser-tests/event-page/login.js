// The way from a link to a coupon: the trip to the shop's login, personal links, and what a phone remembers.
import {
  expire,
  jwt,
  look,
  mockLogin,
  newPhone,
  phoneWithClock,
  REFUSALS,
  serveWithLogin,
  state,
} from './customer-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { create, inMs, KEY, press, see } from './staff-kit.js';

const shop = await mockLogin();
const PAGE = { benefit: '라떼 1잔', sign_in_page: `http://127.0.0.1:${shop.port}/sign-in?from=event` };

const server = await serveWithLogin();
const STORES = { choices: { store: ['성수점', '연남점'] } };
await create(server, { id: 'other', stock: 9, ...STORES }, PAGE);
const code = (page) => page.locator('.code').innerText();
const link = (page, name) => page.getByRole('link', { name, exact: true });

async function visit(address, context, { url } = server) {
  shop.trips.length = 0;
  return open(`${url}/e/${address}`, { context: context ?? (await newPhone()), ignore: REFUSALS });
}

await test('the login returns a customer to the same event, choice and language', async () => {
  await create(server, { id: 'trip', stock: 9, ...STORES }, PAGE);
  const page = await visit('trip?lang=en');
  await state(page, 'user_unknown');
  await inspect(page, 'signed-out');
  equal(shop.trips, [], 'trips of a customer who was never signed in');
  const first = jwt('kim', 7_200);
  shop.token = () => first;
  await link(page, 'Sign in').click();
  await page.getByRole('radio', { name: '연남점' }).check();
  await page.reload();
  await page.getByRole('radio', { name: '연남점', checked: true }).waitFor();
  await expire(page, first);
  await press(page, 'Get coupon: 연남점');
  await see(page, 'Please sign in again');
  // A login can end in another browser, such as that of an app.
  shop.token = () => jwt('kim');
  const other = await open(await link(page, 'Sign in').getAttribute('href'), { ignore: REFUSALS });
  await other.getByRole('button', { name: 'Get coupon: 연남점' }).waitFor();
  equal(other.url(), `${server.url}/e/trip?lang=en`);
  await other.finish();
  await link(page, 'Sign in').click();
  await state(page, 'won');
  equal((await server.api('campaigns/trip/claims/kim')).choice, { store: '연남점' });
  await page.finish();
});

await test('an address with a wrong choice or quantity still leads to a coupon', async () => {
  await create(server, { id: 'plain', stock: 9 });
  const page = await visit(`plain?choice=store%3Dnone&quantity=7#token=${jwt('kim')}`);
  await press(page, '쿠폰 받기');
  await state(page, 'won');
  await page.finish();
});

await test('a token that ends before the opening is renewed in good time, and only once', async () => {
  await create(server, { id: 'renew', stock: 9, opens_at: inMs(85_000) }, PAGE);
  for (const [seconds, expected] of [
    [300, '에 열려요'],
    [50, '다시 로그인하기'],
  ]) {
    shop.token = () => jwt('kim', seconds);
    const page = await visit(`renew#token=${jwt('kim', 40)}`, await phoneWithClock());
    await page.waitForURL(/lang=ko$/);
    await page.locator('.dock .button', { hasText: expected }).waitFor();
    await page.clock.runFor(3_000);
    equal(shop.trips, [`${server.url}/e/renew?lang=ko`], `trips with tokens for ${seconds} s`);
    equal(await page.locator('.warning').count(), 0, 'warnings for the same account');
    await inspect(page, `renewed-${seconds}`);
    await page.finish();
  }
});

await test('a trip that brings another account says so until the press', async () => {
  await create(server, { id: 'swap', stock: 9, opens_at: inMs(85_000) }, PAGE);
  shop.token = () => jwt('lee');
  const page = await visit(`swap#token=${jwt('kim', 40)}`, await phoneWithClock());
  await see(page, '다른 계정으로');
  await server.api('campaigns/swap/change', { opens_at: inMs(500) });
  await page.reload();
  await state(page, 'open');
  await page.locator('.dock .warning').waitFor();
  await inspect(page, 'other-account');
  await press(page, '쿠폰 받기');
  await state(page, 'won');
  equal(await page.getByText('다른 계정으로').count(), 0);
  await page.finish();
});

await test('nobody is sent away in the last seconds, or with a token that never worked', async () => {
  await create(server, { id: 'last', stock: 9, opens_at: inMs(29_000) }, PAGE);
  const page = await visit(`last#token=${jwt('kim', 20)}`, await phoneWithClock());
  await state(page, 'scheduled');
  await page.clock.runFor(2_000);
  equal([shop.trips, await page.locator('.dock a').count()], [[], 0], 'trips and links');
  await page.finish();
  const refused = await visit(`other#token=${jwt('lee', -3_600)}`, await phoneWithClock());
  await state(refused, 'user_unknown');
  await refused.clock.runFor(2_000);
  equal(shop.trips, []);
  await refused.finish();
});

await test('a 401 stops the countdown, and a token that has ended is renewed', async () => {
  await create(server, { id: 'stopped', stock: 9, opens_at: inMs(3_600_000) }, PAGE);
  const token = jwt('kim', 300);
  const page = await visit(`stopped#token=${token}`, await phoneWithClock());
  await state(page, 'scheduled');
  await expire(page, token);
  await server.api('campaigns/stopped/change', { opens_at: inMs(59_000) });
  await look(page);
  await state(page, 'user_unknown');
  equal([await page.locator('#time').count(), shop.trips], [0, []], 'countdowns and trips');
  shop.token = () => jwt('kim');
  await page.clock.fastForward(310_000);
  await page.waitForURL(/lang=ko$/);
  await page.locator('#claim').waitFor();
  equal(shop.trips.length, 1);
  await page.finish();
});

await test('a reload continues the press of its user, and never that of another account', async () => {
  await create(server, { id: 'shared', stock: 9, ...STORES }, PAGE);
  for (const [user, next, expected] of [
    ['ann', 'bob', 'choice_needed'],
    ['cho', 'cho', 'won'],
  ]) {
    const page = await visit(`shared#token=${jwt(user)}`);
    await page.route('**/claims', (route) => route.abort());
    await page.getByRole('radio', { name: '성수점' }).check();
    await press(page, '성수점 쿠폰 받기');
    await state(page, 'retrying');
    await page.finish();
    const second = await visit(`shared#token=${jwt(next, 999)}`, page.context());
    await state(second, expected);
    await second.finish();
  }
  equal((await server.api('campaigns/shared')).won, 1);
});

await test('behind a gateway, a second account does not continue the press of the first', async () => {
  const plain = await serve(['--user-header', 'x-user'], KEY);
  await create(plain, { id: 'c', stock: 9 });
  const context = await newPhone();
  await context.setExtraHTTPHeaders({ 'x-user': 'ann' });
  const page = await visit('c', context, plain);
  await page.route('**/claims', (route) => route.abort());
  await press(page, '쿠폰 받기');
  await state(page, 'retrying');
  await page.finish();
  await context.setExtraHTTPHeaders({ 'x-user': 'bob' });
  const second = await visit('c', context, plain);
  await state(second, 'open');
  equal((await plain.api('campaigns/c')).won, 0);
  await second.finish();
  await plain.stop();
});

await test('a new tab shows a saved copy of the coupon, until another account signs in', async () => {
  await create(server, { id: 'week', stock: 9, valid_days: 30 }, PAGE);
  const page = await visit(`week#token=${jwt('kim')}`);
  await press(page, '쿠폰 받기');
  const won = await code(page);
  await page.finish();
  for (const fragment of ['', `#token=${jwt('kim', -604_800)}`]) {
    const later = await visit(`week${fragment}`, page.context());
    await later.locator('.qr').waitFor();
    await see(later, '사본이에요');
    equal([await code(later), shop.trips], [won, []]);
    await inspect(later, 'saved');
    await later.finish();
  }
  const other = await visit(`other#token=${jwt('lee')}`, page.context());
  await state(other, 'choice_needed');
  await other.finish();
  const after = await visit('week', page.context());
  await state(after, 'user_unknown');
  equal(await after.getByText(won).count(), 0, 'coupons of the first account');
  equal((await after.evaluate(() => JSON.stringify(localStorage))).includes(won), false, 'the storage has the code');
  await after.finish();
});

await test('a personal link works without a login, is remembered, and says when it is withdrawn or over', async () => {
  const small = await serve(['--test-clock', '--links-only'], KEY);
  await create(small, { id: 'c', stock: 9, per_user_limit: 2, valid_days: 1 });
  const linkOf = async (user) => (await small.api('campaigns/c/links', { link_users: [user] })).links[0].token;
  const page = await visit(`c#token=${await linkOf('kim')}`, undefined, small);
  await press(page, '쿠폰 받기');
  const first = await code(page);
  await press(page, '더 받기');
  await press(page, '쿠폰 받기');
  await state(page, 'won');
  await page.finish();
  const tab = await visit('c', page.context(), small);
  await state(tab, 'won');
  await see(tab, first);
  await small.api('campaigns/c/links/withdraw', { link_users: ['kim'] });
  await tab.reload();
  await see(tab, '이제 쓸 수 없는 링크예요');
  await inspect(tab, 'link-withdrawn');
  await tab.goto(`${small.url}/e/c#token=${await linkOf('lee')}`);
  await state(tab, 'open');
  equal(await tab.getByText(first).count(), 0, 'coupons of the first link');
  await small.api('campaigns/c/close', {});
  await small.api('clock/advance', { seconds: 2 * 86_400 });
  await tab.reload();
  await see(tab, '기간이 끝난 링크예요');
  await tab.finish();
  await small.stop();
});

await test('a personal link survives "open in another browser", and a shop without a login asks for none', async () => {
  const small = await serve(['--links-only', '--public-url', 'http://127.0.0.1'], KEY);
  await create(small, { id: 'c', stock: 9 }, { link: 'https://shop.example' });
  const { links } = await small.api('campaigns/c/links', { link_users: ['kim'] });
  const messenger = await visit(`c#token=${links[0].token}`, undefined, small);
  await press(messenger, '쿠폰 받기');
  const won = await code(messenger);
  await link(messenger, 'English').click();
  await see(messenger, 'You got a coupon');
  const other = await visit('c', undefined, small);
  await see(other, '받으신 링크로 열어 주세요');
  equal(await other.getByText('로그인').count(), 0);
  await other.goto(messenger.url());
  equal(await code(other), won);
  await Promise.all([messenger.finish(), other.finish()]);
  await small.stop();
});

await test('only an old browser is told that it is old', async () => {
  const page = await visit('other');
  const notice = page.getByText('Safari 15.4');
  await notice.waitFor({ state: 'attached' });
  equal(await notice.isVisible(), false);
  // An old browser skips the rules behind `@supports`.
  await page.evaluate(() => {
    const [sheet] = document.styleSheets;
    sheet.deleteRule([...sheet.cssRules].findIndex((rule) => rule instanceof CSSSupportsRule));
  });
  equal(await notice.isVisible(), true);
  await page.finish();
});

shop.close();
await server.stop();
