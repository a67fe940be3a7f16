// Who may see what: keys, the sign-in, and the frame of all pages.
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import { browser, equal, inspect, open, serve, sizes, test } from './kit.js';
import { claim, create, heading, inspectBoth, KEY, lacks, press, see, signIn, until } from './staff-kit.js';

const ignore = /status of 4/;
const menuOf = (page) => page.getByRole('navigation').getByRole('link').allInnerTexts();
const shownKey = (page) => page.getByRole('definition').first().innerText();

const server = await serve([], KEY);
await create(server, { id: 'summer', title: '여름 쿠폰', stock: 10 });
const keyOf = async (role) => (await server.api('api-keys', { name: role, role })).key;

for (const size of ['phone', 'desk']) {
  await test(`an admin gives a colleague access, and takes it away (${size})`, async () => {
    const page = await open(`${server.url}/console/access`, { size, ignore });
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await signIn(page, KEY);
    await press(page, '권한 주기');
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('마케팅').check();
    await dialog.getByLabel('쓰는 사람이나 매장').fill('김지우 <매니저>');
    await inspect(page, `access-give-${size}`);
    for (const [name, end, text] of [
      ['김지우', '', '이름은 영문이나 숫자로 시작하고'],
      ['admin', '', '같은 이름의 키가 이미 있습니다'],
      ['jiwoo', '2020-01-01', '오늘이나 그 뒤의 날짜로'],
      ['jiwoo', '2099-03-15', '이 키는 지금 한 번만 보입니다'],
    ]) {
      await dialog.getByLabel('이름').fill(name);
      await dialog.getByLabel('만료일').fill(end);
      await press(dialog, '키 만들기');
      await see(page, text);
    }
    const { role, expires_at: end } = (await server.api('api-keys')).api_keys.find(({ name }) => name === 'jiwoo');
    equal([role, end], ['operator', '2099-03-15T15:00:00.000Z'], 'the key works until midnight in Seoul');
    await press(page, '키 복사');
    await see(page, '복사했습니다');
    const key = await page.evaluate(() => navigator.clipboard.readText());
    await (size === 'phone' ? inspectBoth : inspect)(page, `access-key-${size}`);
    await press(page, '보관했습니다');
    await page.getByText(key).waitFor({ state: 'detached' });

    const row = page.getByRole('row', { name: '김지우 <매니저> jiwoo' });
    await see(row, '기록 없음');
    const colleague = await open(`${server.url}/console/person`, { size, ignore });
    await signIn(colleague, key);
    await heading(colleague, '어떤 고객을 찾으시나요?');
    equal(await menuOf(colleague), ['라이브', '고객 찾기', '이벤트', '할 일']);
    await until(
      async () => (await server.api('api-keys')).api_keys.find(({ name }) => name === 'jiwoo').console_used_at,
    );
    await page.reload();
    await see(row.locator('[data-title="최근 콘솔 접속"]'), /\d+월 \d+일/);
    equal(await page.locator('thead th').allTextContents(), ['이름', '하는 일', '최근 콘솔 접속', '만료일']);
    await inspect(page, `access-used-${size}`);
    await press(page, 'jiwoo 키 폐기');
    await press(dialog, '키 폐기');
    await page.getByRole('row').filter({ hasText: 'jiwoo' }).waitFor({ state: 'detached' });
    await colleague.getByRole('searchbox').fill('kim');
    await press(colleague, '찾기');
    await heading(colleague, '로그인');
    await see(colleague, '키가 폐기되어 로그아웃되었습니다');
    await colleague.finish();
    await page.finish();
  });
}

await test('the first key is an admin key, and nobody locks themselves out', async () => {
  const fresh = await serve();
  const page = await open(`${fresh.url}/console/access`, { ignore });
  const dialog = page.getByRole('dialog');
  const make = async (button, name) => {
    await press(page, button);
    await dialog.getByLabel('이름').fill(name);
    await press(dialog, '키 만들기');
    await see(page, `${name} 키를 만들었습니다`);
    const key = await shownKey(page);
    await press(page, '보관했습니다');
    return key;
  };
  const key = await make('내 관리자 키 만들기', 'owner');
  await press(page, 'owner 키 폐기');
  await see(dialog, '마지막 키입니다');
  await press(dialog, '닫기');
  await make('권한 주기', 'jiwoo');
  await press(page, 'owner 키 폐기');
  await see(dialog, '지금 로그인한 내 키입니다');
  await press(dialog, '키 폐기');
  await see(dialog, '관리자 키가 하나는 있어야 합니다');
  await press(dialog, '닫기');
  await press(page, '로그아웃');
  await signIn(page, key);
  await heading(page, '접근 권한');
  await page.finish();
  await fresh.stop();
});

await test('people sign in with an API key, and see what its role permits', async () => {
  const { code } = await claim(server, 'summer', 'jiwoo88');
  const page = await open(`${server.url}/console/live`, { ignore });
  await inspect(page, 'sign-in');
  await signIn(page, 'wrong');
  await see(page, '이 키로는 로그인할 수 없습니다');
  await signIn(page, await keyOf('viewer'));
  await heading(page, '여름 쿠폰');
  equal(await menuOf(page), ['라이브', '고객 찾기', '이벤트']);
  await lacks(page, '일시정지');
  await page.goto(`${server.url}/console/person#find=${code}`);
  await heading(page, '당첨되었습니다');
  for (const action of ['쿠폰 취소', '개인정보 삭제']) await lacks(page, action);
  await page.goto(`${server.url}/console/access`);
  await heading(page, '이 키로는 볼 수 없는 화면입니다');
  await press(page, '로그아웃');
  await signIn(page, await keyOf('till'));
  await heading(page, '계산대 설정');
  await page.getByRole('link', { name: '고객 찾기' }).click();
  await page.getByRole('searchbox').fill(code);
  await page.keyboard.press('Enter');
  await heading(page, '당첨되었습니다');
  await lacks(page, 'jiwoo88');
  await page.goto(server.url);
  await heading(page, '계산대 설정');
  await page.finish();
});

await test('signing out clears other tabs, their dialogs, and earlier pages', async () => {
  await claim(server, 'summer', 'minsu77');
  const context = await browser.newContext({ viewport: sizes.desk, locale: 'ko' });
  const address = `${server.url}/console/person#find=minsu77`;
  const page = await open(address, { context, ignore });
  await signIn(page, KEY);
  await heading(page, '당첨되었습니다');
  const other = await open(address, { context, ignore });
  await press(other, '쿠폰 취소');
  const editor = await open(`${server.url}/console/editor#campaign=summer`, { context, ignore });
  await editor.getByRole('textbox').first().pressSequentially('minsu77');
  editor.on('dialog', (question) => question.dismiss());
  await page.goto(`${server.url}/console/access`);
  await press(page, '로그아웃');
  await heading(page, '로그인');
  await page.goBack();
  for (const tab of [page, other, editor]) {
    await heading(tab, '로그인');
    await lacks(tab, 'minsu77');
    equal(await tab.evaluate(() => sessionStorage.length), 0, 'stored data');
  }
  equal([await context.cookies(), new URL(other.url()).hash], [[], '']);
  await page.finish();
});

await test('a response that arrives during the sign-out stores nothing', async () => {
  const page = await open(`${server.url}/console/access`, { ignore });
  let health;
  await page.route('**/v1/health?*', (route) => (health = route));
  await signIn(page, KEY);
  await until(() => health);
  // A 204 keeps the old document running, as a slow reload does.
  await page.route('**/console/access', (route) => route.fulfill({ status: 204 }));
  await Promise.all([page.waitForResponse('**/console/access'), press(page, '로그아웃')]);
  await health.fulfill({ status: 401, json: {} });
  await page.locator('#waiting', { hasText: '0' }).waitFor({ state: 'attached' });
  equal(await page.evaluate(() => sessionStorage.length), 0, 'stored data');
  await page.finish();
});

await test('a keyboard skips the menu, and an update does not take away what was typed', async () => {
  const context = await browser.newContext({ viewport: sizes.desk, locale: 'ko' });
  const page = await open('about:blank', { context });
  let tag = '"old"';
  await page.route('**/index.html', (route) => route.fulfill({ headers: { etag: tag } }));
  await page.goto(`${server.url}/console/access`);
  await signIn(page, KEY);
  await heading(page, '접근 권한');
  await page.getByRole('link', { name: '본문으로 건너뛰기' }).press('Enter');
  await page.keyboard.press('Tab');
  await page.keyboard.press('Enter');
  await page.getByRole('dialog').getByLabel('이름').fill('minsu');
  tag = '"new"';
  await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange')));
  await see(page, '콘솔이 업데이트되었습니다');
  equal(await page.getByRole('dialog').getByLabel('이름').inputValue(), 'minsu');
  await page.finish();
});

await test('people stay signed in behind a gateway that adds a path prefix', async () => {
  const gateway = createServer((asked, answer) => {
    if (!asked.url.startsWith('/coupons/')) return answer.writeHead(404).end();
    const { method, headers } = asked;
    const forwarded = request(server.url + asked.url.slice('/coupons'.length), { method, headers });
    forwarded.on('response', (found) => found.pipe(answer.writeHead(found.statusCode, found.headers)));
    return asked.pipe(forwarded.on('error', () => answer.destroy()));
  }).listen(0, '127.0.0.1');
  await once(gateway, 'listening');
  const address = `http://127.0.0.1:${gateway.address().port}/coupons/console`;
  const page = await open(address, { ignore });
  equal(page.url(), `${address}/`, 'the address after the redirect');
  await signIn(page, KEY);
  await heading(page, '여름 쿠폰');
  await page.goto(`${address}/access`);
  await heading(page, '접근 권한');
  equal(
    (await page.context().cookies()).map(({ path }) => path),
    ['/coupons/v1'],
    'the path of the cookie',
  );
  await page.finish();
  gateway.close();
});

await server.stop();
