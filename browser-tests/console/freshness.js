// Live, the list and an event's page say what is true now.
import { equal, open, serve, test } from './kit.js';
import { claim, create, lacks, press, see, until } from './staff-kit.js';

const server = await serve();
const openPage = (screen, id) => open(`${server.url}/console/${screen}#campaign=${id}`);

await test('Live does not call a coupon verified that was won after the check', async () => {
  await create(server, { id: 'proved', stock: 1 });
  await claim(server, 'proved', 'kim');
  const readLive = () => server.api('campaigns/proved/live');
  await until(async () => (await readLive()).ledger.latest_issued_at);
  await server.api('campaigns/proved/proof', {});
  await server.api('campaigns/proved/change', { stock: 2 });
  await claim(server, 'proved', 'lee');

  const { pass } = await server.api('campaigns/proved/wall-pass');
  const wall = await openPage('live', `proved&pass=${pass}`);
  await wall.locator('#issued').waitFor();
  await lacks(wall, '검증됨');
  await wall.finish();

  const page = await openPage('live', 'proved');
  await see(page, '검증됨');
  equal((await readLive()).proof.won, 2);
  await page.finish();
});

await test('Live counts only the people who still wait', async () => {
  await create(server, { id: 'line', stock: 1, waitlist: 5, hold_seconds: 600 });
  for (const user of ['kim', 'lee']) await claim(server, 'line', user);
  const page = await openPage('live', 'line');
  await page.locator('#waitlisted').waitFor();
  await server.api('campaigns/line/change', { stock: 3 });
  await page.locator('#waitlisted').waitFor({ state: 'detached' });
  await page.finish();
});

await test('after a recall, the page shows its result, and does not blame the customer', async () => {
  await create(server, { id: 'recalled', stock: 2, hold_seconds: 600 });
  await claim(server, 'recalled', 'kim');
  const page = await openPage('campaigns', 'recalled&tab=emergency');
  await press(page, '쿠폰 회수');
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('회수 사유').fill('가격 오류');
  for (const box of await dialog.getByRole('checkbox').all()) await box.check();
  await press(dialog, '쿠폰 회수');
  await see(page, '사유: 가격 오류');
  await press(page, '개요');
  await see(page.locator('#winners'), '발급 전 종료');
  await lacks(page, '미결제');
  await page.finish();
});

await test('the page of a running event follows it, and keeps the search', async () => {
  await create(server, { id: 'running', stock: 9 });
  for (const user of ['kim-1', 'lee']) await claim(server, 'running', user);
  const page = await openPage('campaigns', 'running');
  await page.locator('#find').fill('kim');
  await page.getByRole('link', { name: 'lee' }).waitFor({ state: 'detached' });
  const field = await page.$('#find');

  await claim(server, 'running', 'kim-2');
  await see(page.locator('#winners'), 'kim-2');
  await server.api('campaigns/running/pause', {});
  await see(page.locator('.title'), '일시정지');
  equal(await field.evaluate((input) => [input === document.activeElement, input.value]), [true, 'kim']);
  equal(await page.locator('#winners tbody th').allInnerTexts(), ['kim-1', 'kim-2']);
  await page.finish();
});

await test('the details name the time to pay from the waitlist', async () => {
  await create(server, { id: 'offers', stock: 1, waitlist: 5, hold_seconds: 600, offer_seconds: 28_800 });
  const page = await openPage('campaigns', 'offers');
  await see(page.locator('.settings div', { hasText: '대기 고객의 결제 제한 시간' }), '8시간');
  await page.finish();
});

await test('a name under Winners opens the coupon of that row', async () => {
  const codes = [];
  for (const id of ['earlier', 'later']) {
    await create(server, { id, stock: 2 });
    codes.push((await claim(server, id, 'park')).code);
  }
  const page = await openPage('campaigns', 'earlier');
  await page.getByRole('link', { name: 'park' }).click();
  await page.waitForURL(/person#/);
  await page.getByRole('button', { name: '쿠폰 취소' }).first().click();
  await page.getByRole('dialog').waitFor();
  equal((await page.getByRole('dialog').innerText()).includes(codes[0]), true, 'the question names the code');
  await page.finish();
});

await test('a server without a login offers no preview that its page would refuse', async () => {
  await create(server, { id: 'shared', stock: 2 });
  const page = await openPage('campaigns', 'shared&tab=share');
  await see(page, '고객으로 받아 보기');
  await lacks(page, '고객 페이지 미리 보기');
  await page.finish();
});

await test('the list drops a filter whose tab has gone', async () => {
  await create(server, { id: 'only-draft', title: '하나뿐인 초안', stock: 2, draft: true });
  const page = await open(`${server.url}/console/campaigns#state=draft`);
  await see(page, '하나뿐인 초안');
  await server.api('campaigns/only-draft/publish', {});
  await page.reload();
  await page.locator('[data-do=filter][value=""][aria-pressed=true]').waitFor();
  await see(page, '하나뿐인 초안');
  await page.finish();
});

await server.stop();
