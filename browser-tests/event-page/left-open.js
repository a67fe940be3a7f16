// An event page that is left open shows what a fresh load shows, or says that it is out of date.
import { newPhone, phoneWithClock, REFUSALS, state } from './customer-kit.js';
import { gateway } from './gateway.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { claim, create, KEY, press, see, until } from './staff-kit.js';
import { expectLikeFresh, returnTo, setHidden, stopClock } from './tabs-kit.js';

const SEED = '0123456789abcdef0123456789abcdef';
const STORES = { store: ['Gangnam', 'Pangyo'] };

const server = await serve(['--user-header', 'x-user', '--test-clock'], KEY);
const front = await gateway(server);
const post = async (path, body = {}) => equal((await server.api(path, body)).detail, undefined, path);
const inSeconds = async (seconds) => new Date(Date.parse((await server.api('clock')).now) + seconds * 1000).toJSON();
const grant = (id) => post(`campaigns/${id}/grants`, { user: 'kim', grant_reason: 'complaint', add_unit: true });
const advance = (seconds) => post('clock/advance', { seconds });
const claimBoth = (id) => Array.fromAsync(STORES.store, (store) => claim(server, id, 'kim', { choice: { store } }));
const code = (page) => page.locator('.ticket .code').innerText();
const askToLeave = (page) => page.locator('#leave summary').click();

async function visit(context, id) {
  await context.addCookies([{ name: 'user', value: 'kim', url: front.url }]);
  const page = await open(`${front.url}/e/${id}?lang=en`, { context, ignore: REFUSALS });
  await page.locator('dibs-button[data-state]:not([data-state=loading])').waitFor();
  return page;
}

// Runs in the page. Leaves out the running timer.
function readScene() {
  const scene = document.querySelector('dibs-button').shadowRoot.querySelector('.scene');
  const text = scene.innerText.replace(scene.querySelector('#time')?.innerText ?? '\0', '');
  const links = [...scene.querySelectorAll('a')].map(({ href }) => href);
  return [document.title, document.querySelector('header').innerText, text, ...links].join('\n');
}
const read = (page) => page.evaluate(readScene);

// What Kim's page shows first, and what changes behind it. Each case gets a new event.
const CASES = {
  'she wins the last coupon on another device': { rules: { stock: 1 }, change: (id) => claim(server, id, 'kim') },
  'she has come too late, and gets a grant': {
    rules: { stock: 1 },
    prepare: (id) => claim(server, id, 'lee'),
    change: grant,
  },
  'the event has ended, and she gets a grant': { prepare: (id) => post(`campaigns/${id}/close`), change: grant },
  'her coupon was cancelled, and she gets a grant': {
    prepare: async (id) => post(`coupons/${(await claim(server, id, 'kim')).code}/cancel`),
    change: grant,
  },
  'her coupon has expired, and staff extend it': {
    rules: { valid_days: 1 },
    async prepare(id) {
      await claim(server, id, 'kim');
      await advance(2 * 86_400);
    },
    change: (id) => post(`campaigns/${id}/change`, { valid_days: 5 }),
  },
  'her reservation has expired, and the event ends': {
    rules: { hold_seconds: 60 },
    async prepare(id) {
      await claim(server, id, 'kim');
      await advance(120);
    },
    change: (id) => post(`campaigns/${id}/close`),
  },
  'her turn on the waitlist comes': {
    rules: { stock: 1, waitlist: 5 },
    prepare: async (id) => [await claim(server, id, 'lee'), await claim(server, id, 'kim')],
    change: (id) => post(`campaigns/${id}/restock`, { units: 1 }),
  },
  'her queued win is admitted': {
    rules: { pace_per_minute: 0 },
    prepare: (id) => claim(server, id, 'kim'),
    async change(id) {
      await post(`campaigns/${id}/change`, { pace_per_minute: null });
      await until(async () => (await server.api(`campaigns/${id}/claims/kim`)).code);
    },
  },
  'the earlier of her two coupons is used': {
    rules: { per_user_limit: 2, choices: STORES },
    prepare: claimBoth,
    change: (id, [first]) => post(`coupons/${first.code}/redeem`, { by: 'till' }),
    says: 'One coupon was used',
  },
  'the later of her two coupons is used': {
    rules: { per_user_limit: 2, choices: STORES },
    prepare: claimBoth,
    change: (id, [, second]) => post(`coupons/${second.code}/redeem`, { by: 'till' }),
    says: 'One coupon was used',
  },
  'her coupon is recalled': {
    prepare: (id) => claim(server, id, 'kim'),
    change: (id) => post(`campaigns/${id}/recall`, { recall_reason: 'Wrong price' }),
  },
  'a store sells out': {
    rules: { stock: 2, choices: STORES, limits: [{ per: ['store'], max: 1 }] },
    change: (id) => claim(server, id, 'lee', { choice: { store: 'Pangyo' } }),
  },
  'staff change the terms': { change: (id) => post(`campaigns/${id}/change`, { per_user_limit: 3, valid_days: 7 }) },
  'staff correct the shop and its payment page': {
    rules: { hold_seconds: 600 },
    prepare: (id) => claim(server, id, 'kim'),
    change: (id) => server.api(`campaigns/${id}/page`, { shop: 'Corner', pay: 'https://shop.example/pay' }, 'PUT'),
  },
  'staff move the opening': {
    rules: { opens_at: '2100-01-01T00:00:00Z' },
    change: async (id) => post(`campaigns/${id}/change`, { opens_at: await inSeconds(0) }),
  },
};

for (const [index, [name, { rules, prepare, change, says }]] of Object.entries(CASES).entries()) {
  await test(`a tab that returns shows what a fresh load shows: ${name}`, async () => {
    const id = `left-${index}`;
    await create(server, { id, stock: 9, ...rules });
    const prepared = await prepare?.(id);
    const readFresh = async () => {
      const context = await newPhone();
      const page = await visit(context, id);
      await page.waitForLoadState('networkidle');
      return read(page).finally(() => context.close());
    };

    const context = await phoneWithClock();
    const page = await visit(context, id);
    await page.waitForLoadState('networkidle');
    await setHidden(page, true);
    const clock = await stopClock(context);
    const before = await read(page);
    await change(id, prepared);

    await setHidden(page, false);
    await expectLikeFresh({ read: () => read(page), readFresh, before, step: () => clock.step(1) });
    if (says) await see(page, says);
    await page.finish();
    await context.close();
  });
}

await test('the winner of a long draw learns of it within 30 s, however the random numbers fall', async () => {
  for (const random of [0, 0.999]) {
    const id = `long-${Math.round(random)}`;
    await create(server, { id, stock: 1, draw_seconds: 600, hold_seconds: 180, opens_at: await inSeconds(0) });
    const context = await phoneWithClock(random);
    const page = await visit(context, id);
    await press(page, 'Enter the draw');
    await state(page, 'entered');
    const clock = await stopClock(context);

    const { seed_at: seedAt } = (await server.api(`campaigns/${id}`)).draw;
    await clock.step(
      await page.locator('dibs-button').evaluate(({ client }, at) => at - client.now(), Date.parse(seedAt)),
    );
    equal(clock.requests, [], 'requests before the draw');
    await post('clock/advance', { to: seedAt });
    await post(`campaigns/${id}/draw`, { seed: SEED });
    await clock.step(30_000);
    await state(page, 'held');
    await page.finish();
    await context.close();
  }
});

await test('a tab learns of a win in another tab without a return', async () => {
  await create(server, { id: 'beside', stock: 1 });
  const context = await phoneWithClock();
  const [first, second] = [await visit(context, 'beside'), await visit(context, 'beside')];
  await press(second, 'Get coupon');
  await state(second, 'won');
  await context.clock.fastForward(8000);
  await state(first, 'won');
  await context.close();
});

await test('returns ask for the user once in 15 s, and the last one is not lost', async () => {
  await create(server, { id: 'flips', stock: 1 });
  await post('campaigns/flips/close');
  const context = await phoneWithClock();
  const page = await visit(context, 'flips');
  const clock = await stopClock(context);
  await Promise.all([page.waitForResponse(/claims\/me$/), returnTo(page)]);

  await grant('flips');
  for (let returns = 0; returns < 5; returns++) {
    await returnTo(page);
    await clock.step(2000);
  }
  equal(clock.requests.length, 2, 'requests');
  await clock.step(5000);
  await state(page, 'won');
  await context.close();
});

await test('a page whose request hangs says that it is out of date, and catches up by itself', async () => {
  await create(server, { id: 'away', stock: 1 });
  await post('campaigns/away/close');
  const context = await phoneWithClock();
  const page = await visit(context, 'away');
  await page.route('**/claims/me', () => {}, { times: 1 });
  await Promise.all([page.waitForRequest(/claims\/me$/), returnTo(page)]);
  await grant('away');
  await context.clock.fastForward(10_000);
  await see(page.locator('.warning'), 'may be out of date');
  await inspect(page, 'out-of-date');

  await context.clock.fastForward(8000);
  await state(page, 'won');
  await page.locator('.warning').waitFor({ state: 'detached' });
  await context.close();
});

await test('a cancellation in a sold-out event brings the button back', async () => {
  await create(server, { id: 'again', stock: 1, service_cancels: false, claim_again_after_cancel: true });
  await claim(server, 'again', 'kim');
  const context = await newPhone();
  const page = await visit(context, 'again');
  await page.locator('summary').click();
  await press(page, 'Yes, cancel it');
  await press(page, 'Try again');
  await state(page, 'won');
  await context.close();
});

await test('after a lost response and a new visit, another press is another coupon', async () => {
  await create(server, { id: 'second', stock: 9, per_user_limit: 2 });
  const context = await phoneWithClock();
  const lost = await visit(context, 'second');
  await stopClock(context);
  await lost.route('**/claims', async (route) => {
    await route.fetch();
    await route.abort();
  });
  await press(lost, 'Get coupon');
  await state(lost, 'retrying');
  await lost.close();

  await context.clock.resume();
  const page = await visit(context, 'second');
  const first = await code(page);
  await press(page, 'Get another one');
  await press(page, 'Get coupon');
  await state(page, 'won');
  equal([(await code(page)) === first, (await server.api('campaigns/second')).won], [false, 2]);
  await context.close();
});

await test('the choice and the quantity are locked while a press has no answer', async () => {
  await create(server, { id: 'locked', stock: 9, choices: STORES, max_quantity: 2, per_user_limit: 2 });
  const context = await newPhone();
  const page = await visit(context, 'locked');
  await page.route('**/claims', (route) => route.abort());
  await page.getByRole('radio', { name: 'Gangnam' }).check();
  await page.locator('#claim').click();
  await state(page, 'retrying');

  await page.getByRole('radio', { name: 'Pangyo' }).click({ force: true });
  equal(await page.locator('input:checked').getAttribute('value'), 'Gangnam');
  equal(await page.locator('input:enabled, .quantity button:enabled').count(), 0);
  await inspect(page, 'locked');
  await page.unroute('**/claims');
  await see(page.locator('.ticket'), 'Gangnam');
  await context.close();
});

await test('leaving a waitlist or a draw takes a second tap, and a failure is told', async () => {
  await create(server, { id: 'line', stock: 1, waitlist: 5 });
  await create(server, { id: 'entry', stock: 1, draw_seconds: 600, opens_at: await inSeconds(0) });
  for (const id of ['line', 'entry']) {
    for (const user of ['lee', 'kim']) await claim(server, id, user);
    const waits = async () => (await server.api(`campaigns/${id}/claims/kim`)).verdict === 'waitlisted';
    const context = await newPhone();
    const page = await visit(context, id);
    await askToLeave(page);
    await inspect(page, `leave-${id}`);

    await page.route('**/cancel', (route) => route.abort(), { times: 1 });
    await press(page, 'Yes, leave');
    await see(page.locator('#leave'), 'We couldn’t confirm that');
    // The warning draws the scene again.
    await page.route('**/status', (route) => route.abort(), { times: 1 });
    await returnTo(page);
    await see(page.locator('.warning'), 'may be out of date');
    await see(page.locator('#leave'), 'We couldn’t confirm that');
    equal(await waits(), true);
    await press(page, 'Yes, leave');
    await page.locator('#claim').waitFor();
    equal(await waits(), false);
    await context.close();
  }
});

await test('the page says when the stores cannot be loaded, and when a search finds none', async () => {
  await create(server, { id: 'stores', stock: 9, choices: { store: [...'abcdefgh'] } });
  const context = await phoneWithClock();
  await context.route(/\/choices/, (route) => route.abort());
  const page = await visit(context, 'stores');
  await see(page.locator('.warning'), 'We couldn’t load the options');
  equal(await page.locator('[data-do=claim]').count(), 0, 'a button that would be refused');

  await context.unrouteAll();
  await context.clock.runFor(7000);
  await page.getByRole('searchbox').fill('z');
  await see(page, 'Nothing matches your search');
  await page.getByRole('searchbox').fill('a');
  equal(await page.getByText('Nothing matches').count(), 0);
  await context.close();
});

front.stop();
await server.stop();
