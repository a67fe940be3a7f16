// The page protects the shop's login: it sends nobody there in vain, spreads renewals, and waits while it is busy.
import { jwt, look, mockLogin, pass, phoneWithClock, REFUSALS, serveWithLogin, state } from './customer-kit.js';
import { equal, inspect, open, test } from './kit.js';
import { startNginx } from './nginx.js';
import { claim, create, inMs, see } from './staff-kit.js';

const RATE = 4;
const server = await serveWithLogin();
const shop = await mockLogin();
const nginx = await startNginx(server, { login: shop.port, rate: RATE });
const PAGE = { benefit: '라떼 1잔', sign_in_page: new URL('/sign-in', nginx.url).href };
// By default, each random pause is at its longest.
const visit = async (address, root = nginx.url, random = 0.999) =>
  open(`${root}e/${address}`, { context: await phoneWithClock(random), ignore: REFUSALS });
const signIn = (page) => page.getByRole('link', { name: /^(Sign in|로그인하기)$/ });

await test('login rush: a signed-out page learns from the status alone that all is gone', async () => {
  await create(server, { id: 'gone', stock: 1 }, PAGE);
  const page = await visit('gone', `${server.url}/`);
  await signIn(page).waitFor();
  await page.clock.pauseAt(await page.evaluate(() => Date.now() + 9_000));
  const asked = new Set();
  page.on('request', (request) => asked.add(request.url().split('/').pop()));
  await claim(server, 'gone', 'lee');
  await page.clock.fastForward(19_000);
  await see(page, '쿠폰이 모두 나갔어요');
  equal([[...asked], await signIn(page).count()], [['status'], 0], 'requests, and buttons to the login');
  await page.clock.resume();
  await inspect(page, 'signed-out-gone');
  await page.getByRole('link', { name: '내 쿠폰 확인하기' }).waitFor();
  await page.finish();
});

await test('login rush: a signed-out page says that the event is paused', async () => {
  await create(server, { id: 'paused', stock: 1 }, PAGE);
  await server.api('campaigns/paused/pause', {});
  const page = await visit('paused', `${server.url}/`);
  await see(page, '이벤트는 잠시 멈춰 있어요.');
  await page.finish();
});

await test('login rush: renewals spread over the countdown, as far as a new token lasts', async () => {
  await create(server, { id: 'spread', stock: 1 });
  const page = await visit('spread');
  // Returns how many minutes before the opening each of five pages leaves.
  const leads = (lifetime, countdown) =>
    page.evaluate(
      async ([life, wait]) => {
        const { viewOf } = await import('../dibs-view.js');
        const campaign = { state: 'scheduled', opens_at: new Date(wait).toISOString() };
        return [0, 0.25, 0.5, 0.75, 1].map((share) => {
          const login = { issuedAt: -life, endsAt: 0, share };
          const person = { state: 'scheduled', wins: [], wish: { choice: {} }, countsSince: 0, login };
          let now = 0;
          while (now < wait && !viewOf({ campaign }, person, now).next.mayRenew) now += 1_000;
          return Math.round((wait - now) / 60_000);
        });
      },
      [lifetime * 60_000, countdown * 60_000],
    );
  equal(await leads(60, 120), [45, 34, 23, 12, 1], 'tokens of an hour');
  equal(await leads(60, 10), [10, 8, 5, 3, 1], 'a countdown of 10 minutes');
  equal(await leads(4, 120), [3, 2, 2, 1, 1], 'tokens of 4 minutes');
  await page.finish();
});

await test('login rush: a crowd of 100 times the rate sees no error page', async () => {
  await create(server, { id: 'crowd', stock: 9 }, PAGE);
  const pages = [await visit('crowd?lang=en'), await visit('crowd')];
  const address = await signIn(pages[0]).getAttribute('href');
  const errors = [];
  const crowd = Array.from({ length: 100 * RATE }, async () => {
    const response = await fetch(address, { redirect: 'manual' });
    await response.arrayBuffer();
    return `${response.status} ${response.headers.get('location')?.replace(/token=.*/, 'token')}`;
  });
  const getIn = async (page) => {
    page.on(
      'response',
      (reply) => reply.request().isNavigationRequest() && reply.status() >= 400 && errors.push(reply.url()),
    );
    await signIn(page).click();
    await pass(page, 'open');
    await page.finish();
  };
  const [ends] = await Promise.all([Promise.all(crowd), ...pages.map(getIn)]);
  const back = `303 ${nginx.url}e/crowd?lang=en`;
  equal([[...new Set(ends)].sort(), errors], [[`${back}#sign-in-busy`, `${back}#token`], []]);
});

await test('login rush: a failing login returns the customer, and the page retries until all is gone', async () => {
  await create(server, { id: 'down', stock: 1 }, PAGE);
  shop.isDown = true;
  const [patient, late] = [await visit('down?lang=en'), await visit('down#sign-in-busy', `${server.url}/`)];
  await signIn(patient).click();
  await see(patient, 'Sign-in is busy');
  equal([patient.url(), await signIn(patient).count()], [`${nginx.url}e/down?lang=en`, 0]);
  await inspect(patient, 'login-busy-en');
  await see(late, '로그인하는 분이 많아요');
  await claim(server, 'down', 'lee');
  await look(late);
  await see(late, '쿠폰이 모두 나갔어요');
  await late.clock.fastForward(31_000);
  await look(late);
  equal(late.url(), `${server.url}/e/down`, 'the address of a page that no longer retries');
  await late.finish();
  await server.api('campaigns/down/restock', { units: 1 });
  shop.isDown = false;
  await pass(patient, 'open');
  await patient.finish();
});

await test('login rush: a renewal that fails keeps the countdown, and is retried', async () => {
  await create(server, { id: 'renewal', stock: 1, opens_at: inMs(170_000) }, PAGE);
  shop.isDown = true;
  const page = await visit(`renewal#token=${jwt('kim', 60)}`, nginx.url, 0);
  await see(page, '곧 다시 시도할게요');
  await state(page, 'scheduled');
  shop.isDown = false;
  await page.clock.fastForward(31_000);
  await page.locator('.dock .waiting').waitFor();
  equal(await page.locator('.warning').count(), 0);
  await page.finish();
});

shop.close();
await Promise.all([nginx.stop(), server.stop()]);
