// A page that is left open shows what a fresh load shows, or says that it is out of date.
import { equal, newVisitor, open, serve, test } from './kit.js';
import { claim, create, heading, inMs, KEY, press, see, until } from './staff-kit.js';
import { expectLikeFresh, faultyProxy, returnTo, setHidden, stopClock } from './tabs-kit.js';

const server = await serve(['--links-only'], KEY);
const front = await faultyProxy(server);
const ignore = /Failed to load resource/;
const post = async (path, body = {}) => equal((await server.api(path, body)).detail, undefined, path);

async function signedIn(key = KEY) {
  const context = await newVisitor({ lang: 'en' });
  await context.request.post(`${front.url}/v1/session`, { data: { key } });
  await context.addInitScript(() => localStorage.setItem('dibs.till.name', 'Till 1'));
  return context;
}

async function withClock(key) {
  const context = await signedIn(key);
  await context.clock.install();
  return context;
}

// Runs in the page. Leaves out what moves with the time alone.
function readScreen() {
  const moving = [...document.querySelectorAll('.age, #opens-in, .countdown .hero, #head, #player, .calm .soft')];
  for (const part of moving) part.style.display = 'none';
  const fields = [...document.querySelectorAll('#app input:not([type=range])')].map((field) => field.value);
  const text = document.querySelector('#app').innerText;
  for (const part of moving) part.style.display = '';
  return [text, ...fields].join('\n');
}
const read = (page) => page.evaluate(readScreen);

async function show(context, address, arrive) {
  const page = await open(`${front.url}/console/${address}`, { context, ignore });
  await page.locator('h1').first().waitFor();
  await arrive?.(page);
  return page;
}

const scan = (code) => async (page) => {
  await page.keyboard.type(`${code}\n`);
  await see(page, code);
};
const claimAll = async (id, ...users) => {
  for (const user of users) await claim(server, id, user);
};

// Each screen gets a new event `id`, in which Kim has won `code`. `change` happens behind the open page.
const SCREENS = {
  'the list': { address: (id) => `campaigns#find=${id}`, change: (id) => post(`campaigns/${id}/pause`) },
  'the results, after people have come too late': {
    event: { stock: 1 },
    address: (id) => `campaigns#campaign=${id}`,
    change: (id) => claimAll(id, 'lee', 'park'),
  },
  'the results, after a redemption and a restock': {
    address: (id) => `campaigns#campaign=${id}`,
    async change(id, code) {
      await post(`coupons/${code}/redeem`, { by: 'till' });
      await post(`campaigns/${id}/restock`, { units: 5 });
    },
  },
  'the history': {
    address: (id) => `campaigns#campaign=${id}&tab=history`,
    change: (id) => server.api(`campaigns/${id}/page`, { benefit: 'Two lattes' }, 'PUT'),
  },
  Share: { address: (id) => `campaigns#campaign=${id}&tab=share`, change: (id) => post(`campaigns/${id}/close`) },
  'the emergency controls': {
    address: (id) => `campaigns#campaign=${id}&tab=emergency`,
    change: (id) => post(`campaigns/${id}/redemptions/stop`),
  },
  Live: {
    address: (id) => `live#campaign=${id}`,
    async change(id) {
      await claimAll(id, 'lee');
      await post(`campaigns/${id}/change`, { title: 'Renamed' });
    },
  },
  'a person': {
    address: (id) => `person#find=kim-${id}&campaign=${id}`,
    change: (id, code) => post(`coupons/${code}/cancel`),
  },
  'the POS': {
    address: () => 'till',
    arrive: scan,
    change: (id, code) => post(`coupons/${code}/redeem`, { by: 'Till 2' }),
  },
  Access: { address: () => 'access', change: (id) => post('api-keys', { name: id, role: 'viewer' }) },
  'the drafts of the editor': {
    address: () => 'editor',
    change: (id) => create(server, { id: `draft-${id}`, stock: 1, draft: true }),
  },
  'the form of the editor': {
    address: (id) => `editor#campaign=${id}`,
    change: (id) => post(`campaigns/${id}/change`, { stock: 77 }),
  },
  'Needs attention': {
    address: () => 'attention',
    async change(id) {
      await post(`campaigns/${id}/change`, { pace_per_minute: 0 });
      await claimAll(id, 'lee');
    },
  },
};

const fresh = await signedIn();
for (const [index, [name, screen]] of Object.entries(SCREENS).entries()) {
  await test(`${name}: an open page catches up when its tab returns, and by itself`, async () => {
    const id = `open-${index}-e`;
    await create(server, { id, stock: 9, ...screen.event });
    const { code } = await claim(server, id, `kim-${id}`);
    await until(async () => (await server.api(`campaigns/${id}`)).issued);
    const showIn = (context) => show(context, screen.address(id), screen.arrive?.(code));
    const readFresh = async () => {
      const page = await showIn(fresh);
      await page.waitForLoadState('networkidle');
      return read(page).finally(page.finish);
    };

    const context = await withClock();
    const [watched, hidden] = [await showIn(context), await showIn(context)];
    await hidden.waitForLoadState('networkidle');
    await setHidden(hidden, true);
    const clock = await stopClock(context);
    const before = await read(hidden);
    await screen.change(id, code);

    // What the server records a moment later can miss the first return.
    const comeBack = async () => {
      if (clock.passed % 50 === 0) await returnTo(hidden);
      await clock.step(1);
    };
    await expectLikeFresh({ read: () => read(hidden), readFresh, before, step: comeBack });
    await expectLikeFresh({ read: () => read(watched), readFresh, before, step: () => clock.step(5000) });
    await Promise.all([watched.finish(), hidden.finish()]);
    await context.close();
  });
}
await fresh.close();

await create(server, { id: 'any', stock: 9 });
await create(server, { id: 'unpublished', stock: 9, draft: true });
const ADDRESSES = [
  'live#campaign=any',
  'campaigns',
  'campaigns#campaign=any',
  'editor#campaign=unpublished',
  'person#find=kim',
  'till',
  'attention',
  'access',
];

await test('each screen says when the server is away, goes on when it is back, and follows the session', async () => {
  const { key } = await server.api('api-keys', { name: 'leaver', role: 'admin' });
  const context = await withClock(key);
  const pages = [];
  for (const address of ADDRESSES) pages.push(await show(context, address));
  const clock = await stopClock(context);
  const untilAll = (selector, number) =>
    until(async () => {
      await clock.step(4000);
      const counts = await Promise.all(pages.map((page) => page.locator(selector).count()));
      return counts.every((count) => count === number);
    });

  front.fault = () => 'drop';
  await untilAll('#out-of-date', 1);
  await see(pages[0], /cannot be reached. This page is from .*\d:\d\d/);
  front.fault = () => undefined;
  await untilAll('#out-of-date', 0);

  await server.api('api-keys/leaver', undefined, 'DELETE');
  await untilAll('.sign-in', 1);
  await untilAll('.who', 0);

  await pages[0].locator('#key').fill(KEY);
  await press(pages[0], 'Sign in');
  await untilAll('.sign-in', 0);
  await Promise.all(pages.map((page) => page.finish()));
  await context.close();
});

await test('a button that is pressed with a revoked key leads to the sign-in', async () => {
  const { key } = await server.api('api-keys', { name: 'presser', role: 'operator' });
  const context = await withClock(key);
  const page = await show(context, 'live#campaign=any');
  await setHidden(page, true);
  await page.waitForLoadState('networkidle');
  await server.api('api-keys/presser', undefined, 'DELETE');
  await press(page, 'Pause');
  await heading(page, 'Sign in');
  await page.finish();
  await context.close();
});

await test('a page that has failed to load tries again by itself', async () => {
  const context = await withClock();
  front.fault = ({ url }) => url.includes('/overview') && 'drop';
  const page = await show(context, 'campaigns');
  await heading(page, 'The request failed');
  front.fault = () => undefined;
  await context.clock.fastForward(15_000);
  await heading(page, 'Events');
  await page.finish();
  await context.close();
});

await test('a request that hangs makes the page out of date, and is given up', async () => {
  const context = await withClock();
  const page = await show(context, 'campaigns#find=any');
  let hasHung = false;
  front.fault = ({ url }) => url.includes('/overview') && !hasHung && (hasHung = true) && 'hang';
  await returnTo(page);
  await until(() => hasHung);
  await post('campaigns/any/change', { title: 'Many' });
  await context.clock.fastForward(11_000);
  await see(page, 'cannot be reached');

  await Promise.all([page.waitForEvent('requestfailed'), context.clock.fastForward(15_000)]);
  await until(async () => {
    await context.clock.fastForward(2000);
    return page.getByRole('link', { name: 'Many', exact: true }).count();
  });
  await page.locator('#out-of-date').waitFor({ state: 'detached' });
  await page.finish();
  await context.close();
});

await test('a lookup that hangs at the POS does not hold up the next scan, which shows a large quantity', async () => {
  await create(server, { id: 'hang', stock: 9, max_quantity: 3 });
  const { code } = await claim(server, 'hang', 'kim', { quantity: 3 });
  const context = await withClock();
  const page = await show(context, 'till');
  let hasHung = false;
  front.fault = ({ url }) => url.includes('/coupons/') && !hasHung && (hasHung = true) && 'hang';
  await page.keyboard.type(`${code}\n`);
  await until(() => hasHung);
  await context.clock.fastForward(10_000);
  await heading(page, 'Not checked');

  await page.keyboard.type(`${code}\n`);
  await heading(page, 'Valid');
  const sizeOf = (part) => page.locator(part).evaluate((text) => parseFloat(getComputedStyle(text).fontSize));
  equal([await page.locator('.units b').innerText(), (await sizeOf('.units b')) >= (await sizeOf('h1'))], ['3', true]);
  await page.finish();
  await context.close();
});

await test('a hidden tab asks nothing, and its returns ask once in 15 s without losing the last one', async () => {
  const context = await withClock();
  const page = await show(context, 'access');
  await setHidden(page, true);
  const clock = await stopClock(context);
  const reads = async (ms) => {
    await clock.step(ms);
    await clock.step(1);
    return clock.requests.filter((path) => path.endsWith('/api-keys')).length;
  };
  equal(await reads(600_000), 0);

  await setHidden(page, false);
  await until(async () => (await reads(1)) === 1);
  for (let returns = 0; returns < 5; returns++) {
    await returnTo(page);
    equal(await reads(2000), 1);
  }
  await until(async () => (await reads(1000)) === 2);
  await page.finish();
  await context.close();
});

await test('following keeps what somebody types, and an open question', async () => {
  await post('campaigns/typed/codes', 'A-0001\nA-0002\n');
  await create(server, { id: 'typed', stock: 2, imported_codes: true, opens_at: inMs(3_600_000) });
  const context = await withClock();
  const page = await show(context, 'campaigns#campaign=typed');
  await page.locator('#list').fill('B-0001\nB-0002');
  await page.locator('.codes .button').click();
  await page.getByRole('dialog').waitFor();

  await post('campaigns/typed/change', { title: 'Behind the question' });
  await returnTo(page);
  await see(page.locator('h1'), 'Behind the question');
  equal(await page.locator('#list').inputValue(), 'B-0001\nB-0002');
  await page.locator('#yes').click();
  await until(async () => (await server.api('campaigns/typed/codes')).total === 4);
  await page.finish();
  await context.close();
});

await test('the editor keeps unsaved answers, and says that a colleague has changed the event', async () => {
  await create(server, { id: 'edited', stock: 5 });
  const context = await withClock();
  const page = await show(context, 'editor#campaign=edited');
  await page.locator('#stock').fill('6');
  await post('campaigns/edited/change', { stock: 7 });
  await returnTo(page);
  await see(page, 'This event was changed elsewhere');
  equal(await page.locator('#stock').inputValue(), '6');
  await page.finish();
  await context.close();
});

front.stop();
await server.stop();
