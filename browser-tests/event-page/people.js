// Two people share a phone, and a coupon changes while its page is open.
import { jwt, look, newPhone, REFUSALS, serveWithLogin, state } from './customer-kit.js';
import { equal, inspect, open, test } from './kit.js';
import { create, inMs, press, see } from './staff-kit.js';

const server = await serveWithLogin(['--test-clock']);
const PAGE = { sign_in_page: `${server.url}/sign-in` };
const at = (id, fragment = '') => `${server.url}/e/${id}${fragment}`;
const linkOf = async (id, user) => (await server.api(`campaigns/${id}/links`, { link_users: [user] })).links[0].token;
const code = (page) => page.locator('.ticket .code').innerText();
const visit = (address, context) => open(address, { context, ignore: REFUSALS });
const lacks = async (page, text) => equal(await page.getByText(text).count(), 0, text);
const comeBack = (page) => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));

async function win(page) {
  await press(page, '쿠폰 받기');
  await state(page, 'won');
  return code(page);
}

async function winner(id) {
  const context = await newPhone();
  await context.clock.install();
  const page = await visit(at(id, `#token=${jwt('kim', 9_000_000)}`), context);
  return [page, await win(page)];
}

async function switchLanguage(page) {
  await page.getByRole('link', { name: 'English' }).click();
  await page.waitForURL(/lang=en/);
}

// The tab shows this coupon or else none, however it is loaded again.
async function stays(page, id, own) {
  for (const step of [() => {}, () => page.reload(), () => switchLanguage(page), () => page.goto(at(id))]) {
    await step();
    await state(page, own ? 'won' : 'user_unknown');
    equal(await page.locator('.code').allInnerTexts(), own ? [own] : [], `coupons after ${step}`);
  }
}

await test('a tab acts only for the person whom it was opened for', async () => {
  await create(server, { id: 'foreign', stock: 1 });
  for (const kind of ['link', 'jwt']) {
    await create(server, { id: kind, stock: 9 }, PAGE);
    const tokenOf = (user) => (kind === 'jwt' ? jwt(user) : linkOf(kind, user));
    const of = async (user, text = '') => at(kind, `#token=${await tokenOf(user)}${text}`);
    const codeOf = async (user) => (await server.api(`campaigns/${kind}/claims/${user}`)).code;
    const context = await newPhone();
    const first = await visit(await of('kim', '에서'), context);
    await state(first, 'open');
    const second = await visit(await of('lee', ').'), context);
    const lee = await win(second);
    equal(lee, await codeOf('lee'));
    if (kind === 'link') {
      await first.reload();
      equal(await win(first), await codeOf('kim'));
    }
    await stays(first, kind, kind === 'link' && (await codeOf('kim')));
    const bare = await visit(at(kind), context);
    equal(await code(bare), lee, 'a new tab has the latest person');

    const withdrawn = await linkOf(kind, 'gone');
    await server.api(`campaigns/${kind}/links/withdraw`, { link_users: ['gone'] });
    const tokens = ['', (await tokenOf('kim')).slice(0, 20), await linkOf('foreign', 'kim'), withdrawn];
    for (const fragment of ['#tok', ...tokens.map((token) => `#token=${token}`)]) {
      const refused = await visit(at(kind, fragment), context);
      await see(refused, fragment.endsWith(withdrawn) ? '이제 쓸 수 없는 링크예요' : '열 수 없는 링크예요');
      await lacks(refused, '그대로 있어요');
      if (fragment === '#tok') await stays(refused, kind);
      await refused.finish();
    }
    const later = await visit(at(kind), context);
    equal(await code(later), lee, 'the coupon after refused links');
    await later.finish();

    await second.goto(await of('park'));
    const park = await win(second);
    equal(park, await codeOf('park'));
    await stays(second, kind, park);
    await stays(bare, kind, kind === 'link' && lee);
    await Promise.all([first, second, bare].map((page) => page.finish()));
  }
});

await test('a coupon that cannot be confirmed is a copy, which keeps a stop and promises nothing', async () => {
  await create(server, { id: 'copy', stock: 9, valid_days: 30 }, PAGE);
  const [page] = await winner('copy');
  await server.api('campaigns/copy/redemptions/stop', {});
  await comeBack(page);
  await see(page, '지금은 쿠폰을 쓸 수 없어요');
  await page.route('**/v1/campaigns/**', (route) => route.abort());
  await page.clock.fastForward(210_000);
  await state(page, 'saved');
  await page.unroute('**/v1/campaigns/**');
  await look(page);
  await state(page, 'won');
  const tab = await visit(at('copy'), page.context());
  await see(tab, '멈춰 있었어요. 기한은');
  await lacks(tab, '쓸 수 있어요');
  await inspect(tab, 'saved-stopped');
  await Promise.all([page.finish(), tab.finish()]);
});

await test('a coupon stays a copy when the network returns, until the server confirms it', async () => {
  await create(server, { id: 'back', stock: 9 }, PAGE);
  const [page] = await winner('back');
  await page.route('**/v1/campaigns/**', (route) => route.abort());
  for (const isOffline of [true, false]) {
    await page.context().setOffline(isOffline);
    await page.clock.runFor(2_000);
    await state(page, 'saved');
  }
  await page.unroute('**/v1/campaigns/**');
  await look(page);
  await state(page, 'won');
  await page.finish();
});

await test('a token that is too old for a press gets the sign-in in place of the button', async () => {
  await create(server, { id: 'leeway', stock: 9 }, PAGE);
  const context = await newPhone();
  await context.clock.install();
  const page = await visit(at('leeway', `#token=${jwt('kim', -20)}`), context);
  await page.getByRole('button', { name: '쿠폰 받기' }).waitFor();
  await page.clock.fastForward(35_000);
  await page.getByRole('link', { name: '다시 로그인하기' }).waitFor();
  await page.finish();
});

await test('a page claims no order, no arrival and no loss that it does not know', async () => {
  await create(server, { id: 'one', stock: 1 }, PAGE);
  await (await winner('one'))[0].finish();
  const stranger = await visit(at('one'), await newPhone());
  await state(stranger, 'user_unknown');
  await see(stranger, '쿠폰이 있다면 로그인하고 볼 수 있어요');
  await stranger.finish();
  await server.api('campaigns/one/claims/kim/cancel', {});
  const page = await visit(at('one', `#token=${jwt('lee')}`), await newPhone());
  await page.route('**/claims', (route) => route.abort());
  await press(page, '쿠폰 받기');
  await see(page, '접수됐는지 아직 몰라요');
  await page.unroute('**/claims');
  await state(page, 'won');
  await lacks(page, '번째로');
  await page.finish();
});

await test('an entry of the history keeps its person', async () => {
  for (const [id, between] of Object.entries({ away: 'about:blank', near: '', account: 'about:blank' })) {
    await create(server, { id, stock: 9 }, PAGE);
    const of = async (user) => at(id, `#token=${id === 'account' ? jwt(user) : await linkOf(id, user)}`);
    const page = await visit(await of('kim'), await newPhone());
    await state(page, 'open');
    if (between) await page.goto(between);
    await page.goto(await of('lee'));
    const lee = await win(page);
    if (between) await page.goBack();
    await page.goBack();
    if (id === 'account') await state(page, 'user_unknown');
    else equal(await win(page), (await server.api(`campaigns/${id}/claims/kim`)).code);
    await lacks(page, lee);
    await page.finish();
  }
});

await test('a usable coupon comes before a used one', async () => {
  await create(server, { id: 'two', stock: 9, per_user_limit: 2 });
  const [page, first] = await winner('two');
  await press(page, '더 받기');
  await server.api(`coupons/${await win(page)}/redeem`, { by: 'till' });
  await page.reload();
  await page.locator('.valid .code', { hasText: first }).waitFor();
  await page.finish();
});

// The last tests move the server's clock.
await test('coupons of earlier rounds are read again while they are shown', async () => {
  const rounds = { opens_at: inMs(-1_000), rounds: { every_seconds: 86_400 } };
  const limits = [{ per: ['round'], max: 5 }];
  const pages = [];
  for (const [id, most] of Object.entries({ single: 1, daily: 9 })) {
    await create(server, { id, stock: 99, per_user_limit: most, limits, ...rounds });
    pages.push([id, ...(await winner(id))]);
  }
  await server.api('clock/advance', { seconds: 86_400 });
  for (const [id, page, own] of pages) {
    await Promise.all([page.reload(), id === 'daily' && page.waitForResponse(/me\/coupons$/)]);
    await see(page, own);
    const isUsed = id === 'single';
    await server.api(`coupons/${own}/${isUsed ? 'redeem' : 'cancel'}`, isUsed ? { by: 'till' } : {});
    await page.clock.fastForward(91_000);
    await (isUsed ? state(page, 'redeemed') : page.getByText(own).waitFor({ state: 'detached' }));
    await page.finish();
  }
});

await test('a token that the server accepts has its button, however far the test clock is ahead', async () => {
  await server.api('clock/advance', { seconds: 3_600 });
  await create(server, { id: 'ahead', stock: 9 }, PAGE);
  const page = await visit(at('ahead', `#token=${jwt('kim', 300)}`), await newPhone());
  await page.getByRole('button', { name: '쿠폰 받기' }).waitFor();
  await page.reload();
  await win(page);
  await page.finish();
});

await server.stop();
