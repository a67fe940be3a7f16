// The till: scan or type a code, see one verdict, redeem, undo.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { equal, inspect, newVisitor, open, serve, test } from './kit.js';
import { claim, create, endingCoupon, heading, KEY, lacks, press, see, signIn, until } from './staff-kit.js';

const server = await serve([], KEY);
const { key } = await server.api('api-keys', { name: 'seongsu', role: 'till' });
await create(
  server,
  {
    id: 'latte',
    title: '봄 이벤트',
    stock: 50,
    choices: { store: ['seongsu', 'yeonnam'] },
    max_quantity: 2,
    valid_days: 7,
  },
  {
    benefit: { ko: '딸기 라떼 1잔 무료', en: 'A free strawberry latte' },
    conditions: ['매장 주문 시, 레귤러 사이즈'],
    names: { store: '매장', seongsu: '성수점', yeonnam: '연남점' },
  },
);
const shortCode = await endingCoupon(server, 'short', 'kim');

let customers = 0;
const win = async (store = 'seongsu', quantity = 1) =>
  (await claim(server, 'latte', `user-${++customers}`, { choice: { store }, quantity })).code;
const couponOf = (code) => server.api(`coupons/${code}`);

async function openTill(options = {}, ownKey = key) {
  const page = await open(`${server.url}/console/till`, { size: 'phone', ignore: /status of 4|net::ERR/, ...options });
  await signIn(page, ownKey);
  await page.getByLabel('계산대 이름').fill('1번 계산대');
  await page.getByLabel('매장', { exact: true }).selectOption('성수점');
  await press(page, '저장하고 시작');
  await heading(page, '쿠폰을 비춰 주세요');
  return page;
}

// A scanner types the code and Enter, wherever the focus is.
async function scan(page, code, verdict) {
  await page.keyboard.type(`${code}\n`);
  await see(page, code);
  await heading(page, verdict);
}

for (const size of ['phone', 'desk']) {
  await test(`a till types a code, redeems the coupon, and undoes that (${size})`, async () => {
    const code = await win('seongsu', 2);
    const page = await openTill({ size, theme: 'dark' });
    await page.reload();
    await press(page, '번호 직접 입력');
    await page.getByLabel('쿠폰 번호').fill(code.toLowerCase().replaceAll('-', ''));
    await press(page, '확인');
    await heading(page, '사용 가능');
    for (const text of ['딸기 라떼 1잔 무료', '매장 주문 시, 레귤러 사이즈', '2장', code]) await see(page, text);
    await lacks(page, 'user-');
    equal(
      /성수점.*기한.*유의사항\s+매장 주문 시/s.test(await page.locator('.till-body').innerText()),
      true,
      'terms come last',
    );
    await inspect(page, `till-usable-${size}`);
    await press(page, '사용 처리');
    await heading(page, '처리 완료');
    equal((await couponOf(code)).redeemed_by, '성수점 1번 계산대');
    await inspect(page, `till-redeemed-${size}`);
    await press(page, '다음 쿠폰 확인');
    await inspect(page, `till-scan-${size}`);
    await page.getByRole('button', { name: '최근 처리' }).click();
    await press(page, '되돌리기');
    await heading(page, '되돌림');
    equal((await couponOf(code)).state, 'won');
    await press(page, '이 쿠폰 다시 보기');
    await press(page, '사용 처리');
    await heading(page, '처리 완료');
    await page.finish();
  });
}

await test('a scanner needs no tap, and each coupon that cannot be used gets its reason', async () => {
  const [usable, used, cancelled, elsewhere] = [await win(), await win(), await win(), await win('yeonnam')];
  await server.api(`coupons/${used}/redeem`, { by: '성수점 2번 계산대' });
  await server.api(`coupons/${cancelled}/cancel`, { cancel_reason: 'abuse' });
  const page = await openTill();
  await scan(page, usable, '사용 가능');
  await page.getByRole('button', { name: '사용 처리', disabled: false }).focus();
  await scan(page, used, '이미 사용');
  equal((await couponOf(usable)).state, 'won', 'the Enter of the scanner presses no button');
  await see(page, '성수점 2번 계산대');
  await lacks(page, '되돌리기');
  await inspect(page, 'till-used');
  await scan(page, cancelled, '취소됨');
  await scan(page, elsewhere, '다른 매장');
  await see(page, '연남점 전용 쿠폰');
  await scan(page, '7K2M-Q9XD-4HPB', '없는 번호');
  await see(page, '숫자 0과 영문 O');
  await lacks(page, '발급한 적 없는');
  await inspect(page, 'till-unknown');
  await until(async () => (await couponOf(shortCode)).has_ended);
  await scan(page, shortCode, '기한 만료');
  await lacks(page, '사용 처리');
  await page.finish();
});

await test('a till without a store asks for it before it accepts the coupon of a store', async () => {
  const code = await win('yeonnam');
  const page = await openTill();
  const list = page.getByLabel('매장', { exact: true });
  await page.evaluate(() => localStorage.removeItem('dibs.till.store'));
  await page.keyboard.type(`${code}\n`);
  await see(page, '매장이 정해진 쿠폰입니다');
  equal(await list.locator('option').allInnerTexts(), ['골라 주세요', '성수점', '연남점', '목록에 없는 매장']);
  await list.selectOption('목록에 없는 매장');
  await page.getByLabel('매장 이름').fill('본점');
  await inspect(page, 'till-stores');
  await press(page, '저장하고 시작');
  await see(page, '본점에서는 사용할 수 없습니다');
  await press(page, '메뉴');
  await list.selectOption('연남점');
  await press(page, '저장하고 시작');
  await scan(page, code, '사용 가능');
  await page.finish();
});

await test('the server checks the store again when the till redeems', async () => {
  await create(server, { id: 'moved', stock: 1, choices: { store: ['a', 'b'] } }, { names: { a: '성수점' } });
  const { code } = await claim(server, 'moved', 'kim', { choice: { store: 'a' } });
  const page = await openTill();
  await scan(page, code, '사용 가능');
  await server.api('campaigns/moved/page', { names: { a: '연남점', b: '성수점' } }, 'PUT');
  await press(page, '사용 처리');
  await heading(page, '다른 매장');
  equal((await couponOf(code)).state, 'won');
  await page.finish();
});

await test('a till that was second, or comes after the last allowed use, redeems nothing', async () => {
  await create(server, { id: 'few', title: '선착순 사용', stock: 3, max_redemptions: 2 });
  const codes = [];
  for (const user of ['a', 'b', 'c']) codes.push((await claim(server, 'few', user)).code);
  const page = await openTill();
  for (const [shown, usedMeanwhile, verdict] of [
    [0, 0, '이미 사용'],
    [2, 1, '한도 소진'],
  ]) {
    await scan(page, codes[shown], '사용 가능');
    await server.api(`coupons/${codes[usedMeanwhile]}/redeem`, { by: '2번 계산대' });
    await press(page, '사용 처리');
    await heading(page, verdict);
  }
  await press(page, '다음 쿠폰 확인');
  await scan(page, codes[2], '한도 소진');
  await page.finish();
});

await test('a double tap does not hide a refusal, and the last success does not follow it', async () => {
  const [earlier, code] = [await win(), await win()];
  const page = await openTill({ context: await newVisitor({ size: 'phone' }) });
  await scan(page, earlier, '사용 가능');
  await press(page, '사용 처리');
  await heading(page, '처리 완료');
  await scan(page, code, '사용 가능');
  await server.api(`coupons/${code}/redeem`, { by: '2번 계산대' });
  const { x, y } = await page.getByRole('button', { name: '사용 처리', disabled: false }).boundingBox();
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(Date.now());
  // Like taps, these clicks do not count as a double click.
  await page.mouse.click(x + 50, y + 20);
  await heading(page, '이미 사용');
  await page.clock.runFor(400);
  await page.mouse.click(x + 50, y + 20);
  equal(await page.locator('h1').innerText(), '이미 사용', 'the verdict after the second tap');
  await page.clock.resume();
  await press(page, '다음 쿠폰 확인');
  await heading(page, '쿠폰을 비춰 주세요');
  await lacks(page, '최근 처리');
  await page.finish();
});

await test('a till cannot undo the redemption of another till with the same name', async () => {
  const code = await win();
  const [first, second] = [await openTill(), await openTill()];
  await scan(first, code, '사용 가능');
  await press(first, '사용 처리');
  await heading(first, '처리 완료');
  await scan(second, code, '이미 사용');
  await lacks(second, '되돌리기');
  await see(second, '이름이 같은 다른 계산대');
  // The first till still shows its button, when the redemption is no longer its own.
  await server.api(`coupons/${code}/unredeem`, { order: (await server.api(`coupons/${code}`)).order });
  await scan(second, code, '사용 가능');
  await press(second, '사용 처리');
  await heading(second, '처리 완료');
  await press(first, '되돌리기');
  await see(first, '되돌리지 않았습니다');
  equal((await couponOf(code)).state, 'redeemed');
  await first.finish();
  await second.finish();
});

await test('a code that two events have is told apart by the cashier', async () => {
  for (const [id, title] of [
    ['film', '영화 할인'],
    ['corn', '팝콘 무료'],
  ]) {
    await server.api(`campaigns/${id}/codes?allow_reuse=true`, 'PARTNER-0001\n');
    await create(server, { id, title, stock: 1, imported_codes: true });
    await claim(server, id, 'kim');
  }
  const page = await openTill();
  await scan(page, 'PARTNER-0001', '선택 필요');
  await inspect(page, 'till-ambiguous');
  await press(page, '팝콘 무료');
  await press(page, '사용 처리');
  await heading(page, '처리 완료');
  equal(
    [(await couponOf('PARTNER-0001?campaign=film')).state, (await couponOf('PARTNER-0001?campaign=corn')).state],
    ['won', 'redeemed'],
  );
  await page.finish();
});

await test('after a lost answer the till claims nothing, and finds out by asking or scanning again', async () => {
  const code = await win();
  const page = await openTill();
  const loseAnswer = (path) => page.route(path, (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await loseAnswer(/\/coupons\//);
  await scan(page, code, '확인 불가');
  await press(page, '다시 확인');
  for (const [path, button, state, verdict] of [
    [/\/redeem/, '사용 처리', 'redeemed', '처리 완료'],
    [/\/unredeem/, '되돌리기', 'won', '되돌림'],
  ]) {
    await loseAnswer(path);
    await press(page, button);
    await heading(page, '응답 없음');
    equal((await couponOf(code)).state, state);
    if (state === 'redeemed') await inspect(page, 'till-no-answer');
    await press(page, '다시 확인');
    await heading(page, verdict);
  }
  await scan(page, code, '사용 가능');
  await loseAnswer(/\/redeem/);
  await press(page, '사용 처리');
  await heading(page, '응답 없음');
  await page.reload();
  await heading(page, '쿠폰을 비춰 주세요');
  await page.keyboard.type(`${code}\n`);
  await see(page, code);
  equal(await page.locator('h1').innerText(), '처리 완료', 'the verdict of a new scan');
  await see(page, '아직 혜택을 제공하지 않았다면');
  await inspect(page, 'till-owed');
  // The benefit is owed only once.
  await scan(page, code, '이미 사용');
  await see(page, '이 계산대에서 처리한 쿠폰입니다');
  await page.finish();
});

// Replaces the camera with a film of a QR code that is held a little askew.
function filmOf({ width, path }) {
  const canvas = Object.assign(document.createElement('canvas'), { width: 640, height: 480 });
  const pen = canvas.getContext('2d');
  const draw = () => {
    pen.resetTransform();
    pen.fillStyle = '#ccc';
    pen.fillRect(0, 0, 640, 480);
    pen.translate(200, 70);
    pen.rotate(0.15);
    pen.scale(300 / width, 300 / width);
    pen.fillStyle = '#222';
    pen.fill(new Path2D(path));
  };
  draw();
  setInterval(draw, 100);
  navigator.mediaDevices.getUserMedia = async () => (globalThis.film = canvas.captureStream());
  return canvas.toDataURL('image/jpeg').split(',')[1];
}

await test('the camera reads a QR code, and without a camera a photo does', async () => {
  const code = await win();
  const page = await openTill();
  const photo = await page.evaluate(filmOf, (await server.api('symbols', { text: code })).qr);
  await press(page, '카메라 켜기');
  await heading(page, '사용 가능');
  await see(page, code);
  equal(await page.evaluate(() => globalThis.film.active), false, 'the camera is off during a verdict');
  // As on an address without HTTPS.
  await page.evaluate(() => delete Navigator.prototype.mediaDevices);
  await press(page, '사용하지 않고 닫기');
  const take = (buffer) =>
    page.getByLabel('사진으로 읽기').setInputFiles({ name: 'photo.jpg', mimeType: 'image/jpeg', buffer });
  await take(await page.screenshot({ type: 'jpeg' }));
  await see(page, '사진에서 QR 코드를 찾지 못했습니다');
  await inspect(page, 'till-photo');
  await take(Buffer.from(photo, 'base64'));
  await heading(page, '사용 가능');
  await page.finish();
});

await test('the menu of the till changes the language, and a revoked key leads to the sign-in', async () => {
  const code = await win();
  const page = await openTill({}, (await server.api('api-keys', { name: 'lost-phone', role: 'till' })).key);
  await press(page, '메뉴');
  await inspect(page, 'till-setup');
  await press(page, 'English');
  await press(page, 'Back');
  await scan(page, code, 'Valid');
  await see(page, 'A free strawberry latte');
  await inspect(page, 'till-usable-en');
  await server.api('api-keys/lost-phone', undefined, 'DELETE');
  await press(page, 'Redeem');
  await heading(page, 'Sign in');
  for (const text of ['The coupon was not redeemed', 'your key was revoked']) await see(page, text);
  await inspect(page, 'till-signed-out');
  equal((await couponOf(code)).state, 'won');
  await page.finish();
});

await test('the till, support and results follow a checkout in the table of the shop', async () => {
  const [ledger, table] = ['shop.db', 'table.toml'].map((name) => join(server.folder, name));
  const script = 'import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=60).executescript(sys.argv[2])';
  const sql = (statement) => execFileSync('python3', ['-c', script, ledger, statement]);
  sql('CREATE TABLE wallet (code TEXT, state TEXT)');
  writeFileSync(table, 'table = "wallet"\nkey = ["code"]\n[columns]\ncode = "code"\nstate = { issued = "NEW" }');
  const shop = await serve(['--ledger', `sqlite:${ledger}`, '--coupon-table', table, '--test-clock'], KEY);
  await create(shop, { id: 'web', title: '봄 이벤트', stock: 1 }, { benefit: '3,000원 할인' });
  const { code } = await claim(shop, 'web', 'kim');
  const page = await open(`${shop.url}/console/till`, { size: 'phone', ignore: /status of 4/ });
  await signIn(page, KEY);
  await page.getByLabel('계산대 이름').fill('1번 계산대');
  await press(page, '저장하고 시작');
  await heading(page, '쿠폰을 비춰 주세요');
  await scan(page, code, '쇼핑몰 전용');
  await inspect(page, 'till-in-shop');
  await shop.api('clock/advance', { seconds: 0 });
  const unknown = ['쇼핑몰 확인 필요', '사용 여부는 알 수 없습니다', '일부 쿠폰의 사용 여부를 확인하지 못했습니다'];
  for (const [statement, atTill, inSupport, inResults] of [
    ["UPDATE wallet SET state = 'USED'", '이미 사용', '쇼핑몰에서 사용했습니다', '100%'],
    ['DELETE FROM wallet', ...unknown],
    // The results keep their latest count.
    ['ALTER TABLE wallet RENAME TO away', ...unknown],
  ]) {
    sql(statement);
    await page.goto(`${shop.url}/console/till`);
    await heading(page, '쿠폰을 비춰 주세요');
    await scan(page, code, atTill);
    await page.goto(`${shop.url}/console/person#find=kim`);
    await see(page, inSupport);
    await page.goto(`${shop.url}/console/campaigns#campaign=web`);
    await see(page, inResults);
  }
  await page.finish();
  await shop.stop();
});

await server.stop();
