// The editor saves and previews what was entered, also after a slip or from abroad.
import { confirm, field, fill, finish, HOUR, openEditor, press, refusedAt, upload } from './editor-kit.js';
import { browser, equal, serve, test } from './kit.js';
import { create } from './staff-kit.js';

const server = await serve();
const benefit = (page) => page.locator('#benefit');

await test('a year of five digits is refused', async () => {
  const page = await openEditor(server, '#kind=once');
  await benefit(page).fill('라떼');
  await page.locator('#start').fill('20277-03-01');
  equal((await page.locator('#readback').innerText()).includes('즉시'), false, 'the summary says "at once"');
  await press(page, '게시하기');
  await page.locator('#start-hint', { hasText: '연도는 네 자리로' }).waitFor();
  await page.finish();
});

await test('a failed upload stops the publication once', async () => {
  const page = await openEditor(server, '#kind=once');
  await upload(page, '이미지 올리기', 'latte.png', 'no picture');
  await refusedAt(page, '대표 이미지', '이미지로 읽을 수 없는 파일입니다');
  await benefit(page).fill('라떼');
  await press(page, '게시하기');
  await refusedAt(page, '대표 이미지', '이미지를 올리지 못했습니다');
  await finish(page);
  await page.finish();
});

await test('the preview names the next opening of an event that is running', async () => {
  const from = new Date(Date.now() - 2 * 86_400_000).toISOString().slice(0, 10);
  const rounds = { daily: ['04:37'], zone: 'Asia/Seoul', from, days: 9 };
  await create(server, { id: 'daily', stock: 9, rounds, limits: [{ per: ['round'], max: 1 }] });
  const page = await openEditor(server, '#campaign=daily');
  await page.locator('#state-sold_out').check();
  await page.locator('#phone .line', { hasText: /4(:|시 )37/ }).waitFor();
  await page.finish();
});

await test('the link preview follows an edit from another time zone, and keeps its hour', async () => {
  const home = await openEditor(server, '#kind=once');
  await benefit(home).fill('라떼');
  await home.locator('#start').fill('2060-03-01');
  await fill(home, { [HOUR]: '10:00' });
  const id = await finish(home);
  await home.finish();
  const read = async () => (await server.api(`campaigns/${id}/page`)).generated_description.text.ko;
  const before = await read();

  const context = await browser.newContext({ locale: 'ko', timezoneId: 'America/New_York' });
  const abroad = await openEditor(server, `#campaign=${id}`, { context });
  await abroad.locator('#stock').fill('70');
  await confirm(abroad, await abroad.locator('#finish').innerText());
  await abroad.waitForURL(/campaigns#/);
  equal(await read(), before.replace('100명', '70명'));
  equal(before.includes('100명'), true, before);
  await abroad.finish();
});

await test('a copy of an event that opened at once opens at once', async () => {
  await create(server, { id: 'now', stock: 5, draft: true });
  await server.api('campaigns/now/publish', {});
  const page = await openEditor(server, '#copy=now');
  equal(await field(page, '게시하면 즉시 오픈').isChecked(), true);
  await page.finish();
});

await server.stop();
