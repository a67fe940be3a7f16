// From the link to the till: the customers' address, personal links, safe defaults, and what support says.
import { execFileSync } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { field, fill, goTo, openEditor, saveDraft, showMore, upload } from './editor-kit.js';
import { equal, inspect, open, secretFile, serve, test } from './kit.js';
import { create, heading, inspectBoth, lacks, press, see, until } from './staff-kit.js';

const server = await serve(['--links-only']);
const at = (address, options) => open(`${server.url}/console/${address}`, { ignore: /status of 4/, ...options });
const tokenOf = async (id, user) => (await server.api(`campaigns/${id}/links`, { link_users: [user] })).links[0].token;
const claimWith = (token, id, body = {}, { url } = server) =>
  fetch(`${url}/v1/campaigns/${id}/claims`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}` },
    body: JSON.stringify(body),
  }).then((response) => response.json());
const recorded = (id, user, verdict, { api } = server) =>
  until(async () => (await api(`campaigns/${id}/presses?user=${user}`)).presses.find((one) => one.verdict === verdict));
const answersOf = (page) => page.locator('.texts p').allTextContents();
const includes = (text, part) => equal(text.includes(part), true, `${part} in ${text}`);
const savedId = (page) => page.url().split('=').at(-1);

async function chooseKind(page, kind) {
  await see(page, '값의 종류를 골라');
  await lacks(page, '링크 파일 내려받기');
  await field(page, '값의 종류').selectOption(kind);
}

const CUSTOMERS = `${process.env.EXAMPLES}/../crates/support/sheets/testdata/customers.xlsx`;
const UNZIP =
  'import sys, zipfile; z = zipfile.ZipFile(sys.argv[1]); print(*(z.read(n).decode() for n in z.namelist()))';

await test('a list of customers comes back with links that win, and links are withdrawn', async () => {
  await create(server, { id: 'gift', title: '단골 쿠폰', stock: 9 });
  const page = await at('campaigns#campaign=gift&tab=share');
  const dialog = page.getByRole('dialog');
  await see(page, '개인 링크로만');
  equal(await page.locator('.qr').count(), 0, 'QR codes with the address of the staff');

  await page.getByLabel('한 줄에 하나씩').fill('010-1111-2222\n1011112222');
  await press(page, '명단 확인');
  await field(dialog, '이벤트 페이지 주소').fill('events');
  await press(dialog, '주소 저장');
  await see(dialog, 'https://로 시작하는');
  await field(dialog, '이벤트 페이지 주소').fill(server.url);
  await press(dialog, '주소 저장');
  await field(page, '값의 종류').selectOption('전화번호');
  await see(page, '고객 1명의 링크를 만듭니다');
  equal((await server.api('campaigns/gift/page')).url, `${server.url}/e/gift`);

  await upload(page, '고객 명단', '단골.xlsx', readFileSync(CUSTOMERS));
  await press(page, '명단 확인');
  for (const text of ['<b>김</b>', '1990-01-05']) await see(page, text);
  equal(await field(page, '열 이름이 있는 행').inputValue(), '');
  await field(page, '열 이름이 있는 행').selectOption('3');
  await see(page, '고객을 구별할 열을 골라');
  await field(page, '고객을 구별할 열').selectOption('B 회원');
  await chooseKind(page, 'member');
  await see(page, '고객 5명의 링크를 만듭니다');
  await field(page, '고객을 구별할 열').selectOption('C 전화번호1');
  await chooseKind(page, 'phone');
  await see(page, '고객 2명의 링크를 만듭니다');
  const leftOut = await page.locator('.left-out :is(summary, p:last-child)').allTextContents();
  equal(leftOut, ['빈칸 1개', '6행', '쓸 수 없는 값 1개', '8행', '중복 1개', '7행', '숨긴 행 1개', '9행']);
  await inspect(page, 'links-preview');
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, '링크 파일 내려받기')]);
  await see(page, '고객 2명의 링크를 내려받았습니다');
  const cells = execFileSync('python3', ['-c', UNZIP, await file.path()], { encoding: 'utf8' });
  const [kim, lee] = new Set(cells.match(/(?<=\/e\/gift#token=)dl_[\w.-]+/g));
  equal([file.suggestedFilename(), (await claimWith(kim, 'gift')).user], ['단골-links.xlsx', '010-1111-2222']);

  await page.getByLabel('한 줄에 하나씩').fill('010-3333-4444');
  await press(page, '명단 확인');
  await chooseKind(page, 'member');
  await see(page, /같은 값의 종류를 골라.*종료하고 복사해/);
  await field(page, '값의 종류').selectOption('phone');
  await see(page, '당첨자도 또 받을 수 있습니다');

  await press(page, '한 사람 링크 폐기');
  await field(dialog, '전화번호나 고객 ID').fill('김민지');
  await press(dialog, '링크 폐기');
  await see(dialog, '아무것도 폐기하지 않았습니다');
  await field(dialog, '전화번호나 고객 ID').fill(' 01011112222 ');
  await press(dialog, '링크 폐기');
  await see(page.getByRole('main'), '01011112222 고객의 링크를 폐기했습니다');
  equal(
    [(await claimWith(kim, 'gift')).refused_token, (await claimWith(lee, 'gift')).verdict],
    ['link_withdrawn', 'won'],
  );
  await press(page, '모든 링크 폐기');
  await see(dialog, '종료하고 복사해');
  await press(dialog, '모든 링크 폐기');
  await see(page.getByRole('main'), '모든 링크를 폐기했습니다');
  equal((await claimWith(lee, 'gift')).refused_token, 'link_withdrawn');
  await lacks(page, 'undefined');
  await inspectBoth(page, 'links');
  await page.goto(`${server.url}/console/campaigns#campaign=gift&tab=history`);
  await see(page, /개인 링크 생성·내려받기 · \d/);
  await page.goto(`${server.url}/console/attention`);
  for (const text of ['개인 링크 생성', '개인 링크 폐기']) await see(page, text);
  await page.finish();
});

await test('a winner of an event that has ended can get a new link', async () => {
  await create(server, { id: 'over', stock: 2 }, { url: `${server.url}/e/over` });
  await claimWith(await tokenOf('over', 'han'), 'over');
  await server.api('campaigns/over/close', {});
  const page = await at('campaigns#campaign=over&tab=share');
  await page.getByLabel('한 줄에 하나씩').fill('han');
  await press(page, '명단 확인');
  await chooseKind(page, 'member');
  await see(page, '고객 1명의 링크를 만듭니다');
  await page.finish();
});

await test('the history names both benefits, and the header of an event that has opened at once says when', async () => {
  await create(server, { id: 'typo', stock: 1 }, { benefit: '5만원권' });
  await server.api('campaigns/typo/page', { benefit: '5천원권' }, 'PUT');
  await server.api('campaigns/typo/recall', { recall_reason: '오류' });
  const page = await at('campaigns#campaign=typo&tab=history');
  await see(page, '혜택: 5만원권 → 5천원권');
  await see(page.locator('.title.event p'), /^5천원권 · \d+월 \d+일.* 오픈$/);
  await page.finish();
});

await test('an event that needs facts says why it has no links', async () => {
  await create(server, { id: 'gold', stock: 1, require: { grade: ['gold'] } }, { url: `${server.url}/e/gift` });
  const page = await at('campaigns#campaign=gold', { lang: 'en', size: 'phone' });
  await see(page, 'does not lead to the event');
  await see(page, 'Nobody can take part');
  await press(page, 'Share');
  await page.getByLabel('paste one phone number').fill('kim');
  await press(page, 'Check list');
  await see(page, 'which a link cannot carry');
  await page.goto(`${server.url}/console/editor#copy=gold`);
  await fill(page, { 'What customers get': 'Gold' });
  await press(page, 'Publish');
  await see(page.getByRole('dialog'), 'Nobody can take part');
  await press(page, 'Keep editing');
  await press(page, 'Save draft');
  await page.waitForURL(/#campaign=/);
  await page.goto(`${server.url}/console/campaigns#campaign=${savedId(page)}`);
  await press(page, 'Publish');
  await see(page.getByRole('dialog'), 'Nobody can take part');
  await page.finish();
});

await test('support names the store and when it sold out, and withdraws a link', async () => {
  const names = { store: '매장', seongsu: { ko: '성수점', en: 'Seongsu' } };
  const rules = { choices: { store: ['seongsu', 'yeonnam'] }, limits: [{ per: ['store'], max: 1 }] };
  await create(server, { id: 'latte', title: '라떼', stock: 2, ...rules }, { names });
  const [ann, bob, eve] = await Promise.all(['ann', 'bob', 'eve'].map((user) => tokenOf('latte', user)));
  for (const token of [ann, bob]) await claimWith(token, 'latte', { choice: { store: 'seongsu' } });
  const soldOut = new Date((await recorded('latte', 'bob', 'sold_out')).sold_out_at);
  const time = soldOut.toLocaleTimeString('en-GB', { timeZone: 'Asia/Seoul' });
  const page = await at('person#find=bob');
  await heading(page, '수량이 소진된 뒤에 눌렀습니다');
  const [korean, english] = await answersOf(page);
  equal(new RegExp(`성수점 쿠폰은 .* ${time}\\.\\d+에 모두 나갔어요`).test(korean), true, korean);
  equal(new RegExp(`for Seongsu was claimed on .* at ${time}`).test(english), true, english);
  equal(korean.match(/니다/), null, 'another style of speech');
  await inspect(page, 'person-store');

  await page.goto(`${server.url}/console/person#find=eve&campaign=latte`);
  await see(page, 'eve · 라떼');
  includes((await answersOf(page))[0], '링크를 다시 보내 드릴게요');
  await lacks(page, '다른 아이디');
  await see(page.locator('.answer + section'), '링크 복사');
  await press(page, '링크 폐기');
  await press(page.getByRole('dialog'), '링크 폐기');
  await see(page.getByRole('main'), '에 링크를 폐기했습니다');
  await claimWith(eve, 'latte', { choice: { store: 'yeonnam' } });
  await recorded('latte', 'eve', 'link_withdrawn');
  await page.reload();
  await heading(page, '폐기된 링크로 접속했습니다');
  includes((await answersOf(page))[0], '저희가 링크를 폐기한 뒤라');
  await page.finish();
});

await test('an expired login is in the checks and in the reply, and a new event has the public address', async () => {
  const [secret, file] = ['a secret that is long enough for a login', secretFile()];
  writeFileSync(file, secret);
  // The page of this address is the first server's, which has no such event.
  const shop = await serve(['--jwt-user-claim=sub', '--jwt-hmac-secret-file', file, '--public-url', server.url]);
  const jwt = (seconds) => {
    const parts = [{ alg: 'HS256' }, { sub: 'kim', exp: Math.floor(Date.now() / 1000) + seconds }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
  };
  const unguarded = { hold_seconds: 600, service_confirms: false };
  await create(shop, { id: 'pay', title: '특가', stock: 1, ...unguarded }, { url: `${shop.url}/old/e/pay` });
  await claimWith(jwt(-600), 'pay', {}, shop);
  await recorded('pay', 'kim', 'token_expired', shop);
  const page = await open(`${shop.url}/console/person#find=kim`, { ignore: /status of 401/ });
  await heading(page, '로그인이 만료되어 거절되었습니다');
  includes((await answersOf(page))[1], 'your session had expired');
  await page.goto(`${shop.url}/console/campaigns#campaign=pay`);
  for (const text of ['고객이 로그인할 수 없습니다', '결제 없이 확정할 수 있습니다']) await see(page, text);
  await page.goto(`${shop.url}/console/editor#copy=pay`);
  await field(page, '고객이 받는 것').waitFor();
  await showMore(page);
  await fill(page, { '로그인 페이지 주소': `${shop.url}/sign-in` });
  await saveDraft(page);
  const { url, sign_in_page: signIn } = await shop.api(`campaigns/${savedId(page)}/page`);
  equal([url, signIn], [`${server.url}/e/${savedId(page)}`, `${shop.url}/sign-in`]);
  await page.finish();
  await shop.stop();
});

await test('a new event needs the payment server to confirm, and has the language of its maker', async () => {
  const plain = await serve();
  const page = await openEditor(plain, '#kind=pay');
  equal(await field(page, '결제 서버만 확정 가능').isVisible(), true);
  await fill(page, { '고객이 받는 것': '특가' });
  await saveDraft(page);
  const read = (part = '') => plain.api(`campaigns/${savedId(page)}${part}`);
  const { language, url } = await read('/page');
  equal([(await read()).service_confirms, language, url], [true, 'ko', undefined]);

  await goTo(page, 'kind=choice');
  await showMore(page);
  await fill(page, { '결제 제한 시간': 5, '매장 1 이름': 'Soho' });
  await press(page, 'English');
  await fill(page, { 'What customers get': 'Half price' });
  await press(page, 'Save draft');
  await see(page, 'Saved just now');
  const english = await read('/page');
  equal([(await read()).service_confirms, english.language], [true, 'en']);
  equal(english.names, { store: { ko: '매장', en: 'Store' } });
  await page.finish();
  await plain.stop();
});

await server.stop();
