// The order of the list of events.
import { equal, open, serve, test } from './kit.js';
import { claim, create, inspectBoth, KEY, press, signIn } from './staff-kit.js';

const EVENTS = [
  { id: 'latte', title: '딸기 위크', benefit: '딸기 라떼 1잔 무료', opens_at: '2020-03-02T01:00:00Z', won: 4, used: 1 },
  { id: 'beans', title: '원두 할인', benefit: '5,000원 할인', opens_at: '2020-03-01T01:00:00Z', won: 2, used: 2 },
  { id: 'mug', title: '가을 머그', benefit: '머그 1개 증정', opens_at: '2099-03-01T01:00:00Z', won: 0, used: 0 },
];

await test('each column sorts the list, including the events beyond its first page', async () => {
  const server = await serve([], KEY);
  for (const { benefit, won, used, ...event } of EVENTS) {
    await create(server, { ...event, stock: 4, closes_at: '2099-03-08T15:00:00Z' }, { benefit });
    for (let n = 0; n < won; n++) {
      const { code } = await claim(server, event.id, `user-${n}`);
      if (n < used) await server.api(`coupons/${code}/redeem`, { by: 'till' });
    }
  }
  const page = await open(`${server.url}/console/campaigns`);
  await signIn(page, KEY);
  const titles = async (column, direction) => {
    await page.locator(`[aria-sort=${direction}]`, { hasText: column }).waitFor();
    return page.locator('tbody th a').allTextContents();
  };
  const [latte, beans, mug] = EVENTS.map(({ title }) => title);
  for (const [column, order] of Object.entries({
    이벤트: [mug, latte, beans],
    상태: [mug, beans, latte],
    기간: [beans, latte, mug],
    당첨: [mug, beans, latte],
    사용률: [mug, latte, beans],
  })) {
    await press(page, column);
    equal(await titles(column, 'ascending'), order, column);
    await page.keyboard.press('Enter');
    equal(await titles(column, 'descending'), order.toReversed(), `${column} in reverse`);
  }
  await inspectBoth(page, 'list');

  await Promise.all(Array.from({ length: 50 }, (_, n) => create(server, { id: `new-${n}`, stock: 1 })));
  await page.reload();
  const all = await titles('사용률', 'descending');
  equal([all.length, ...all.slice(0, 2)], [53, beans, latte]);
  await page.finish();
  await server.stop();
});

await test('a daily event is listed as running between its rounds, and can be paused', async () => {
  const server = await serve(['--test-clock']);
  const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2099-08-03', days: 3 };
  await create(server, { id: 'begun', title: '둘째 날', stock: 9, rounds });
  await create(server, { id: 'ahead', title: '첫날', stock: 9, rounds: { ...rounds, from: '2099-08-04' } });
  await server.api('clock/advance', { to: '2099-08-04T09:00:00+09:00' });

  const page = await open(`${server.url}/console/campaigns`);
  const row = (name) => page.getByRole('row', { name });
  await row('첫날')
    .getByRole('link', { name: /^내용 수정/ })
    .waitFor();
  equal(await row('첫날').locator('.state').innerText(), '예정');
  await press(page, '진행 중 1');
  await row('첫날').waitFor({ state: 'detached' });
  equal(await row('둘째 날').locator('.state').innerText(), '진행 중');

  await row('둘째 날').getByRole('button', { name: '일시정지' }).click();
  await page.getByRole('dialog').locator('#yes').click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  equal((await server.api('campaigns/begun')).state, 'paused');
  await page.finish();
  await server.stop();
});
