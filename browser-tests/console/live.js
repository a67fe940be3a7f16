// The Live screen: from the countdown to the proof, with rounds, on a wall, and the pause.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { browser, equal, inspect, open, serve, sizes, test } from './kit.js';
import { claim, create, heading, inMs, inspectBoth, KEY, lacks, press, see, until } from './staff-kit.js';

const figure = (page, id) => page.locator(`#${id}`).innerText();
const number = async (page, id) => Number((await figure(page, id)).replaceAll(',', ''));
const shown = (page, selector) => page.locator(selector).first().waitFor();
const shows = (page, id, text) => page.locator(`#${id}`).getByText(text, { exact: true }).waitFor();

// Reads a stream until it contains a text and the end of its line.
async function readUntil(stream, wanted) {
  let all = '';
  for await (const part of stream) {
    all += part;
    if (all.includes(wanted) && all.includes('\n', all.indexOf(wanted))) return all;
  }
  throw new Error(`the output has no ${wanted}: ${all}`);
}

const server = await serve();
const live = (id, options) => open(`${server.url}/console/live#campaign=${id}`, options);
const rush = (id, stock, users, ...more) =>
  server.dibs('rush', '--campaign', id, '--create-stock', stock, '--users', users, '--press', '2', '--json', ...more);

await test('a new server offers the editor, and then counts down to the first event in one line', async () => {
  const page = await open(`${server.url}/console/live`, { size: 'phone' });
  equal(await page.getByRole('link', { name: '새 이벤트' }).getAttribute('href'), 'editor');
  await create(server, { id: 'autumn', title: '가을 쿠폰', stock: 500, opens_at: inMs(36e6) });
  await see(page, '오픈까지');
  const before = await figure(page, 'hero');
  await page.waitForFunction((text) => document.getElementById('hero').textContent !== text, before);
  await inspectBoth(page, 'live-countdown');
  await page.finish();
});

for (const size of ['phone', 'desk']) {
  await test(`a marketer sees who pressed, pauses and resumes (${size})`, async () => {
    const id = `slowly-${size}`;
    await create(server, { id, title: '천천히', stock: 5 });
    for (const user of ['ann', 'ann', 'ann', 'bob']) await claim(server, id, user);
    const page = await live(id, { size });
    await shows(page, 'repeated', '2');
    equal([await figure(page, 'issued'), await figure(page, 'hero')], ['2', '3']);
    equal(await page.getByRole('link', { name: '결과 보기' }).getAttribute('href'), `campaigns#campaign=${id}`);
    for (const [action, text, state] of [
      ['일시정지', '일시정지했습니다', 'paused'],
      ['다시 열기', '지금 열렸습니다', 'open'],
    ]) {
      await press(page, action);
      await press(page.getByRole('dialog'), action);
      await see(page.getByRole('main'), text);
      equal((await server.api(`campaigns/${id}`)).state, state);
    }
    await (size === 'phone' ? inspectBoth : inspect)(page, `live-open-${size}`);
    await page.finish();
  });
}

await test('with rounds, the screen shows what is left in this one, and names the next', async () => {
  const daily = { title: '매일 쿠폰', stock: 6, limits: [{ per: ['round'], max: 2 }] };
  const rounds = { every_seconds: 86400, open_seconds: 3600, count: 3 };
  await create(server, { ...daily, id: 'daily', rounds });
  await claim(server, 'daily', 'ann');
  const page = await live('daily');
  await see(page, /. 남은 쿠폰/);
  equal(await figure(page, 'hero'), '1');
  await claim(server, 'daily', 'bob');
  await see(page, '다음 오픈: ');
  await see(page, '소진까지');
  await inspect(page, 'live-round-gone');
  await create(server, { ...daily, id: 'between', title: '회차 사이', rounds, opens_at: inMs(-26 * 36e5) });
  await page.goto(`${server.url}/console/live#campaign=between`);
  await see(page, '다음 오픈까지');
  equal(/^2[12]:\d\d:\d\d$/.test(await figure(page, 'hero')), true, 'about 22 hours are left');
  await lacks(page, '소진');
  await page.finish();
});

await test('the large number is that of the entrants in a draw, and that of the payments in a sale', async () => {
  await create(server, { id: 'raffle', stock: 1, draw_seconds: 3600, opens_at: inMs(0) });
  for (const user of ['ann', 'bob', 'cho']) await claim(server, 'raffle', user);
  const page = await live('raffle');
  for (const text of ['응모한 고객', '에 마감합니다']) await see(page, text);
  equal(await figure(page, 'hero'), '3');

  await create(server, { id: 'sale', stock: 2, hold_seconds: 600, waitlist: 9 });
  for (const user of ['ann', 'bob', 'cho']) await claim(server, 'sale', user);
  await page.goto(`${server.url}/console/live#campaign=sale`);
  await see(page, '결제 대기 2장 · 대기 고객 1명');
  await server.api('campaigns/sale/claims/ann/confirm', { order: 'A-1' });
  await shows(page, 'hero', '1');
  await see(page, '결제 대기 1장');
  await page.finish();
});

await test('each store shows what it has left, and the polls leave the definition out', async () => {
  const rules = { choices: { item: ['mug'], store: ['a', 'b', 'c'] }, limits: [{ per: ['store'], max: 2 }] };
  await create(server, { id: 'stores', stock: 6, ...rules }, { names: { a: '성수점', b: '<i>연남점' } });
  await server.api('campaigns/stores/parts/pause', { per: { store: 'c' } });
  const page = await live('stores');
  const rows = page.getByRole('list', { name: '매장별 남은 쿠폰' }).getByRole('listitem');
  await rows.getByText('일시정지').waitFor();
  const poll = page.waitForResponse(/\/stores\/live/);
  for (const user of ['ann', 'bob']) await claim(server, 'stores', user, { choice: { item: 'mug', store: 'a' } });
  await rows.getByText('소진').waitFor();
  equal(await rows.allTextContents(), ['성수점 소진', '<i>연남점 2', 'c 일시정지']);
  equal((await (await poll).json()).campaign.limits, undefined, 'the limits in a poll');
  await inspectBoth(page, 'live-stores');
  await page.finish();
});

await test('a chart without room draws nothing', async () => {
  const page = await open(`${server.url}/console/live`);
  await page.evaluate(async () => {
    const { drawStock } = await import('./dots.js');
    drawStock(document.createElement('canvas'), { stock: 5, issued: 1 });
  });
  await page.finish();
});

await test('a rush ends on the Live screen with the numbers of the audit', async () => {
  const page = await live('rush', { ignore: /404/ });
  const rushing = rush('rush', '300', '5000', '--early', '0.1', '--connections', '32');
  await until(async () => (await server.api('campaigns/rush')).id);
  await page.reload();
  await shown(page, '#audit');
  const report = JSON.parse(await rushing);
  const audit = await server.api('audit', {});
  equal([report.exact, audit.exact, audit.not_yet_issued], [true, true, 0]);
  equal(await page.locator('#saved').isVisible(), false, 'figures of the database');
  await page.getByText('검증', { exact: true }).click();
  const found = {};
  for (const id of ['issued', 'twice', 'over', 'saved']) found[id] = await number(page, id);
  equal(found, { issued: report.won, twice: report.issued_twice, over: report.oversold, saved: 300 });
  await page.finish();
});

await test('after a rush, the opening plays in slow motion, and the whole crowd can be seen', async () => {
  const opening = () => server.api('campaigns/rush/opening');
  // Presses are recorded a moment after their answers.
  await until(async () => (await opening()).presses.length >= 390);
  const { presses } = await opening();
  equal(
    [presses.filter(({ verdict }) => verdict === 'won').length, presses.length],
    [300, 390],
    'who presses twice is one person',
  );
  const page = await live('rush');
  await shown(page, '.live.film');
  const { started_at: start, first_sold_out_at: soldOutAt } = await server.api('campaigns/rush/live');
  const seconds = (Date.parse(soldOutAt) - Date.parse(start)) / 1000;
  equal(await figure(page, 'hero'), seconds.toFixed(seconds < 10 ? 3 : 1));
  const end = await figure(page, 'number');
  await page.getByRole('slider').press('Home');
  if ((await figure(page, 'number')) === end) throw new Error('the slider does not move the film');
  await inspectBoth(page, 'live-film');
  await press(page, '전체 고객');
  await shown(page, '.live.crowd');
  await inspect(page, 'live-crowd');
  await page.finish();
});

await test('the first loser is late by the time since the last winner arrived, not since the log decided', async () => {
  const page = await live('rush');
  const missedBy = await page.evaluate(async () => {
    const presses = [
      { after_us: 1000, verdict: 'won' },
      { after_us: 3000, verdict: 'sold_out' },
    ];
    return (await import('./opening.js')).filmOf({ presses, last_coupon: presses[0], each: 1 }, 5).missedBy;
  });
  equal(missedBy, 2);
  await page.finish();
});

await test('after a rush, the film runs by itself from the opening to its end', async () => {
  const context = await browser.newContext({ viewport: sizes.phone, locale: 'ko' });
  await context.clock.install();
  const page = await live('rush', { context });
  await shown(page, '.live.film');
  const isAtEnd = (slider) => slider.valueAsNumber > 0.98 * slider.max;
  await until(async () => {
    await context.clock.runFor(2000);
    await lacks(page, 'NaN');
    return page.getByRole('slider').evaluate(isAtEnd);
  });
  await page.finish();
});

await test('a dot stands for ten people if there are thousands of coupons', async () => {
  await rush('large', '1600', '2500');
  const page = await live('large', { lang: 'en' });
  await page.locator('#number').getByText('One dot is 10 people.').waitFor();
  await page.finish();
});

await server.stop();

await test('a database that is behind is explained, and customers are not affected', async () => {
  const slow = await serve(['--issue-rate', '2/s']);
  await create(slow, { id: 'slow', title: '느린 데이터베이스', stock: 200 });
  await Promise.all(Array.from({ length: 200 }, (_, index) => claim(slow, 'slow', `u-${index}`)));
  const page = await open(`${slow.url}/console/live`);
  await see(page, '고객에게는 영향이 없습니다');
  const left = await number(page, 'hero');
  if (!(left > 0 && left <= 200)) throw new Error(`${left} coupons wait`);
  await inspect(page, 'live-behind');
  await page.finish();
  await slow.stop();
});

await test('a wall needs a link and no login', async () => {
  const guarded = await serve([], KEY);
  await create(guarded, { id: 'summer', title: '여름 쿠폰', stock: 10, opens_at: '2099-08-03T01:00:00Z' });
  const wall = (pass, options) =>
    open(`${guarded.url}/console/live?wall#campaign=summer&pass=${pass}`, { size: 'wall', ignore: /401/, ...options });
  const page = await wall((await guarded.api('campaigns/summer/wall-pass')).pass, { theme: 'dark' });
  await see(page, '오픈까지');
  equal(await page.locator('nav, button, a').count(), 0, 'a wall has nothing to press');
  await inspect(page, 'wall-countdown');
  equal(
    await page.evaluate(async () => (await fetch('../v1/campaigns/summer/coupons')).status),
    401,
    'the pass opens nothing else',
  );
  await page.finish();
  const ended = await wall('A'.repeat(32));
  await heading(ended, '이 링크는 더 이상 열리지 않습니다');
  await inspect(ended, 'wall-ended');
  await ended.finish();
  await guarded.stop();
});

await test('dibs demo shows its rush on the Live page', async () => {
  const args = ['demo', '--users', '2000', '--stock', '100', '--connections', '16', '--keep'];
  const demo = spawn(process.env.DIBS, args, { stdio: ['ignore', 'pipe', 'pipe'] });
  const ended = once(demo, 'exit');
  let folder;
  try {
    const [first] = await once(createInterface(demo.stderr), 'line');
    const page = await open(first.replace('Watch it live: ', ''));
    await shown(page, '#audit');
    equal(await figure(page, 'issued'), '100');
    await page.finish();
    folder = /data in (\S+)/.exec(await readUntil(demo.stdout, 'keeps running'))[1];
  } finally {
    demo.kill();
    await ended;
  }
  rmSync(folder, { recursive: true });
});
