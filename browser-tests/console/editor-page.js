// The texts and pictures of an event: their limits, and that no failed save loses them.
import {
  confirm,
  field,
  fill,
  goTo,
  openEditor,
  press,
  refusedAt,
  saveDraft,
  showMore,
  shown,
  upload,
} from './editor-kit.js';
import { equal, serve, test } from './kit.js';
import { create, inspectBoth } from './staff-kit.js';

// With a public address, the page of a new event is not empty.
const server = await serve(['--public-url', 'https://event.example']);
const page = await openEditor(server, '#kind=once');
const stored = (part = '') => server.api(`campaigns/${page.url().split('=').at(-1)}${part}`);
const lines = (count, length) => Array(count).fill('가'.repeat(length));

// `fill` types line by line, which is slow for long lists.
const enter = (label, value) =>
  field(page, label).evaluate((control, text) => {
    control.value = text;
    control.dispatchEvent(new Event('input', { bubbles: true }));
  }, [value].flat().join('\n'));

await test('the name, logo and sign-in page of the shop are in the first view until they are set', async () => {
  const own = await serve(['--user-header', 'X-User-Id']);
  const first = await openEditor(own, '#kind=once');
  const areVisible = (...labels) => Promise.all(labels.map((label) => field(first, label).isVisible()));
  equal(await areVisible('쇼핑몰 이름', '로그인 페이지 주소', '이벤트 ID'), [true, true, true]);

  await create(own, { id: 'set', stock: 1 }, { shop: '모퉁이커피', sign_in_page: 'https://shop.example/login' });
  await goTo(first, 'copy=set');
  equal(await areVisible('쇼핑몰 이름', '로그인 페이지 주소'), [false, false]);
  await shown(first, '로고');
  await first.finish();
  await own.stop();
});

await test('each rejected field of a new page is corrected, and nothing else is lost', async () => {
  const text = ['가'.repeat(201), '200자', '가'.repeat(200)];
  const address = ['shop.example', 'https://로', 'https://shop.example'];
  const cases = [
    ['link', '쇼핑몰 주소', ...address],
    ['sign_in_page', '로그인 페이지 주소', ...address],
    ['pay', '결제 페이지 주소', ...address],
    ['url', '이벤트 페이지 주소', ...address],
    ['benefit', '고객이 받는 것', ...text],
    ['title', '고객에게 보이는 제목', ...text],
    ['shop', '쇼핑몰 이름', ...text],
    ['description', '메신저에 보이는 설명', ...text],
    ['conditions', '사용 조건', lines(45, 1000), '글이 너무 많습니다', []],
    ['conditions', '사용 조건', lines(1, 1001), '1,000자', lines(2, 1000)],
    ['steps', '사용 방법', lines(101, 1), '100줄', lines(100, 1)],
  ];
  await showMore(page);
  await fill(page, { '이벤트 이름': '단골 감사' });
  const expected = {};
  for (const [name, label, wrong, message, right] of cases) {
    await enter(label, wrong);
    await press(page, '임시 저장');
    await refusedAt(page, label, message);
    await enter(label, right);
    expected[name] = right;
  }
  await saveDraft(page);
  const offer = await stored('/page');
  for (const [name, value] of Object.entries(expected)) equal(offer[name], value, name);
});

await test('a rejected setting or name of an option is corrected', async () => {
  const definition = { id: 'named', title: '매장', stock: 5, choices: { store: ['a'] }, draft: true };
  await create(server, definition, { names: { a: '성수' } });
  await goTo(page, 'campaign=named');
  await showMore(page);
  for (const [label, wrong, message, right, question = label] of [
    ['이벤트 이름', '가'.repeat(300), '80자', '단골 감사'],
    ['라벨', '가'.repeat(50), '라벨은', '봄'],
    ['번호 형식', '?', '영문, 숫자', ''],
    ['매장 1 이름', '가'.repeat(201), '200자', '성수점', '고를 수 있는 목록'],
  ]) {
    await enter(label, wrong);
    await press(page, '임시 저장');
    await refusedAt(page, question, message);
    await enter(label, right);
  }
  await saveDraft(page);
  equal([(await stored()).title, (await stored('/page')).names], ['단골 감사', { a: '성수점' }]);
});

await test("typed texts are carried over to a colleague's version", async () => {
  await create(server, { id: 'both', title: '함께', stock: 5, draft: true }, { benefit: '커피' });
  await goTo(page, 'campaign=both');
  await fill(page, { '사용 조건': '1인 1회' });
  await server.api('campaigns/both/change', { stock: 7 });
  await server.api('campaigns/both/page', { benefit: '케이크' }, 'PUT');
  await press(page, '임시 저장');
  await shown(page.getByRole('main'), '그사이 다른 곳에서');
  await inspectBoth(page, 'editor-conflict');
  await press(page, '내 문구를 남기고 최신 내용 불러오기');
  await shown(page, '케이크');
  await saveDraft(page);
  const { benefit, conditions } = await stored('/page');
  equal([benefit, conditions, (await stored()).stock], ['케이크', ['1인 1회'], 7]);
});

// A shop's detail page, full of text.
async function uploadTall(width, height) {
  const url = await page.evaluate(
    (size) => {
      const context = Object.assign(document.createElement('canvas'), size).getContext('2d');
      context.font = '28px sans-serif';
      for (let y = 0; y < size.height; y += 70) context.fillText(`${y} 매장에서만 쓸 수 있습니다. `.repeat(3), 0, y);
      return context.canvas.toDataURL();
    },
    { width, height },
  );
  await upload(page, '이미지 올리기', 'tall.png', Buffer.from(url.split(',')[1], 'base64'));
}

await test('a tall picture keeps its width, or is rejected', async () => {
  await goTo(page, 'kind=once');
  await fill(page, { '고객이 받는 것': '커피' });
  await uploadTall(20, 33_000);
  await refusedAt(page, '대표 이미지', '선명하게 올릴 수 없습니다');
  await uploadTall(1080, 8000);
  const sizeOf = (image) => image.decode().then(() => [image.naturalWidth, image.naturalHeight]);
  equal(await page.getByRole('img', { name: '대표 이미지' }).evaluate(sizeOf), [1080, 8000]);
  await saveDraft(page);
});

await test("a publication without a response is not taken for a colleague's", async () => {
  await goTo(page, 'kind=once');
  await fill(page, { '고객이 받는 것': '커피' });
  await page.route('**/console/campaigns', (route) => route.fulfill({ contentType: 'text/html', body: '' }));
  await page.route(/publish$/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await confirm(page, '게시하기');
  await shown(page.getByRole('main'), '서버의 응답을 받지 못했습니다');
  await fill(page, { '사용 조건': '평일만' });
  await press(page, '게시하기');
  await press(page.getByRole('dialog'), '저장하기');
  await page.waitForURL(/&published/);
  const id = /campaign=([^&]+)/.exec(page.url())[1];
  equal((await server.api(`campaigns/${id}/page`)).conditions, ['평일만']);
});

await page.finish();
await server.stop();
