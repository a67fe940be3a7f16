// Support: find a person in all events, tell the truth about them, cancel a coupon, erase a user.
import { execFileSync, spawn } from 'node:child_process';
import { once as nextEvent } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { equal, inspect, newVisitor, open, secretFile, serve, test } from './kit.js';
import {
  claim,
  couponsOfLoweredLimit,
  create,
  endingCoupon,
  heading,
  inMs,
  inspectBoth,
  KEY,
  lacks,
  press,
  see,
  signIn,
  until,
} from './staff-kit.js';

const server = await serve();
const openPerson = (size = 'desk') => open(`${server.url}/console/person`, { size, ignore: /status of [45]|net::ERR/ });
const recorded = (id, user) =>
  until(async () => (await server.api(`campaigns/${id}/presses?user=${user}`)).presses.length > 0);
const answerOf = (page) => page.getByText('안녕하세요, 고객님').innerText();
const stepsOf = (page) => page.locator('.steps b').allInnerTexts();
const timeOf = (page, step) => page.locator('.steps li', { hasText: step }).locator('time').getAttribute('datetime');
const includes = (text, part) => equal(text.includes(part), true, `${part} in ${text}`);

async function find(page, text, verdict) {
  const before = await page.getByRole('heading', { level: 1 }).elementHandle();
  await page.getByRole('searchbox').fill(text);
  await press(page, '찾기');
  await before.waitForElementState('hidden');
  await heading(page, verdict);
}

// A server on an existing data directory.
async function serveFolder(data) {
  const args = ['serve', '--data', data, '--listen', '127.0.0.1:0'];
  const child = spawn(process.env.DIBS, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  process.once('exit', () => child.kill());
  const [line] = await nextEvent(createInterface(child.stdout), 'line');
  const url = line.split(' ').at(-1);
  const api = async (path, body) =>
    (await fetch(`${url}/v1/${path}`, body && { method: 'POST', body: JSON.stringify(body) })).json();
  return { url, api, stop: () => child.kill() && nextEvent(child, 'exit') };
}

// Two people enter a draw for one coupon. On a busy machine, its window may end before they do.
async function enterDraw(name, rulesFor) {
  for (let seconds = 2; ; seconds *= 2) {
    const id = `${name}-${seconds}`;
    const users = [`${id}-a`, `${id}-b`];
    await create(draws, { id, title: '한정판 추첨', draw_seconds: seconds, opens_at: inMs(0), ...rulesFor(seconds) });
    const entries = await Promise.all(users.map((user) => claim(draws, id, user)));
    if (entries.every((entry) => entry.draw_entry)) return { id, users };
  }
}

// A draw waits some seconds for its seed, so these begin before the other tests. A server cannot erase before a round.
const draws = await serve();
const once = await enterDraw('once', () => ({ stock: 1, waitlist: 5 }));
const daily = await enterDraw('daily', (seconds) => ({
  stock: 2,
  limits: [{ per: ['round'], max: 1 }],
  rounds: { every_seconds: seconds + 20, count: 100 },
}));
const endedCode = await endingCoupon(server, 'short', 'slow');

for (const size of ['phone', 'desk']) {
  await test(`support finds a person in all events, cancels a coupon, and erases the user (${size})`, async () => {
    const [user, latte, bread] = [`jiwoo-${size}@example.com`, `latte-${size}`, `bread-${size}`];
    await create(
      server,
      { id: latte, title: '봄 이벤트', stock: 9, choices: { size: ['레귤러', '라지'] }, per_user_limit: 2 },
      { benefit: '딸기 라떼 1잔 무료' },
    );
    await create(server, { id: bread, title: '소금빵 증정', stock: 9 });
    const first = await claim(server, latte, user, { choice: { size: '레귤러' } });
    const second = await claim(server, latte, user, { choice: { size: '라지' } });
    await claim(server, bread, user);
    await server.api(`coupons/${second.code}/redeem`, { by: '성수점' });
    const page = await openPerson(size);
    await find(page, first.code.toLowerCase(), '당첨되었습니다');
    includes(await answerOf(page), first.code);
    const coupons = page.getByRole('region', { name: '이 고객의 쿠폰' });
    equal(await coupons.getByRole('link').count(), 3);
    await (size === 'phone' ? inspectBoth : inspect)(page, `person-won-${size}`);
    await press(page, '쿠폰 취소');
    await page.getByRole('dialog').getByLabel('부정 참여').check();
    await press(page.getByRole('dialog'), '쿠폰 취소');
    await heading(page, '쿠폰이 취소되었습니다');
    await see(page, '취소 사유: 부정 참여');
    await coupons.getByRole('link', { name: '사용 완료' }).click();
    await heading(page, '당첨되었고, 사용했습니다');
    await page.getByRole('region', { name: '참여한 이벤트' }).getByRole('link', { name: '소금빵 증정' }).click();
    await heading(page, '당첨되었습니다');

    await press(page, '개인정보 삭제');
    await inspect(page, `person-erase-${size}`);
    await press(page, '영구 삭제');
    await heading(page, '개인정보를 삭제했습니다');
    includes((await server.api(`coupons/${second.code}`)).user, 'erased:');
    equal(page.url().includes('jiwoo'), false, 'the address has the id');
    await find(page, second.code, '당첨되었고, 사용했습니다');
    await coupons.getByRole('link', { name: '취소됨' }).click();
    await heading(page, '쿠폰이 취소되었습니다');
    await see(page, '삭제된 고객 · 봄 이벤트');
    await lacks(page, 'erased:');
    equal(await page.getByRole('searchbox').inputValue(), '');
    await page.finish();
  });
}

await test('the headline and the reply for a cancelled coupon say that another one is still valid', async () => {
  const { valid, cancelled } = await couponsOfLoweredLimit(server, 'lowered', 'twice');
  const page = await openPerson('phone');
  for (const text of ['twice', cancelled.code]) {
    await find(page, text, '쿠폰이 취소되었습니다. 다른 쿠폰 1장은 유효합니다');
    includes(await answerOf(page), '다른 쿠폰 1장은 그대로 유효해요');
    equal((await answerOf(page)).includes(valid.code), text === 'twice', 'the reply has the valid code');
  }
  await inspectBoth(page, 'person-still-valid');
  await page.finish();
});

await test('a similar winner with two coupons is listed once', async () => {
  await couponsOfLoweredLimit(server, 'alike', 'alike1');
  equal((await server.api('people?find=alike2&campaign=alike')).similar, ['alike1']);
});

await test('an erasure that leaves something, or cannot begin, is no success', async () => {
  await create(server, { id: 'named', title: 'For minsu@example.com', stock: 1 });
  await claim(server, 'named', 'minsu@example.com');
  const page = await openPerson('phone');
  await find(page, 'minsu@example.com', '당첨되었습니다');
  await create(server, {
    id: 'soon',
    title: '4분 특가',
    stock: 9,
    opens_at: inMs(-1000),
    rounds: { every_seconds: 240, count: 9 },
  });
  await press(page, '개인정보 삭제');
  await press(page, '영구 삭제');
  await see(page, '10분 안에 오픈하는 이벤트가 있어');
  await page.getByRole('link', { name: /‘4분 특가’, .*\d\d:\d\d 오픈/ }).waitFor();
  await see(page, '이벤트를 종료한 뒤에');
  await inspectBoth(page, 'person-erase-refused');
  await server.api('campaigns/soon/close', {});
  await press(page, '다시 삭제');
  await press(page, '영구 삭제');
  await heading(page, '일부가 지워지지 않았습니다');
  await inspect(page, 'person-erased-partly');
  await page.finish();
});

await test('who pressed too late or too early gets the reason, also after a newer event has opened', async () => {
  await create(server, { id: 'noon', title: '정오 쿠폰', stock: 1, opens_at: inMs(36e5) });
  await claim(server, 'noon', 'early');
  await server.api('campaigns/noon/change', { opens_at: inMs(300) });
  await until(async () => (await server.api('campaigns/noon')).state === 'open');
  for (const user of ['first', 'late', 'late']) await claim(server, 'noon', user);
  await recorded('noon', 'late');
  await create(server, { id: 'newer', title: '새 쿠폰', stock: 1 });
  const page = await openPerson();
  await inspect(page, 'person-start');
  await find(page, 'late', /늦었습니다$/);
  includes(await answerOf(page), '2번째로');
  await inspectBoth(page, 'person-late');
  await page.getByLabel('이벤트', { exact: true }).selectOption('새 쿠폰');
  await heading(page, '이 이벤트에서는 누른 기록이 없습니다');
  includes(await answerOf(page), '‘새 쿠폰’');
  await find(page, 'early', '오픈 전에만 눌렀습니다');
  await find(page, '<img src=x onerror=alert(1)>', /기록을 찾지 못했습니다$/);
  await lacks(page, '고객님');
  equal(await page.locator('main img').count(), 0, 'a user id is text');
  await inspect(page, 'person-none');
  // The event page gives no button to a customer who fails a condition.
  await create(server, { id: 'gold', title: '골드 전용', stock: 1, require: { grade: ['gold'] } });
  await find(page, 'silver', '‘silver’ 기록을 찾지 못했습니다');
  await page.getByLabel('이벤트', { exact: true }).selectOption('골드 전용');
  await heading(page, '이 이벤트에 접수된 기록이 없습니다');
  await page.finish();
});

await test('an expired coupon, a limit, a choice, a round and a code of two events get true texts', async () => {
  const limits = [
    { per: ['item'], max: 1 },
    { per: ['device'], max: 1 },
  ];
  await create(server, { id: 'gift', title: '사은품', stock: 9, choices: { item: ['mug', 'bag'] }, limits });
  for (const [user, item, device] of [
    ['ann', 'mug', 'a'],
    ['bob', 'mug', 'b'],
    ['twin', 'bag', 'a'],
  ]) {
    await claim(server, 'gift', user, { choice: { item }, facts: { device } });
  }
  const rounds = { every_seconds: 86400, count: 5 };
  await create(server, {
    id: 'days',
    stock: 5,
    rounds,
    opens_at: inMs(-50 * 36e5),
    limits: [{ per: ['round'], max: 1 }],
  });
  for (const user of ['quick', 'second']) await claim(server, 'days', user);
  for (const id of ['film', 'corn']) {
    await server.api(`campaigns/${id}/codes?allow_reuse=true`, 'PARTNER-0001\n');
    await create(server, { id, stock: 1, imported_codes: true });
    await claim(server, id, `${id}-fan`);
  }
  await recorded('days', 'second');
  await until(async () => (await server.api(`coupons/${endedCode}`)).has_ended);
  const page = await openPerson();
  await find(page, endedCode, '쿠폰의 기한이 지났습니다');
  for (const text of ['사용하실 수 있어요', '쿠폰 취소']) await lacks(page, text);
  await find(page, 'bob', '수량이 소진된 뒤에 눌렀습니다');
  includes(await answerOf(page), 'mug 쿠폰은');
  await find(page, 'twin', '다른 고객이 같은 기기 정보로 참여했습니다');
  await find(page, 'second', /^\d.*일 수량이 소진된 뒤에 눌렀습니다$/);
  await find(page, 'PARTNER-0001', '여러 이벤트에 같은 번호가 있습니다');
  await page.getByRole('link', { name: 'corn-fan' }).click();
  await heading(page, '당첨되었습니다');
  await see(page, 'corn-fan · corn');
  await page.finish();
});

await test('the previous customer leaves the screen as soon as another search begins', async () => {
  await create(server, { id: 'pair', stock: 2 });
  for (const user of ['park', 'lee']) await claim(server, 'pair', user);
  const page = await openPerson('phone');
  await find(page, 'park', '당첨되었습니다');
  const held = new Promise((resolve) => {
    page.route('**/people?find=lee', resolve);
  });
  await find(page, 'lee', '찾는 중입니다');
  for (const text of ['park', '쿠폰 취소', '고객님']) await lacks(page, text);
  await (await held).continue();
  await see(page, 'lee · pair');
  await page.finish();
});

await test('the history has the time of a cancellation, and says if the customer did it', async () => {
  const shop = await serve(['--user-header', 'X-User']);
  await create(shop, { id: 'mug', stock: 3, service_cancels: false });
  const asKim = (path) =>
    fetch(`${shop.url}/v1/campaigns/mug/${path}`, { method: 'POST', headers: { 'x-user': 'kim' } });
  const { code } = await (await asKim('claims')).json();
  equal((await asKim('claims/me/cancel')).status, 200);

  const page = await open(`${shop.url}/console/person#find=kim`, { ignore: /status of 4/ });
  await see(page, '고객이 직접 취소');
  equal(await timeOf(page, '쿠폰 취소'), (await shop.api(`coupons/${code}`)).cancelled_at);
  await page.finish();
  await shop.stop();
});

await test('a reply promises no coupon whose row the table rejects', async () => {
  const [ledger, table] = ['rejecting.db', 'rejecting.toml'].map((name) => join(server.folder, name));
  const script = 'import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=60).executescript(sys.argv[2])';
  const wallet = `CREATE TABLE wallet (code TEXT, member TEXT);
    CREATE TRIGGER gone BEFORE INSERT ON wallet WHEN new.member = 'kim' BEGIN SELECT RAISE(ABORT, 'no member'); END`;
  execFileSync('python3', ['-c', script, ledger, wallet]);
  const columns = '[columns]\ncode = "code"\nmember = "user"';
  writeFileSync(table, `table = "wallet"\nkey = ["code"]\ncheckout_in_shop = false\n${columns}`);
  const shop = await serve(['--ledger', `sqlite:${ledger}`, '--coupon-table', table]);
  await create(shop, { id: 'mug', stock: 3, service_cancels: false });
  const { code } = await claim(shop, 'mug', 'kim');
  await until(async () => (await shop.api(`coupons/${code}`)).issuance?.refused);

  const page = await open(`${shop.url}/console/person#find=kim`, { ignore: /status of 4/ });
  await heading(page, '당첨되었지만 쿠폰이 아직 저장되지 않았습니다');
  includes(await answerOf(page), '아직 쿠폰함에 들어가지 않았어요');
  await page.finish();
  await shop.stop();
});

await test('an answer names the usable coupons, and a refused cancellation shows the redemption', async () => {
  await create(server, { id: 'three', stock: 3, per_user_limit: 3, choices: { size: ['s', 'm', 'l'] } });
  const codes = [];
  for (const size of ['s', 'm', 'l']) codes.push((await claim(server, 'three', 'choi', { choice: { size } })).code);
  await server.api(`coupons/${codes[2]}/cancel`, {});
  const page = await openPerson('phone');
  await find(page, 'choi', '쿠폰이 취소되었습니다. 다른 쿠폰 2장은 유효합니다');
  for (const code of codes) includes(await answerOf(page), code);
  await find(page, codes[0], '당첨되었습니다');
  equal((await answerOf(page)).includes(codes[1]), false, 'one code reveals another');
  await see(page, '되돌린 기록은 여기에 나오지 않습니다');
  await press(page, '쿠폰 취소');
  await server.api(`coupons/${codes[0]}/redeem`, { by: 'web', order: 'A-1001' });
  await press(page.getByRole('dialog'), '쿠폰 취소');
  await see(page.getByRole('dialog'), '온라인 주문');
  await page.keyboard.press('Escape');
  await heading(page, '당첨되었고, 사용했습니다');
  await see(page, '주문 번호 A-1001');
  await inspect(page, 'person-order');
  await find(page, 'A-1001', '쿠폰이 취소되었습니다. 다른 쿠폰 1장은 유효합니다');
  await see(page, '주문 번호 A-1001');
  await find(page, 'A-1002', '‘A-1002’ 기록을 찾지 못했습니다');
  await page.getByLabel('고객 ID 또는 쿠폰 번호').waitFor();
  await inspectBoth(page, 'person-nowhere');
  await page.finish();
});

await test('a win from the waitlist has its own time, and a refused quantity is not called sold out', async () => {
  await create(server, { id: 'queue', stock: 1, waitlist: 5, hold_seconds: 1 });
  // On a busy machine, the reservation may end before its payment.
  await until(async () => {
    await claim(server, 'queue', 'w1');
    return (await server.api('campaigns/queue/claims/w1/confirm', { order: 'A-1' })).code;
  });
  await claim(server, 'queue', 'w2');
  await server.api('campaigns/queue/claims/w1/cancel', { order: 'A-1' });
  const won = await until(async () =>
    (await server.api('people?find=w2')).claims.find(({ state }) => state === 'expired'),
  );
  await create(server, { id: 'mugs', stock: 1, max_quantity: 2, per_user_limit: 2, choices: { item: ['mug'] } });
  await claim(server, 'mugs', 'two', { choice: { item: 'mug' }, quantity: 2 });
  await recorded('mugs', 'two');
  const page = await openPerson('phone');
  await find(page, 'w2', '시간 안에 결제하지 않았습니다');
  equal(await timeOf(page, '대기 순서가 되어 당첨'), won.decided_at);
  equal((await stepsOf(page)).at(-1), '결제 시간 초과');
  await page.locator('.steps').scrollIntoViewIfNeeded();
  await inspect(page, 'person-promoted');
  await find(page, 'two', '신청한 수량만큼 남아 있지 않았습니다');
  includes(await answerOf(page), '신청하신 수량만큼');
  await page.finish();
});

await test('a till chooses among the events of a code, and sees no whole user id', async () => {
  const keyed = await serve([], KEY);
  for (const id of ['film', 'corn']) {
    await keyed.api(`campaigns/${id}/codes?allow_reuse=true`, 'PARTNER-0001\n');
    await create(keyed, { id, stock: 1, imported_codes: true });
    await claim(keyed, id, `${id}-fan`);
  }
  const page = await open(`${keyed.url}/console/person`, { size: 'phone', ignore: /status of 409/ });
  await signIn(page, (await keyed.dibs('key', 'create', 'counter', '--role', 'till')).trim());
  await heading(page, '어떤 고객을 찾으시나요?');
  await find(page, 'PARTNER-0001', '여러 이벤트에 같은 번호가 있습니다');
  await lacks(page, '-fan');
  await page.getByRole('link', { name: 'corn' }).click();
  await see(page, 'co••• · corn');
  await lacks(page, '-fan');
  await page.finish();
  await keyed.stop();
});

await test('after a restore, no answer claims to know what the backup lacks', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dibs-restore-'));
  const [copy, data] = [join(folder, 'copy'), join(folder, 'data')];
  await create(server, { id: 'saved', stock: 10 });
  await claim(server, 'saved', 'kept');
  execFileSync(process.env.DIBS, ['backup', '--data', server.folder, '--to', copy], { stdio: 'pipe' });
  const [lost, proven] = [await claim(server, 'saved', 'lost'), await claim(server, 'saved', 'proven')];
  execFileSync(process.env.DIBS, ['restore', '--data', data, copy], { stdio: 'pipe' });
  const restored = await serveFolder(data);
  await restored.api('take-over/receipts', { receipts: [proven.receipt] });
  await restored.api('campaigns/saved/resume', { missing_wins: 8 });
  await claim(restored, 'saved', 'newcomer');
  await until(async () => (await restored.api('campaigns/saved/presses?user=newcomer')).presses.length > 0);
  const page = await open(`${restored.url}/console/person`, { size: 'phone' });
  await find(page, 'newcomer', '발급할 수 있는 쿠폰이 없었습니다');
  for (const text of ['앞서', '마지막 쿠폰']) await lacks(page, text);
  await find(page, lost.code, /기록을 찾지 못했습니다$/);
  await see(page, '백업에서 복원했습니다');
  await page.goto(`${restored.url}/console/person#find=lost&campaign=saved`);
  await heading(page, '당첨 여부를 알 수 없습니다');
  includes(await answerOf(page), '당첨 기록이 빠졌을 수 있어요');
  await inspectBoth(page, 'person-restored');
  // Only a shared ledger gives a redemption back.
  await restored.api(`coupons/${proven.code}/redeem`, { by: 'web' });
  const json = await restored.api('people?find=proven');
  json.claims[0].api_key = 'take-over';
  await page.route('**/people?find=proven', (route) => route.fulfill({ json }));
  await find(page, 'proven', '당첨되었고, 사용했습니다');
  await see(page, '복원 뒤 복구한 기록');
  await lacks(page, 'take-over');
  await page.finish();
  await restored.stop();
  rmSync(folder, { recursive: true });
});

await test('support explains a claim that was not eligible, and leaves the use of a partner’s code open', async () => {
  await create(server, { id: 'vips', title: 'VIP 쿠폰', stock: 5, require: { grade: ['vip'] } });
  await claim(server, 'vips', 'basic-member', { facts: { grade: 'basic' } });
  await recorded('vips', 'basic-member');
  const page = await openPerson();
  await find(page, 'basic-member', '참여 조건에 맞지 않았습니다');
  includes(await answerOf(page), '참여 조건(등급)');

  await server.api('campaigns/partner-gift/codes', 'PARTNER-GIFT-1\n');
  await create(server, { id: 'partner-gift', title: '제휴 선물', stock: 1, imported_codes: true });
  await claim(server, 'partner-gift', 'gifted');
  await find(page, 'gifted', '당첨되었습니다');
  includes(await answerOf(page), '사용 여부는 제휴사에서');
  await lacks(page, '사용하지 않았습니다');

  await server.api('campaigns/partner-gift/codes', 'PARTNER-GIFT-2\n');
  await page.reload();
  await press(page, '재발급');
  await page.getByRole('dialog').getByRole('combobox').selectOption('leaked_code');
  await press(page, '다음');
  await see(page, '제휴사에 폐기를 요청해 주세요');
  await page.finish();
});

await server.stop();

await test('people in a draw have entered, and are not waiting', async () => {
  await create(draws, { id: 'lot', title: '운동화 추첨', stock: 1, draw_seconds: 900, opens_at: inMs(-1000) });
  await claim(draws, 'lot', 'hopeful');
  const page = await open(`${draws.url}/console/person`);
  await find(page, 'hopeful', '응모했습니다');
  await lacks(page, '대기');
  await page.goto(`${draws.url}/console/live#campaign=lot`);
  await see(page, '응모를 받고 있습니다');
  await lacks(page, '선착순');
  await page.finish();
});

await test('support sees that somebody else has used the card of a refused entry', async () => {
  const rules = { stock: 1, draw_seconds: 900, opens_at: inMs(-1000), limits: [{ per: ['card'], max: 1 }] };
  await create(draws, { id: 'cards', title: '운동화 추첨', ...rules });
  const enter = async (user) => (await claim(draws, 'cards', user, { facts: { card: 'c-1' } })).verdict;
  equal([await enter('holder'), await enter('sharer')], ['waitlisted', 'limit_reached']);
  await until(async () => (await draws.api('campaigns/cards/presses?user=sharer')).presses.length > 0);
  const page = await open(`${draws.url}/console/person`);
  await find(page, 'sharer', '다른 고객이 같은 카드 정보로 참여했습니다');
  includes(await answerOf(page), '다른 아이디가 같은 카드 정보로');
  await see(page, '다른 고객이 쓴 카드');
  await lacks(page, 'holder');
  await inspectBoth(page, 'person-card');
  await press(page.getByRole('banner'), 'English');
  await heading(page, 'Someone else already used this card');
  await page.finish();
});

// The flags of each way in which customers log in, and the headers that a signed-in customer's browser then has.
const LOGINS = {
  'a backend': [[], {}],
  'personal links': [['--links-only'], {}],
  'a proxy': [['--user-header', 'X-User'], { 'X-User': 'minji' }],
  'a JWT': [['--jwt-user-claim=sub', '--jwt-hmac-secret-file', secretFile()], {}],
};

for (const [login, [flags, headers]] of Object.entries(LOGINS)) {
  await test(`support staff who are customers too see and help the customer, with ${login}`, async () => {
    const shop = await serve(flags, KEY);
    const codes = {};
    for (const [id, user] of [
      ['older', 'kim'],
      ['newer', 'kim'],
      ['own', 'minji'],
    ]) {
      await create(shop, { id, stock: 5 });
      codes[id] = (await claim(shop, id, user)).code;
    }
    const { key } = await shop.api('api-keys', { name: 'desk', role: 'support' });
    const context = await newVisitor();
    await context.setExtraHTTPHeaders(headers);
    const page = await open(`${shop.url}/console/person`, { context, ignore: /status of [45]/ });
    await signIn(page, key);
    await page.getByRole('searchbox').waitFor();
    await find(page, 'kim', '당첨되었습니다');

    const answer = await answerOf(page);
    equal(
      [codes.older, codes.newer, codes.own].map((code) => answer.includes(code)),
      [true, true, false],
      answer,
    );
    const offered = await Promise.all(
      ['cancel', 'grant', 'erase'].map((name) => page.locator(`[data-do=${name}]`).count()),
    );
    equal(offered, [1, 1, 0]);
    await page.finish();
    await shop.stop();
  });
}

await test('people who were not drawn have lost, also in an earlier round', async () => {
  const page = await open(`${draws.url}/console/person`);
  for (const [{ id, users }, text] of [
    [once, '추첨에 응모해'],
    [daily, '1회차 추첨에 응모해'],
  ]) {
    await until(async () => (await draws.api(`campaigns/${id}/draw`, { seed: '0123456789abcdef' })).id);
    if (id === daily.id)
      await until(
        async () =>
          (await claim(draws, id, 'next')).verdict !== 'not_open' &&
          (await draws.api(`campaigns/${id}`)).draw.campaign_round > 1,
      );
    const [{ user: winner }] = await until(async () => {
      const { coupons } = await draws.api(`campaigns/${id}/coupons`);
      return coupons.length > 0 && coupons;
    });
    await find(
      page,
      users.find((user) => user !== winner),
      '미당첨입니다',
    );
    includes(await answerOf(page), text);
    await find(page, winner, '당첨되었습니다');
    includes(await answerOf(page), '추첨으로');
  }
  await inspect(page, 'person-drawn');
  const [{ code, user: winner }] = (await draws.api(`campaigns/${once.id}/coupons`)).coupons;
  await draws.api(`coupons/${code}/cancel`, {});
  await find(
    page,
    once.users.find((user) => user !== winner),
    '당첨되었습니다',
  );
  includes(await answerOf(page), '대기 순서에 따라');
  await lacks(page, '추첨에서 당첨');
  await page.finish();
});

await draws.stop();

await test('support sees who has a personal link before the opening, and copies it', async () => {
  const shop = await serve(['--links-only', '--public-url', 'https://events.example.com']);
  await create(shop, { id: 'vip', title: '단골 쿠폰', stock: 5, opens_at: inMs(3_600_000) });
  const linkOf = async (user) => (await shop.api('campaigns/vip/links', { link_users: [user] })).links[0].url;
  const sent = await linkOf('010-2345-6789');
  const page = await open(`${shop.url}/console/person#find=01023456789`, { ignore: /status of 4/ });
  await heading(page, '아직 열리지 않은 이벤트입니다');
  await see(page, '이 고객에게 만든 링크가 있습니다');
  await press(page, '링크 복사');
  await see(page, sent);
  await inspectBoth(page, 'person-link');

  await shop.api('campaigns/vip/links/withdraw', { link_users: ['010-2345-6789'] });
  await page.goto(`${shop.url}/console/person?lang=ko#find=010-2345-6789`);
  await press(page, '새 링크 복사');
  await see(page, await linkOf('010-2345-6789'));
  await lacks(page, sent);

  await page.goto(`${shop.url}/console/person?lang=ko#find=010-2345-0001&campaign=vip`);
  await see(page, '이 고객에게 만든 링크가 없습니다');
  await lacks(page, '링크 복사');
  await page.finish();
  await shop.stop();
});
