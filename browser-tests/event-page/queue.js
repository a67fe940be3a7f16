// A win that waits for its turn.
import {
  expire,
  jwt,
  look,
  mockLogin,
  pass,
  PHONE,
  phoneWithClock,
  REFUSALS,
  serveWithLogin,
  state,
} from './customer-kit.js';
import { browser, equal, inspect, open, serve, test } from './kit.js';
import { claim, create, KEY, press, see, until } from './staff-kit.js';

const shop = await mockLogin();
const PAGE = { benefit: '라떼 1잔', sign_in_page: `http://127.0.0.1:${shop.port}/sign-in` };
const server = await serveWithLogin(['--test-clock']);
const setPace = (id, pace, to = server) => to.api(`campaigns/${id}/change`, { pace_per_minute: pace });

async function admitAll(id, to = server) {
  await setPace(id, null, to);
  await until(async () => !(await to.api(`campaigns/${id}`)).queued);
}

// Returns Kim's page, with a win behind `ahead` others in a queue that stands still.
async function queued(definition, { ahead = 0, token = jwt('kim', 864_000), lang = 'ko' } = {}) {
  await create(server, { stock: ahead + 1, pace_per_minute: 0, ...definition }, PAGE);
  await Promise.all(Array.from({ length: ahead }, (_, n) => claim(server, definition.id, `u${n}`)));
  const address = `${server.url}/e/${definition.id}?lang=${lang}#token=${token}`;
  const page = await open(address, { context: await phoneWithClock(), ignore: REFUSALS });
  await press(page, lang === 'ko' ? '쿠폰 받기' : 'Get coupon');
  await state(page, 'queued');
  page.lookups = 0;
  page.on('request', (request) => (page.lookups += Number(/\/me\b/.test(request.url()))));
  return page;
}

await test('queue: a token that expires in the queue is renewed at the turn, although all is gone', async () => {
  const token = jwt('kim', 300);
  const page = await queued({ id: 'expiring' }, { token });
  await expire(page, token);
  await page.clock.fastForward(600_000);
  equal([await look(page), page.lookups, shop.trips], ['queued', 0, []], 'before the turn');
  await admitAll('expiring');
  await pass(page, 'won');
  equal(shop.trips.length, 1);
  await page.finish();
});

await test('queue: the displayed wait is right within 10 % or 15 s, and the page asks only at its turn', async () => {
  const page = await queued({ id: 'wait' }, { ahead: 40, lang: 'en' });
  await see(page, 'The line is paused');
  await inspect(page, 'queue-held-en');
  await setPace('wait', 6);
  const shown = [];
  let now;
  // All times are those of the test clock. It stops at each turn, because a pace saves nothing up.
  for (let turn = 1; turn <= 41; turn++) {
    await until(async () => (await server.api('campaigns/wait/status')).admitted >= turn);
    const { admitted, now: time } = await server.api('campaigns/wait/status');
    now = Date.parse(time);
    if (admitted === 41) break;
    if (turn % 6 === 1) {
      await look(page);
      const [, minutes = 0, seconds = 0] = /about(?: (\d+) min)?(?: (\d+) s)?/.exec(
        await page.locator('.big b').innerText(),
      );
      shown.push({ at: now, wait: minutes * 60 + Number(seconds) });
      equal(page.lookups, 0, 'lookups before the turn');
    }
    await server.api('clock/advance', { to: new Date(shown[0].at + turn * 10_000).toISOString() });
  }
  const isWrong = ({ at, wait }) => Math.abs(wait - (now - at) / 1_000) > Math.max(15, (now - at) / 10_000);
  equal([shown.length, shown.filter(isWrong)], [7, []], `waits for a turn at ${now}`);
  await pass(page, 'won');
  await page.finish();
});

await test('queue: a phone that sleeps through its turn keeps its coupon', async () => {
  const page = await queued({ id: 'sleep' }, { ahead: 5 });
  await setPace('sleep', 1);
  await page.reload();
  await page.getByText(/^약 \d분/).waitFor();
  await page.getByText(/^내 앞에 약 [1-5]명/).waitFor();
  await page.getByRole('progressbar').waitFor();
  await inspect(page, 'queued');
  const setHidden = (value) => {
    Object.defineProperty(document, 'hidden', { value, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  };
  await page.evaluate(setHidden, true);
  await page.clock.fastForward(60_000);
  await admitAll('sleep');
  await server.api('clock/advance', { seconds: 3_600 });
  await page.evaluate(setHidden, false);
  await see(page, (await server.api('campaigns/sleep/claims/kim')).code);
  await page.finish();
});

await test('queue: an earlier win gets its code while a later one still waits', async () => {
  const page = await queued({ id: 'two', stock: 9, per_user_limit: 2 });
  for (const user of ['lee', 'cho']) await claim(server, 'two', user);
  await press(page, '더 받기');
  await press(page, '쿠폰 받기');
  await state(page, 'queued');
  await see(page, '차례를 기다리는 쿠폰');
  await setPace('two', 1);
  await until(async () => (await server.api('campaigns/two/status')).admitted);
  equal(await look(page), 'queued');
  await page.getByRole('button', { name: '쿠폰 보기' }).waitFor();
  await inspect(page, 'queued-second');
  await page.finish();
});

await test('queue: a coupon that expires before its turn is no missed payment', async () => {
  const { now } = await server.api('clock/advance', { seconds: 0 });
  const page = await queued({ id: 'expired', valid_until: new Date(Date.parse(now) + 86_400_000).toISOString() });
  await server.api('clock/advance', { seconds: 2 * 86_400 });
  await look(page);
  await see(page, '사용 기한이 지났어요');
  await admitAll('expired');
  equal(await look(page), 'expired');
  await see(page, '사용 기한이 지났어요');
  await page.finish();
});

await test('without scripts, a queued win has its wait and a button that takes no second coupon', async () => {
  const plain = await serve(['--user-header', 'x-user'], KEY);
  await create(plain, { id: 'c', stock: 9, per_user_limit: 2, pace_per_minute: 0 });
  for (const user of ['a', 'b', 'c', 'd', 'e']) await claim(plain, 'c', user);
  const page = await browser.newPage({
    viewport: PHONE,
    javaScriptEnabled: false,
    extraHTTPHeaders: { 'x-user': 'kim' },
  });
  await page.goto(`${plain.url}/e/c`);
  await press(page, '쿠폰 받기');
  await see(page, '줄이 잠시 멈춰');
  await setPace('c', 1, plain);
  await press(page, '내 차례 확인하기');
  await page.getByText(/약 [1-6]분 뒤에/).waitFor();
  await admitAll('c', plain);
  await press(page, '내 차례 확인하기');
  await see(page, '쿠폰을 받았어요');
  equal((await plain.api('campaigns/c')).won, 6);
  await page.close();
  await plain.stop();
});

shop.close();
await server.stop();
