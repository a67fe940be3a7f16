// The event page as customers use it: with wrong clocks, lost answers, several tabs, small screens, and without scripts.
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { browser, equal, finish, inspect, open, serve, sizes, test } from './kit.js';
import { clientScript, jwt, look, PHONE, SECRET } from './customer-kit.js';
import { gateway } from './gateway.js';

const KEY = '0123456789abcdef';
const folder = mkdtempSync(join(tmpdir(), 'dibs-event-page-'));
const file = (name, content) => {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
};
file(
  'logo.svg',
  '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24" fill="#d9370f"><path d="M2 2h20v9H11v11H2z"/><circle cx="18" cy="18" r="4"/></svg>',
);
const shop = file(
  'shop.toml',
  `
name = { ko = "모퉁이상점", en = "Corner Shop" }
link = "https://shop.example"
logo = "logo.svg"
color = "#d9370f"
${['summer', 'held', 'phone']
  .map(
    (id) => `
[campaign.${id}]
title = { ko = "여름 10,000원 쿠폰", en = "Summer coupon, ₩10,000" }
benefit = { ko = "10,000원 할인", en = "₩10,000 off" }
conditions = [{ ko = "30,000원 이상 구매할 때", en = "For orders over ₩30,000" }, { ko = "8월 31일까지", en = "Until 31 August" }]
steps = [{ ko = "결제 화면에서 ‘쿠폰’을 눌러요.", en = "Tap “Coupons” at the checkout." }]
pay = "https://shop.example/pay"`,
  )
  .join('\n')}`,
);

const server = await serve(['--user-header', 'x-user', '--event-page', shop], KEY);
const front = await gateway(server);
const create = (campaign) => server.api('campaigns', campaign);
const at = (campaign, query = '') => `${front.url}/e/${campaign}${query}`;
const later = (seconds) => new Date(Date.now() + seconds * 1_000).toISOString();
const state = (page, wanted) => page.locator(`dibs-button[data-state=${wanted}]`).waitFor({ timeout: 60_000 });
const shown = (page) => page.locator('dibs-button').getAttribute('data-state');
const until = async (what, holds) => {
  for (const end = Date.now() + 60_000; !(await holds());) {
    if (Date.now() > end) throw new Error(`timeout: ${what}`);
    await new Promise((next) => setTimeout(next, 100));
  }
};
const code = (page) => page.locator('.code').innerText();
const press = (page, name = /쿠폰.*받기/) => page.getByRole('button', { name }).click();
// The browser notes each refusal and each lost answer.
const refusals = /Failed to load resource/;

async function customer(user, options = {}) {
  const context = await browser.newContext({
    viewport: sizes.phone,
    // As on a real phone. With bars of one pixel, zbar misreads about one barcode in fifty.
    deviceScaleFactor: 2,
    locale: 'ko',
    timezoneId: 'Asia/Seoul',
    reducedMotion: 'reduce',
    ...options,
  });
  if (user) await context.addCookies([{ name: 'user', value: user, url: front.url }]);
  return context;
}
const visit = async (user, campaign, options) =>
  open(at(campaign), { context: await customer(user), ignore: refusals, ...options });
// The page of a customer who comes back to its tab looks at the server.
const comeBack = (page) => page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));

await test('the countdown and the opening follow the server, whatever the clock of the device says', async () => {
  const before = (page) =>
    page.addInitScript(() => {
      const { now } = Date;
      Date.now = () => now() + 600_000;
    });
  await create({ id: 'hour', stock: 1, opens_at: later(3_600) });
  const waiting = await visit('clock', 'hour', { before });
  await state(waiting, 'scheduled');
  await waiting.waitForFunction(() =>
    /^(59|58):/.test(document.querySelector('dibs-button').shadowRoot.getElementById('time').textContent),
  );
  await inspect(waiting, 'scheduled');
  await waiting.finish();
  await create({ id: 'soon', stock: 1, opens_at: later(8) });
  const page = await visit('clock', 'soon', { before }),
    presses = front.claims.length;
  await state(page, 'open');
  await press(page);
  await state(page, 'won');
  equal(front.claims.length, presses + 1, 'the first press was not too early');
  await page.finish();
});

await test('a new win has a moment, unless the customer prefers reduced motion or comes back to it', async () => {
  await create({ id: 'moment', stock: 2 });
  const animation = (page) => page.locator('#view').evaluate((view) => getComputedStyle(view).animationName);
  for (const [reducedMotion, expected] of Object.entries({ 'no-preference': 'appear', reduce: 'none' })) {
    const page = await open(at('moment'), {
      context: await customer(reducedMotion, { reducedMotion }),
      ignore: refusals,
    });
    await state(page, 'open');
    await press(page);
    await state(page, 'won');
    equal(await animation(page), expected, reducedMotion);

    await page.reload();
    await state(page, 'won');
    equal(await animation(page), 'none', 'after a reload');
    await page.finish();
  }
});

await test('a coupon without a code says that its code follows, and shows it once staff add one', async () => {
  await server.api('campaigns/gift/codes', 'GIFT-1001');
  await create({ id: 'gift', stock: 2, imported_codes: true, accept: ['codes_missing'] });
  await server.api('campaigns/gift/grants', { user: 'sponsor', grant_reason: 'sponsor' });
  const page = await visit('last', 'gift');
  await state(page, 'open');
  await press(page);
  await page.getByText('쿠폰 번호를 준비하고 있어요').first().waitFor();
  equal(await page.getByText(/번호 복사|보여 주세요/).count(), 0);
  await inspect(page, 'won-without-code');

  await server.api('campaigns/gift/codes', 'GIFT-1002');
  await page.reload();
  await page.getByText('GIFT-1002').first().waitFor();
  await page.finish();
});

await test('while all coupons are reserved, the page says that unpaid ones may return', async () => {
  await create({ id: 'reserved', stock: 1, hold_seconds: 600 });
  const payer = await visit('payer', 'reserved');
  await state(payer, 'open');
  await press(payer);
  await state(payer, 'held');
  await payer.finish();

  const page = await visit('late', 'reserved');
  await page.getByText('결제되지 않은 쿠폰은 다시 나올 수 있어요').first().waitFor();
  await server.api('campaigns/reserved/claims/payer/confirm', { order: 'A-1' });
  await page.reload();
  await page.getByText('선착순으로 마감됐어요').first().waitFor();
  await page.finish();
});

await test('days that share a total name both numbers', async () => {
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2099-08-03', days: 7 };
  await create({ id: 'shared', stock: 300, rounds, limits: [{ per: ['round'], max: 100 }] });
  const page = await visit('early', 'shared');
  await page.getByText('하루 100장, 모두 300장').waitFor();
  await page.finish();
});

await test('a winner whose answers are lost gets the coupon, and only one', async () => {
  await create({ id: 'summer', title: 'Summer', stock: 5, per_user_limit: 3 });
  const page = await visit('lost', 'summer');
  await state(page, 'open');
  await inspect(page, 'open');
  await page.evaluate(() => {
    globalThis.seen = [];
    document.addEventListener('dibs', ({ detail }) => globalThis.seen.push(detail.state));
  });
  front.claims.length = 0;
  front.faults.push('lost', 502, 503, 429);
  await press(page);
  await state(page, 'retrying');
  await inspect(page, 'retrying');
  await state(page, 'won');
  await inspect(page, 'won');
  equal(front.claims.length, 5);
  equal(new Set(front.claims).size, 1, 'keys of one press');
  equal((await server.api('campaigns/summer')).won, 1, 'coupons');
  equal(
    (await page.evaluate(() => globalThis.seen)).filter((seen) => !['asking', 'retrying', 'won'].includes(seen)),
    [],
    'no refusal is shown',
  );
  await page.finish();
});

await test('a coupon says from when it works and that redemptions are stopped, and a recall takes its code', async () => {
  const validity = { valid_from: '2099-08-06T01:00:00Z', valid_days: 1, valid_zone: 'Asia/Seoul' };
  const see = (page, text) => page.getByText(text).first().waitFor();
  await create({ id: 'same-day', stock: 1, opens_at: '2099-08-06T00:00:00Z', ...validity });
  const early = await visit('early', 'same-day');
  await see(early, '오전 10시부터, 받은 당일');
  await early.finish();

  await create({ id: 'recalled', stock: 5, valid_from: validity.valid_from });
  const page = await visit('recalled', 'recalled');
  await press(page);
  await see(page, '오전 10시부터 쓸 수 있어요.');
  await inspect(page, 'not-yet-valid');
  const own = await code(page);
  await server.api('campaigns/recalled/redemptions/stop', {});
  await comeBack(page);
  await page.getByRole('heading', { name: '지금은 쿠폰을 쓸 수 없어요' }).waitFor();
  await inspect(page, 'stopped');
  await server.api('campaigns/recalled/recall', { recall_reason: '가격 <오류>' });
  // As before the recall has reached the coupon.
  await page.route('**/claims/me', async (route) =>
    route.fulfill({ json: { ...(await (await route.fetch()).json()), state: 'won' } }),
  );
  await look(page);
  await state(page, 'cancelled');
  await see(page, '사유: 가격 <오류>');
  equal([await page.getByText(own).count(), await page.locator('.qr').count()], [0, 0], 'codes on the page');
  await inspect(page, 'recalled');
  await page.finish();
});

await test('a customer whose store is paused or has ended can choose another one', async () => {
  await create({ id: 'parts', stock: 9, choices: { store: ['성수점', '연남점', '망원점'] } });
  const page = await visit('parts', 'parts');
  const pressFor = async (store, brake) => {
    await page.getByRole('radio', { name: store }).check();
    await state(page, 'open');
    // The brake comes while the press is on its way, so the page cannot know of it.
    const overtake = async (route) => {
      await server.api(`campaigns/parts/parts/${brake}`, { per: { store } });
      await route.fallback();
    };
    if (brake) await page.route('**/claims', overtake, { times: 1 });
    await press(page, `${store} 쿠폰 받기`);
  };
  await pressFor('성수점', 'pause');
  await page.getByRole('heading', { name: '고른 쿠폰은 잠시 멈췄어요' }).waitFor();
  await page.getByRole('radio', { name: '성수점 잠시 멈춤', disabled: true }).waitFor();
  await inspect(page, 'choice-paused');
  await pressFor('연남점', 'close');
  await page.getByRole('heading', { name: '고른 쿠폰은 신청이 끝났어요' }).waitFor();
  await inspect(page, 'choice-gone');
  await pressFor('망원점');
  await state(page, 'won');
  await page.finish();
});

await test('a reload finds the result of a press without an answer', async () => {
  const page = await visit('tunnel', 'summer');
  front.claims.length = 0;
  // After a lost answer, a browser may try again by itself.
  front.faults.push('lost', 503, 503, 503);
  await press(page);
  await state(page, 'retrying');
  await page.reload();
  await state(page, 'won');
  equal(new Set(front.claims).size, 1, 'keys of one press');
  equal((await server.api('campaigns/summer')).won, 2, 'coupons');
  await page.finish();
});

await test('a reload, a second tab and another device show the same coupon, also after the event', async () => {
  await create({ id: 'tabs', stock: 1 });
  const page = await visit('tabs', 'tabs');
  await press(page);
  await state(page, 'won');
  const first = await code(page);
  await page.reload();
  await state(page, 'won');
  equal(await code(page), first, 'after a reload');
  const second = await open(at('tabs'), { context: page.context(), ignore: refusals });
  await state(second, 'won');
  equal(await code(second), first, 'in a second tab');
  const device = await visit('tabs', 'tabs');
  await state(device, 'won');
  equal(await code(device), first, 'on another device');
  await device.finish();
  await page.finish();
});

await test('an open page learns by itself that the campaign is paused, open again, sold out and closed', async () => {
  await create({ id: 'changes', stock: 1 });
  const page = await visit('late', 'changes');
  await state(page, 'open');
  for (const [change, expected] of [
    ['pause', 'paused'],
    ['resume', 'open'],
  ]) {
    await server.api(`campaigns/changes/${change}`, {});
    await look(page);
    await state(page, expected);
  }
  await server.api('campaigns/changes/claims', { user: 'faster' });
  await press(page);
  await state(page, 'sold_out');
  await inspect(page, 'sold-out');
  const other = await visit('later', 'changes');
  await state(other, 'sold_out');
  await server.api('campaigns/changes/close', {});
  await comeBack(other);
  await state(other, 'closed');
  await other.finish();
  await page.finish();
});

await test('who came too late sees the own number', async () => {
  await create({ id: 'late', stock: 1 });
  const context = await customer('second');
  // The page asks for the number at a random moment. This is the earliest one.
  await context.addInitScript(() => {
    Math.random = () => 0;
  });
  const page = await open(at('late'), { context, ignore: refusals });
  await state(page, 'open');
  await server.api('campaigns/late/claims', { user: 'first' });
  await press(page);
  await page.getByText('2번째로 도착했어요').waitFor();
  await inspect(page, 'late');
  await page.reload();
  await page.getByText('2번째로 도착했어요').waitFor();
  await page.finish();
});

await test('after an expired reservation, a new press gets a new one', async () => {
  await create({ id: 'held', stock: 5, hold_seconds: 6 });
  const page = await visit('payer', 'held');
  front.claims.length = 0;
  await press(page);
  await state(page, 'held');
  equal(await page.getByRole('link', { name: '결제하러 가기' }).getAttribute('href'), 'https://shop.example/pay');
  await state(page, 'expired');
  await inspect(page, 'lapsed');
  await server.api('campaigns/held/pause', {});
  await comeBack(page);
  await page.getByText('이벤트는 잠시 멈춰 있어요.').first().waitFor();
  await server.api('campaigns/held/resume', {});
  await press(page, '다시 받기');
  await state(page, 'held');
  equal(new Set(front.claims).size, 2, 'keys of two presses');
  await server.api('campaigns/held/claims/payer/confirm', { rank: 2, order: 'A-2' });
  await look(page);
  await state(page, 'won');
  await page.finish();
});

await test('a customer on the waitlist sees the place, and then the coupon', async () => {
  await create({ id: 'line', stock: 1, waitlist: 5 });
  await server.api('campaigns/line/claims', { user: 'faster' });
  const page = await visit('patient', 'line');
  await press(page, '대기 신청하기');
  await state(page, 'waitlisted');
  await inspect(page, 'waitlisted');
  await page.getByText('대기 취소').click();
  await press(page, '네, 그만둘게요');
  await press(page, '대기 신청하기');
  await state(page, 'waitlisted');
  await server.api('campaigns/line/claims/faster/cancel', {});
  await comeBack(page);
  await state(page, 'won');
  await page.finish();
});

// Returns a page that has loaded before the first round. Its user has the name of the campaign.
async function beginRounds(campaign) {
  await create({ ...campaign, opens_at: later(3_600) });
  const page = await visit(campaign.id, campaign.id);
  await state(page, 'scheduled');
  await server.api(`campaigns/${campaign.id}/change`, { opens_at: later(0) });
  // A return looks up the user, which must not find what the test does next.
  await Promise.all([page.waitForResponse(/claims\/me$/), comeBack(page)]);
  return page;
}
// Rounds are short, so the page itself presses as soon as it can. Returns the answer, and the first state after it.
const pressWhenOpen = (page) =>
  page.evaluate(
    () =>
      new Promise((resolve) => {
        const element = document.querySelector('dibs-button'),
          view = element.shadowRoot.getElementById('view');
        let hasPressed = false;
        const check = () => {
          const { state, client } = element;
          if (!hasPressed && state === 'open') {
            hasPressed = true;
            view.querySelector('#claim').click();
          } else if (hasPressed && !['asking', 'retrying'].includes(state)) {
            // On a slow machine, the round can end during the press.
            hasPressed = client.answer.verdict !== 'not_open';
            if (!hasPressed) return;
            element.removeEventListener('dibs', check);
            resolve({ state, answer: client.answer });
          }
        };
        element.addEventListener('dibs', check);
        check();
      }),
  );
const call = (page, method, ...values) =>
  page.evaluate(([name, all]) => document.querySelector('dibs-button').client[name](...all), [method, values]);
const choose = (page, wish) =>
  page.locator('dibs-button').evaluate((element, values) => {
    Object.assign(element, values);
  }, wish);

await test('an open page follows the rounds, and a winner can press again in the next one', async () => {
  const limits = [{ per: ['user', 'round'], max: 1 }];
  const rounds = { every_seconds: 3, open_seconds: 2 };
  const page = await beginRounds({ id: 'daily', stock: 9, rounds, limits, service_cancels: false });
  const { answer: first } = await pressWhenOpen(page);
  await state(page, 'open');
  await page.getByText(first.code).waitFor();
  await page.reload();
  await state(page, 'open');
  const { answer: second } = await pressWhenOpen(page);
  equal([first.verdict, second.verdict, second.round > first.round], ['won', 'won', true]);
  equal((await call(page, 'wins')).map(({ rank }) => rank).sort(), [1, 2]);
  equal((await call(page, 'cancel', first.rank)).state, 'cancelled');
  equal((await server.api('campaigns/daily/claims/daily')).state, 'won', 'the second coupon');
  await page.finish();
});

await test('a refusal ends with its round, and the page ends with the campaign', async () => {
  const page = await beginRounds({ id: 'once', stock: 9, rounds: { every_seconds: 2 } });
  const { code: won } = await server.api('campaigns/once/claims', { user: 'once' });
  // In the round of the win, the press gets it. In a later one, the refusal names it.
  const { answer } = await pressWhenOpen(page);
  equal((answer.win ?? answer).code, won);
  // The coupon from elsewhere fills the limit in all rounds, so the page shows it instead of a button.
  await state(page, 'won');
  equal(await code(page), won);
  await server.api(`coupons/${won}/cancel`, {});
  await until(
    'the end is accepted',
    async () => (await server.api('campaigns/once/change', { closes_at: later(1) })).id,
  );
  await comeBack(page);
  await until('the end', () =>
    page.locator('dibs-button').evaluate(({ client }) => client.campaign.state === 'closed'),
  );
  await page.finish();
});

await test('a round that is sold out names the next one', async () => {
  await create({ id: 'hourly', stock: 9, rounds: { every_seconds: 3_600 }, limits: [{ per: ['round'], max: 1 }] });
  const page = await visit('slow', 'hourly');
  await state(page, 'open');
  await server.api('campaigns/hourly/claims', { user: 'faster' });
  await press(page);
  await page.getByRole('heading', { name: '이번 회차 쿠폰이 모두 나갔어요' }).waitFor();
  await page.getByText('다음 오픈').waitFor();
  await page.getByRole('link', { name: '일정 추가' }).waitFor();
  await inspect(page, 'round-sold-out');
  await page.finish();
});

await test('a choice that is sold out leaves the others open', async () => {
  const limits = [{ per: ['store'], max: 2 }];
  await create({ id: 'stores', stock: 9, choices: { store: ['a', 'b', 'c'] }, limits, max_quantity: 2 });
  await server.api('campaigns/stores/claims', { user: 'faster', choice: { store: 'a' }, quantity: 2 });
  const page = await visit('chooser', 'stores');
  equal((await call(page, 'choices')).sold_out, { store: ['a'] });
  equal((await call(page, 'claim')).field, 'choice');
  await state(page, 'choice_needed');
  front.claims.length = 0;
  for (const [wish, expected] of [
    [{ choice: { store: 'a' } }, 'partly_sold_out'],
    [{ choice: 'store=b', quantity: 3 }, 'invalid'],
    [{ quantity: 2 }, 'won'],
    [{ choice: { store: 'c' } }, 'limit_reached'],
  ]) {
    await choose(page, wish);
    if (expected === 'partly_sold_out') {
      await page.getByRole('button', { name: '매장 선택하기' }).waitFor();
      await call(page, 'claim');
    } else if (expected === 'limit_reached') await call(page, 'claim');
    else await press(page);
    await state(page, expected);
    equal(await page.locator('dibs-button').evaluate(({ client }) => client.campaign.state), 'open');
  }
  equal(new Set(front.claims).size, 4, 'keys of four presses');
  const { choice, quantity, code: won } = await server.api('campaigns/stores/claims/chooser');
  equal([choice, quantity], [{ store: 'b' }, 2]);
  await page.getByText(won).waitFor();
  await page.finish();
});

await test('a reload finds the result of a lost press, and confirm names its rank', async () => {
  const reserved = { hold_seconds: 600, service_confirms: false };
  await create({ id: 'items', stock: 9, choices: { item: ['mug', 'bag'] }, per_user_limit: 9, ...reserved });
  const page = await visit('keeper', 'items');
  await choose(page, { choice: { item: 'mug' } });
  front.claims.length = 0;
  front.faults.push(...Array(99).fill(503));
  await press(page);
  await state(page, 'retrying');
  await page.reload();
  await state(page, 'held');
  front.faults.length = 0;
  const first = await page.locator('dibs-button').evaluate(({ client }) => client.win);
  equal([first.choice, new Set(front.claims).size], [{ item: 'mug' }, 1]);
  equal((await call(page, 'claim', { choice: { item: 'bag' } })).rank, 2);
  equal((await call(page, 'confirm')).status, 422, 'without a rank');
  equal((await call(page, 'confirm', 1)).choice, { item: 'mug' });
  equal(await shown(page), 'held', 'the second reservation');
  await inspect(page, 'held');
  await call(page, 'confirm', 2);
  await state(page, 'won');
  await page.finish();
});

await test('after draw_pending, the customer can press again', async () => {
  await create({ id: 'overdue', stock: 9, rounds: { every_seconds: 3_600 } });
  const page = await visit('next', 'overdue');
  // A real draw is overdue only after a round that is too long for a test.
  const json = { type: 'urn:dibs:problem:draw_pending', status: 409, verdict: 'draw_pending' };
  await page.route('**/claims', (route) => route.fulfill({ status: 409, json }), { times: 1 });
  await press(page);
  await state(page, 'draw_pending');
  await press(page, '다시 받기');
  await state(page, 'won');
  await page.finish();
});

// What a real decoder reads in a screenshot.
async function scan(page) {
  await page.getByRole('img', { name: '쿠폰 바코드' }).scrollIntoViewIfNeeded();
  const shot = file('screenshot.png', await page.screenshot());
  return execFileSync('zbarimg', ['--quiet', '--nodbus', shot], { encoding: 'utf8' }).trim().split('\n').sort();
}

async function pictureOf(color) {
  const page = await browser.newPage({ viewport: { width: 600, height: 600 } });
  await page.setContent(`<body style="background: radial-gradient(#fff, ${color})">`);
  const picture = await page.screenshot();
  await page.close();
  return (await server.api('pictures', picture)).id;
}

await test('a customer reads the offer, chooses, and shows a coupon that decoders read, until it is used', async () => {
  const stores = ['성수점', '연남점', '망원점', '판교점'];
  const limits = [
    { per: ['round', 'store'], max: 2 },
    { per: ['user', 'round'], max: 1 },
  ];
  const rules = {
    stock: 56,
    rounds: { every_seconds: 86_400, count: 7 },
    choices: { store: stores },
    limits,
    valid_days: 7,
  };
  const offer = {
    benefit: '딸기 라떼 1잔 무료',
    conditions: ['매장 주문 시'],
    color: '#d6284b',
    picture: await pictureOf('pink'),
  };
  for (const size of ['phone', 'desk']) {
    const id = `latte-${size}`;
    await create({ id, title: '봄맞이 딸기 위크', opens_at: later(95_500), ...rules });
    await server.api(`campaigns/${id}/page`, offer, 'PUT');
    const page = await open(at(id), { context: await customer('bom', { viewport: sizes[size] }), ignore: refusals });
    await page.getByRole('heading', { name: '딸기 라떼 1잔 무료' }).waitFor();
    for (const text of ['매장 주문 시', '매장마다 하루 2장', '받은 뒤 7일간', /^1일 2시간$/])
      await page.getByText(text).last().waitFor();
    await inspect(page, `offer-${size}`);
    await server.api(`campaigns/${id}/change`, { opens_at: later(0) });
    for (const user of ['a', 'b']) await server.api(`campaigns/${id}/claims`, { user, choice: { store: '망원점' } });
    await page.reload();
    equal(await page.getByRole('radio', { name: '망원점 소진' }).isDisabled(), true);
    await page.getByRole('radio', { name: '성수점 2장 남음' }).check();
    await page
      .getByText(/^다음 오픈: 내일 /)
      .first()
      .waitFor();
    await inspect(page, `choose-${size}`);
    await press(page, '성수점 쿠폰 받기');
    await state(page, 'won');
    const won = await code(page);
    equal(await scan(page), [`CODE-128:${won}`, `QR-Code:${won}`]);
    await inspect(page, `coupon-${size}`);
    await server.api(`coupons/${won}/redeem`, { by: '성수점' });
    await comeBack(page);
    await page.getByRole('heading', { name: '사용한 쿠폰이에요' }).waitFor();
    equal(await page.getByRole('img').count(), 0, 'symbols of a used coupon');
    await page.getByRole('link', { name: '모퉁이상점 둘러보기' }).waitFor();
    await inspect(page, `used-${size}`);
    await page.finish();
  }
});

await test('the page scrolls from the whole picture to the terms, and a forced dark mode spares the symbols', async () => {
  await create({ id: 'long', stock: 9, choices: { store: ['성수점', '연남점', '망원점', '판교점'] } });
  const conditions = Array(7).fill('다른 쿠폰이나 제휴 할인과 중복 사용할 수 없습니다.');
  await server.api('campaigns/long/page', { conditions, picture: await pictureOf('pink') }, 'PUT');
  const page = await open(at('long'), { context: await customer('long', { viewport: PHONE }), ignore: refusals });
  const boxes = (...parts) => Promise.all(parts.map((part) => page.locator(part).boundingBox()));
  const follow = (all) => all.every(({ y }, i) => y >= (i && all[i - 1].y + all[i - 1].height));
  await page.getByRole('button', { name: '매장 선택하기' }).waitFor();
  await page.locator('.picture').evaluate((picture) => picture.decode());
  const offer = await boxes('.picture', 'h1', 'fieldset', 'text=유의사항', 'ul');
  equal([offer[0].height, follow(offer)], [PHONE.width, true]);
  await page.locator('.dock h2', { hasText: '지금 열렸어요' }).waitFor();
  await press(page, '매장 선택하기');
  equal(follow(await boxes('fieldset', '.dock')), true, 'the choices are on the screen');
  await page.keyboard.press('Space');
  await press(page, '성수점 쿠폰 받기');
  await page.locator('.qr').waitFor();
  equal(follow(await boxes('h2', '.ticket', 'ul')), true, 'the coupon begins at the top');
  const devtools = await page.context().newCDPSession(page);
  await devtools.send('Emulation.setAutoDarkModeOverride', { enabled: true });
  const won = await code(page);
  equal(await scan(page), [`CODE-128:${won}`, `QR-Code:${won}`]);
  await page.finish();
});

await test('an open page shows the benefit that staff have corrected', async () => {
  await create({ id: 'typo', stock: 9 });
  await server.api('campaigns/typo/page', { benefit: '라떼 2잔' }, 'PUT');
  const page = await visit('reader', 'typo');
  await page.getByRole('heading', { name: '라떼 2잔' }).waitFor();
  await server.api('campaigns/typo/page', { benefit: '<라떼> 1잔' }, 'PUT');
  await comeBack(page);
  await page.getByRole('heading', { name: '<라떼> 1잔' }).waitFor();
  await page.finish();
});

await test('a daily event names its days and hours, and the time until which claims win', async () => {
  const opening = (day) => `2099-03-${day}T10:00:00+09:00`;
  const page = await visit('reader', 'none');
  for (const [id, rounds, ...expected] of [
    ['week', { at: [10, 11, 12].map(opening) }, '부터', '매일 오전 10시'],
    [
      'weekdays',
      {
        daily: ['10:00'],
        zone: 'Asia/Seoul',
        midnight_zone: 'Asia/Seoul',
        from: '2099-03-10',
        days: 6,
        weekdays: ['fri', 'thu', 'tue'],
      },
      ' ~ 2099년 3월 13일(금)',
      '매주 화·목·금 오전 10시',
    ],
    [
      'twice',
      { daily: ['10:00', '14:00'], zone: 'Asia/Seoul', from: '2099-03-10', days: 2 },
      ' ~ 2099년 3월 11일(수)',
      '매일 오전 10시·오후 2시',
    ],
    ['endless', { every_seconds: 86_400 }, '부터', '매일 오전 10시'],
    ['gap', { at: [10, 11, 13].map(opening) }, ' 오전 10시부터', '모두 9장'],
  ]) {
    await create({ id, stock: 9, opens_at: opening(10), rounds });
    await page.goto(at(id));
    await state(page, 'scheduled');
    equal((await page.locator('dd').allInnerTexts()).slice(0, 2), [`2099년 3월 10일(화)${expected[0]}`, expected[1]]);
  }
  await page.finish();
});

await test('a long number of a partner has a barcode, and a coupon ends while its page is open', async () => {
  const number = '0044001200019876543';
  await server.api('campaigns/partner/codes', number);
  await create({ id: 'partner', stock: 1, imported_codes: true, valid_days: 1 });
  const context = await customer('partner');
  await context.clock.install();
  const page = await open(at('partner'), { context, ignore: refusals });
  await press(page);
  equal(await scan(page), [`CODE-128:${number}`, `QR-Code:${number}`]);
  // The server's clock has not moved, and its answer would set the page's clock back.
  await page.route('**/claims/me', (route) => route.abort());
  await context.clock.fastForward('25:00:00');
  await page.getByRole('heading', { name: '사용 기한이 지났어요' }).waitFor();
  await inspect(page, 'ended');
  await page.finish();
});

await test('a customer finds one of many stores, asks for two, and keeps both coupons in reach', async () => {
  const choices = { store: Array.from({ length: 300 }, (_, n) => `<${n}>호점`), item: ['머그', '가방'] };
  await create({ id: 'many', stock: 99, choices, max_quantity: 2, per_user_limit: 3 });
  const page = await visit('many', 'many');
  await page.getByRole('searchbox', { name: '매장 검색' }).fill('<123');
  equal(await page.getByRole('radio', { name: '호점' }).count(), 1);
  await page.getByRole('radio', { name: '<123>호점' }).check();
  await page.getByRole('button', { name: '상품 선택하기' }).waitFor();
  await page.getByRole('radio', { name: '머그' }).check();
  await press(page, '한 장 더하기');
  await inspect(page, 'many');
  await press(page, '쿠폰 2장 받기');
  await state(page, 'won');
  const first = await code(page);
  await press(page, '더 받기');
  await press(page);
  await state(page, 'won');
  await press(page, '쿠폰 보기');
  await page.getByRole('button', { name: '돌아가기' }).waitFor();
  equal([await code(page), (await server.api('campaigns/many')).won], [first, 3]);
  await page.finish();
});

await test('a cancelled coupon leaves the others in reach, until the limit of redemptions is reached', async () => {
  await create({ id: 'three', stock: 9, per_user_limit: 3, max_redemptions: 1 });
  const claim = async (user) => {
    const headers = { 'x-user': user, 'idempotency-key': randomUUID() };
    return (await fetch(`${server.url}/v1/campaigns/three/claims`, { method: 'POST', headers })).json();
  };
  const wins = [await claim('three'), await claim('three'), await claim('three'), await claim('other')];
  for (const { code } of wins.slice(1, 3)) await server.api(`coupons/${code}/cancel`, {});
  const page = await visit('three', 'three');
  await page.getByRole('button', { name: '쿠폰 보기' }).waitFor();
  equal(await page.getByRole('button', { name: '더 받기' }).count(), 0);
  await press(page, '쿠폰 보기');
  await page.locator('.qr').waitFor();
  equal((await page.locator('.scene').innerText()).match(/^,$/m), null);
  await server.api(`coupons/${wins[3].code}/redeem`, { by: 'till' });
  await until('the limit', async () => (await look(page), (await page.locator('.qr').count()) === 0));
  await page.getByRole('heading', { name: '준비한 수량이 모두 사용됐어요' }).waitFor();
  await page.finish();
  const late = await visit('late', 'three');
  await late.getByRole('heading', { name: '준비한 수량이 모두 사용됐어요' }).waitFor();
  await late.finish();
});

await test('the page states the numbers of the round, the time to pay and the limit of redemptions', async () => {
  await create({
    id: 'stated',
    stock: 640,
    rounds: { every_seconds: 86_220, count: 8 },
    choices: { item: ['머그', '가방'], store: ['성수점', '강남점'] },
    limits: [
      { per: ['round', 'store', 'item'], max: 20 },
      { per: ['user', 'round'], max: 1 },
    ],
    hold_seconds: 600,
    max_redemptions: 50,
  });
  const page = await visit('stated', 'stated');
  await page.getByRole('radio', { name: '머그' }).waitFor();
  equal(await page.locator('legend').allInnerTexts(), ['매장 선택', '상품 선택']);
  equal(await page.getByText('640장 남음').count(), 0);
  const facts = await page.locator('.facts dd').allInnerTexts();
  equal(facts.slice(-3), ['1인 회차당 1장', '받은 뒤 10분 안에', '먼저 쓰는 50장까지']);
  await page.finish();
});

await test('staff who are signed in to the console press like everybody else', async () => {
  const { key } = await server.api('api-keys', { name: 'marketer', role: 'operator' });
  const context = await customer('marketer');
  await context.request.post(`${front.url}/v1/session`, { data: { key } });
  const page = await open(at('summer'), { context, ignore: refusals });
  await press(page);
  await state(page, 'won');
  await page.finish();
});

await test('without scripts, a form gets the coupon', async () => {
  await create({ id: 'plain', stock: 1 });
  await create({ id: 'plain-draw', stock: 1, opens_at: later(0), draw_seconds: 600 });
  await server.api('campaigns/plain-draw/page', { conditions: ['<매장>'] }, 'PUT');
  const source = await (await fetch(at('plain-draw'))).text();
  equal(/추첨 이벤트예요.*유의사항.*&lt;매장&gt;.*응모하기/.test(source), true, source);
  for (const [user, expected] of [
    ['plain', '쿠폰을 받았어요'],
    ['plain', '쿠폰을 받았어요'],
    ['slow', '아쉽지만 쿠폰이 모두 나갔어요'],
    [undefined, '로그인이 필요해요'],
  ]) {
    const context = await customer(user, { javaScriptEnabled: false }),
      page = await context.newPage();
    await page.goto(at('plain'));
    await press(page);
    equal(await page.locator('h2').innerText(), expected, `the answer to ${user}`);
    await context.close();
  }
});

const linesOf = (elements) =>
  elements.map((element) => {
    const text = document.createRange();
    text.selectNodeContents(element);
    return text.getClientRects().length;
  });

await test('the page fits a phone with text of 200 %, in both languages and themes', async () => {
  await create({ id: 'phone', stock: 9 });
  for (const [lang, colorScheme, size] of [
    ['ko', 'light', 'phone'],
    ['en', 'dark', 'phone'],
    ['en', 'light', 'desk'],
  ]) {
    const context = await customer(`phone${lang}${colorScheme}`, { colorScheme, viewport: sizes[size] });
    const page = await open(at('phone', `?lang=${lang}`), { context, ignore: refusals });
    for (const wanted of ['open', 'won']) {
      await state(page, wanted);
      await page.evaluate(() => {
        document.documentElement.style.fontSize = '';
      });
      await inspect(page, `${wanted}-${lang}-${colorScheme}-${size}`);
      if (wanted === 'open') equal(new Set(await page.locator('dt').evaluateAll(linesOf)).size, 1, 'no label breaks');
      await page.evaluate(() => {
        document.documentElement.style.fontSize = '200%';
      });
      await inspect(page, `${wanted}-${lang}-${colorScheme}-${size}-200`);
      if (wanted === 'open') await press(page, lang === 'ko' ? '쿠폰 받기' : 'Get coupon');
    }
    await page.finish();
  }
});

await test('a first visit has less than 44 KB on the wire, and loads nothing from elsewhere', async () => {
  await create({ id: 'bytes', stock: 9 });
  const context = await customer('bytes'),
    page = await context.newPage(),
    bodies = [];
  page.on('requestfinished', (request) => {
    bodies.push(request.sizes().then(({ responseBodySize: size }) => [new URL(request.url()).origin, size]));
  });
  await page.goto(at('bytes'));
  await state(page, 'open');
  const loaded = await Promise.all(bodies),
    bytes = loaded.reduce((sum, [, length]) => sum + length, 0);
  equal([...new Set(loaded.map(([origin]) => origin))], [front.url]);
  if (!(bytes > 5_000 && bytes < 44_000)) throw new Error(`${bytes} bytes`);
  await context.close();
});

const shopPage = createServer((_, response) => {
  response.writeHead(200, { 'Content-Type': 'text/html' })
    .end(`<!doctype html><html lang="en"><title>Shop</title><main><h1>Shop</h1>
    <script type="module" src="${signed.url}/dibs.js"></script><dibs-button campaign="c" token="${jwt('embedded')}"></dibs-button></main>`);
});
await new Promise((resolve) => {
  shopPage.listen(0, '127.0.0.1', resolve);
});
const shopUrl = `http://127.0.0.1:${shopPage.address().port}`;
const signed = await serve(
  ['--jwt-user-claim=sub', '--jwt-hmac-secret-file', file('secret', SECRET), '--allow-origin', shopUrl],
  KEY,
);
await signed.api('campaigns', { id: 'c', stock: 9 });

await test('a token in the address signs the customer in, and does not stay there', async () => {
  const unknown = await open(`${signed.url}/e/c`, { ignore: refusals });
  await state(unknown, 'user_unknown');
  await unknown.goto(`${signed.url}/e/c#token=${jwt('same-tab')}`);
  await state(unknown, 'open');
  await unknown.finish();
  const page = await open(`${signed.url}/e/c#token=${jwt('fragment')}`, { ignore: refusals });
  await press(page);
  await state(page, 'won');
  equal(page.url(), `${signed.url}/e/c`);
  await page.reload();
  await state(page, 'won');
  await page.finish();
});

await test('a page shows its token once before the opening, also after a reload', async () => {
  await signed.api('campaigns', { id: 'shown', stock: 1, opens_at: later(59) });
  const page = await open(`${signed.url}/e/shown#token=${jwt('early')}`, { ignore: refusals });
  await state(page, 'scheduled');
  const tokens = [];
  page.on('request', (request) => tokens.push(request.headers().authorization));
  await Promise.all([page.waitForResponse(/claims\/me$/), page.reload()]);
  for (let looks = 0; looks < 2; looks++) await Promise.all([page.waitForResponse(/status$/), look(page)]);
  equal(tokens.filter(Boolean).length, 1);
  await page.finish();
});

await test('one line puts the button into a page of the shop', async () => {
  const page = await open(shopUrl, { ignore: refusals });
  await press(page, 'Get coupon');
  await state(page, 'won');
  equal((await signed.api('campaigns/c/claims/embedded')).code, await code(page));
  await inspect(page, 'embedded');
  await page.finish();
});

await test('a token that is set later names the user, and another user sees nothing of the one before', async () => {
  const page = await open(shopUrl, { ignore: refusals });
  const signIn = (token) =>
    page.locator('dibs-button').evaluate((element, text) => element.setAttribute('token', text), token);
  await signIn('');
  await state(page, 'user_unknown');
  for (const user of ['kim', 'lee']) {
    await signIn(jwt(user));
    await press(page, 'Get coupon');
    await state(page, 'won');
    equal((await signed.api(`campaigns/c/claims/${user}`)).code, await code(page));
  }
  await page.finish();
});

await test('a lookup that is answered after the press does not hide the coupon', async () => {
  const page = await open(`${signed.url}/e/c#token=${jwt('before')}`, { ignore: refusals });
  await state(page, 'open');
  let lookup;
  await page.route(/claims\/me$/, async (route) => (lookup = { route, response: await route.fetch() }));
  // A stopped client makes no lookup but this one.
  const stateAfterLookup = page.locator('dibs-button').evaluate(({ client }, token) => {
    client.stop();
    client.token = token;
    return client.status();
  }, jwt('overtaken'));
  await until('the server has answered the lookup', () => lookup);
  await press(page);
  await state(page, 'won');
  await lookup.route.fulfill({ response: lookup.response });
  equal(await stateAfterLookup, 'won');
  await page.finish();
});

await test('a customer who fails a condition is told so', async () => {
  await signed.api('campaigns', { id: 'gold', stock: 9, require: { grade: ['gold'] } });
  const page = await open(`${signed.url}/e/gold#token=${jwt('silver')}`, { ignore: refusals });
  await press(page);
  await state(page, 'not_eligible');
  await page.finish();
});

await test('a claim that gets no verdict is shown, and can be repeated', async () => {
  await signed.api('campaigns', { id: 'unfit', stock: 9 });
  const page = await open(`${signed.url}/e/unfit#token=${jwt('kim')}`, { ignore: refusals });
  const problem = { type: 'urn:dibs:problem:invalid_request', status: 422, field: 'user' };
  await page.route('**/claims', (route) => route.fulfill({ status: 422, json: problem }), { times: 1 });
  await press(page);
  await state(page, 'rejected');
  await press(page, '다시 받기');
  await state(page, 'won');
  await page.finish();
});

await test('the button takes a choice that the shop has set before the script loaded', async () => {
  await signed.api('campaigns', { id: 'early', stock: 9, choices: { store: ['a'] }, max_quantity: 2 });
  const page = await open(shopUrl, { ignore: refusals });
  await page.evaluate((token) => {
    // An element in a template is not upgraded yet.
    const template = document.createElement('template');
    template.innerHTML = `<dibs-button campaign="early" quantity="2" token="${token}"></dibs-button>`;
    template.content.firstChild.choice = { store: 'a' };
    document.querySelector('dibs-button').replaceWith(template.content);
  }, jwt('early'));
  await press(page, 'Get coupon');
  await state(page, 'won');
  const { choice, quantity } = await signed.api('campaigns/early/claims/early');
  equal([choice, quantity], [{ store: 'a' }, 2]);
  await page.finish();
});

await test('a server that cannot know its users offers no button', async () => {
  const open_ = await serve();
  await open_.api('campaigns', { id: 'c', stock: 1 });
  const page = await open(`${open_.url}/e/c`);
  await state(page, 'not_configured');
  equal(await page.getByRole('button').count(), 0);
  await page.finish();
  await open_.stop();
});

await import('./draw.js');
await import('./login.js');
await import('./login-rush.js');
await import('./load-balancer.js');
await import('./people.js');
await import('./queue.js');
await import('./value-times.js');
await import('./changes.js');
await import('./everyday.js');
await import('./left-open.js');
await import('./walk.js');

// The client needs no browser.
const { Dibs } = await import(pathToFileURL(file('dibs.mjs', await clientScript(signed))));

await test('of 200 customers who press at once, as many get a coupon as there are', async () => {
  await signed.api('campaigns', { id: 'rush', stock: 50 });
  const answers = await Promise.all(
    Array.from({ length: 200 }, (_, i) => new Dibs('rush', { url: signed.url, token: jwt(`u${i}`) }).claim()),
  );
  const count = (verdict) => answers.filter((answer) => answer.verdict === verdict).length;
  equal([count('won'), count('sold_out')], [50, 150]);
  equal(new Set(answers.map(({ code }) => code)).size, 51, 'different codes');
  equal((await signed.api('audit', {})).exact, true);
});

await test('pauses between tries grow, are random, and respect Retry-After', async () => {
  const { fetch, setTimeout } = globalThis,
    pauses = [],
    keys = new Set();
  const replies = [...Array(6).fill(503), 429, 201];
  globalThis.fetch = async (_, { headers }) => {
    keys.add(headers['Idempotency-Key']);
    const status = replies.shift();
    return Response.json(
      { verdict: status === 201 ? 'won' : undefined },
      { status, headers: status === 429 ? { 'Retry-After': '30' } : {} },
    );
  };
  globalThis.setTimeout = (call, pause) => {
    if (pause !== 10_000) {
      pauses.push(pause);
      queueMicrotask(call);
    }
  };
  try {
    equal((await new Dibs('c', { url: signed.url }).claim()).verdict, 'won');
  } finally {
    Object.assign(globalThis, { fetch, setTimeout });
  }
  equal([keys.size, pauses.length], [1, 7]);
  const bounds = pauses.map((pause, i) => [i === 6 ? 30_000 : 0, Math.min(20_000, 500 * 2 ** i)]);
  equal(
    pauses.filter((pause, i) => pause < bounds[i][0] + bounds[i][1] / 2 || pause > bounds[i][0] + bounds[i][1]),
    [],
    'pauses out of bounds',
  );
  equal(new Set(pauses.map((pause, i) => (pause - bounds[i][0]) / bounds[i][1])).size, 7, 'random parts');
});

await import('./countdown.js');

await browser.close();
shopPage.close();
front.stop();
await Promise.all([server.stop(), signed.stop()]);
rmSync(folder, { recursive: true });
finish();
