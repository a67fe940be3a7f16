// The site of the manual: navigation, language switch and search.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';
import { browser, equal, finish, open, sizes, test } from './kit.js';

const { SITE, SHOTS, REPOSITORY_FILES } = process.env;
const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.svg': 'image/svg+xml' };

const server = createServer(async (request, response) => {
  const path = request.url.split('?')[0].replace(/\/$/, '/index.html');
  const [, file = 'missing'] = path.split('/manual/');
  const body = await readFile(join(SITE, file)).catch(() => undefined);
  response.writeHead(body ? 200 : 404, { 'content-type': TYPES[extname(path)] ?? 'application/octet-stream' });
  response.end(body);
}).listen(0, '127.0.0.1');
await once(server, 'listening');
const root = `http://127.0.0.1:${server.address().port}/manual/`;

// A blocked request is an error in the browser's console, so an external font or script fails the test.
const context = await browser.newContext({ viewport: sizes.desk, reducedMotion: 'reduce' });
await context.route(
  (url) => !url.href.startsWith(root),
  (route) => route.abort(),
);
const visit = (path) => open(root + path, { context });
const keepShot = (page, name) => SHOTS && page.screenshot({ path: join(SHOTS, `${name}.png`) });

async function follow(page, area, name, path) {
  await page.locator(area).getByRole('link', { name, exact: true }).click();
  await page.waitForURL(root + path);
}

// Each page indexes the manual in the background, which only the tests of the search need.
const WORKER = /search-worker\.js/;
await context.route(WORKER, (route) => route.fulfill({ contentType: 'text/javascript', body: '' }));

await test('the navigation keeps the language, and the switch keeps the page', async () => {
  const page = await visit('');
  await follow(page, '.md-tabs', 'Operate', 'production/');
  await follow(page, '.md-sidebar--primary', 'Upgrading', 'upgrading/');
  await keepShot(page, 'upgrading');
  await page.locator('.md-select button').focus();
  await follow(page, '.md-select', '한국어', 'ko/upgrading/');
  await follow(page, '.md-tabs', '시작하기', 'ko/');
  await follow(page, '.md-sidebar--primary', '설치', 'ko/install/');
  await page.locator('.md-select button').focus();
  await follow(page, '.md-select', 'English', 'install/');
  await page.finish();
});

await test('links reach Korean anchors', async () => {
  const page = await visit('ko/install/');
  await follow(page, 'article', '설정', encodeURI('ko/operations/#설정-바꾸기'));
  equal(await page.locator(':target').getAttribute('id'), '설정-바꾸기');
  await page.finish();
});

await test('the front page shows Dibs, and leads to the deployment guide and the examples', async () => {
  const page = await visit('ko/');
  const recording = page.locator('article img[src*=rush]');
  equal(await recording.evaluate((image) => image.naturalWidth > 0), true, 'the recording has loaded');
  for (const hasText of ['cargo run -- demo', 'dibs.claim(', '한계']) {
    await page.locator('article :is(pre, h2)', { hasText }).waitFor();
  }
  await keepShot(page, 'front');
  await follow(page, 'article', '예제', 'ko/examples/');
  await page.goBack();
  await follow(page, 'article', '배포 파일', 'ko/deploy/');
  await page.locator(`a[href^="${REPOSITORY_FILES}/deploy/"]`).first().waitFor();
  await page.finish();
});

await test("a link to the README's limits stays on the site", async () => {
  const page = await visit('install/');
  await follow(page, 'article', 'limits of this version', '#limits');
  await page.finish();
});

await test('a page with a picture fits a phone', async () => {
  const page = await visit('ko/event-page/');
  await page.setViewportSize(sizes.phone);
  const picture = page.locator('article img').first();
  equal(await picture.evaluate((image) => image.naturalWidth > 0), true, 'the picture has loaded');
  equal(await page.evaluate(() => document.documentElement.scrollWidth), sizes.phone.width);
  await keepShot(page, 'phone');
  await page.finish();
});

await context.unroute(WORKER);
for (const [path, questions, searches] of [
  [
    '',
    {
      'what happens if the server crashes': ['failure-model', /server crashed/],
      'add more coupons during an event': ['quantities', /Add or remove coupons/],
      'set up https': ['production', /Set up HTTPS/],
      'how much memory do I need': ['operations', /How much memory/],
      'instance size': ['operations', /How much memory/],
      'how do I run a load test': ['crowd', /Run a load test/],
      Fargate: ['deploy', /Amazon ECS/],
    },
    { idempot: /idempotency/i, '--issue-rate': /^issue$/, draw: /^draw$/i },
  ],
  [
    'ko/',
    {
      도커로: ['install', /도커/],
      유효기간: ['changes', /유효 기간/],
      '부하테스트는 어떻게 하나요': ['crowd', /부하 테스트/],
      '처리량 조절': ['ledger', /처리량 조절/],
      '쿠폰 정합성': ['operations', /정합성/],
      '보상 트랜잭션': ['saga', /보상 트랜잭션/],
      '서버 사양': ['operations', /메모리/],
      '비밀번호 교체': ['operations', /비밀번호 교체/],
    },
    { 멱등성: /멱등성을/, 쿠폰: /쿠폰을/, 리밸런: /리밸런스/ },
  ],
]) {
  await test(`the search answers questions, and finds the start of a word in a guide first, at /${path}`, async () => {
    const page = await visit(path);
    for (const [question, [answer, hasText]] of Object.entries(questions)) {
      await page.locator('.md-search__input').fill(question);
      await page.keyboard.press('End');
      // The first result must be this page, with this section.
      const links = page.locator(`.md-search-result__item:first-child a[href*="/${path}${answer}/"]`);
      await links.locator('h2:visible', { hasText }).waitFor();
    }
    for (const [query, hasText] of Object.entries(searches)) {
      await page.locator('.md-search__input').fill(query);
      await page.keyboard.press('End');
      await page.locator('.md-search-result__link mark:visible', { hasText }).first().waitFor();
      await keepShot(page, `search-${query}`);
    }
    await page.locator('.md-search-result__link').first().click();
    await page.waitForURL(/\?h=/);
    equal(page.url().match(/\/(decisions|reference)\//), null, 'folder of the first result');
    equal(await page.locator('html').getAttribute('lang'), path ? 'ko' : 'en', 'language of the result');
    await page.finish();
  });
}

await browser.close();
finish();
