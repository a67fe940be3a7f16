// The day-by-day table, and the same numbers on every screen.
import { readInLibreOffice } from './excel-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { claim, create, enterQuantity, figuresOf, inspectBoth, KEY, lacks, press, see, signIn } from './staff-kit.js';

const NAMES = { store: '매장', a: '성수점', b: '<i>연남점' };

const server = await serve(['--test-clock'], KEY);
const advance = (time) => server.api('clock/advance', { to: `2060-${time}+09:00` });
const tableOf = async (id, query = '') => (await server.api(`campaigns/${id}/results?lean=true${query}`)).quantities;
const quantitiesOf = async (id, query) => (await tableOf(id, query)).rows.map(({ quantity }) => quantity);
const goTo = (page, address) => page.goto(`${server.url}/console/${address}`);

async function visit(address, options) {
  const page = await open(`${server.url}/console/${address}`, options);
  await signIn(page, KEY);
  await page.getByRole('button', { name: '로그아웃' }).waitFor();
  return page;
}

// Each store has 3 coupons a day, from 11:00 until midnight.
function createDaily(id, { from, days, stores = ['a', 'b'], ...settings }) {
  const rounds = { daily: ['11:00'], zone: 'Asia/Seoul', midnight_zone: 'Asia/Seoul', from: `2060-${from}`, days };
  const rules = { rounds, choices: { store: stores }, limits: [{ per: ['round', 'store'], max: 3 }] };
  const stock = 3 * days * stores.length;
  return create(server, { id, title: '봄맞이 커피 쿠폰', stock, ...rules, ...settings }, { names: NAMES });
}

let customers = 0;

// A new customer claims at each of the stores. Returns their codes.
async function claimAt(id, stores) {
  const codes = [];
  for (const store of stores) codes.push((await claim(server, id, `user-${++customers}`, { choice: { store } })).code);
  return codes;
}

async function write(path, body) {
  equal((await server.api(path, body)).detail, undefined, path);
}

// Quantity, won, used and left of each row and of the total.
async function printedRows(page) {
  await page.locator('.quantities').waitFor();
  const rows = await page.locator('.quantities tr:has(td)').all();
  return Promise.all(
    rows.map(async (row) => (await row.locator('.quantity, .won, .used b, .left').allInnerTexts()).join(' ')),
  );
}

async function confirm(page, preview) {
  await see(page.getByRole('dialog'), preview);
  const table = await page.locator('.totals').elementHandle();
  await press(page, '수량 변경');
  await table.waitForElementState('hidden');
}

await test('the list, the page of the event, Live and Excel print the numbers of the server', async () => {
  await createDaily('coffee', { from: '03-01', days: 4, valid_days: 1, unused_coupons: 'return' });
  await advance('03-01T11:00:00');
  const [used] = await claimAt('coffee', 'aaab');
  await write(`coupons/${used}/redeem`, { by: 'till' });

  await advance('03-03T11:00:41');
  const [alsoUsed] = await claimAt('coffee', 'aaabb');
  await write(`coupons/${alsoUsed}/redeem`, { by: 'till' });
  await write('campaigns/coffee/grants', { user: 'vip', choice: { store: 'b' }, grant_reason: 'other' });
  await write('campaigns/coffee/change', { stock: 28, limits: [{ per: ['round', 'store'], max: 5 }] });
  await claimAt('coffee', 'ab');

  const { total, rows } = await tableOf('coffee');
  equal([total.quantity, total.won, total.used, total.left], [28, 10, 2, 10], 'the server');
  equal((await server.api('campaigns/coffee')).won, 7, 'three coupons have returned');
  const table = ['6 4 1 –', '6 0 0 –', '6 6 1 0', '10 – – 10', '28 10 2 10'];
  const next = '다음 오픈: 내일 오전 11시';

  const page = await visit('campaigns');
  for (const text of ['10 / 28', '10장 남음', '20%', '오늘 소진', next]) await see(page.getByRole('table'), text);
  await inspect(page, 'days-list');

  await goTo(page, 'campaigns#campaign=coffee');
  equal(await printedRows(page), table, 'the overview');
  await see(page, new RegExp(`오늘 .* 만에 소진 · ${next}`));
  await see(page, '6장 미수령');
  await inspectBoth(page, 'days-overview');

  await goTo(page, 'live#campaign=coffee');
  for (const text of ['오늘 소진까지', next]) await see(page, text);
  await see(page.locator('#sold_out'), '2');
  equal(await page.locator('#round-won, #issued, #used, #left').allInnerTexts(), ['6', '10', '2', '10'], 'Live');
  await inspectBoth(page, 'days-live');

  await goTo(page, 'campaigns#campaign=coffee');
  equal(await printedRows(page), table);
  equal((await figuresOf(page)).slice(1, 3), ['당첨: 10 / 28장', '사용: 2 장 · 20%']);

  const [titles, ...lines] = (await readInLibreOffice(page, '엑셀'))['회차'];
  for (const [field, title] of Object.entries({ quantity: '수량', won: '당첨', used: '사용', left: '남음' })) {
    const cells = lines.map((line) => Number(line[titles.indexOf(title)]));
    equal(
      cells,
      [...rows, total].map((row) => row[field]),
      `${title} among ${titles}`,
    );
  }

  await page.getByRole('combobox', { name: '매장' }).selectOption('성수점');
  await page.waitForURL(/value=a/);
  equal((await printedRows(page)).at(-1), '14 6 2 5', 'one store');
  await page.finish();
});

await test('a wall shows the sell-out until shortly before the next opening, and names an ended store', async () => {
  await createDaily('wall', { from: '04-01', days: 2 });
  await advance('04-01T11:00:00');
  await claimAt('wall', 'aaabbb');
  await write('campaigns/wall/parts/close', { per: { store: 'b' } });
  const { pass } = await server.api('campaigns/wall/wall-pass');
  const wall = await open(`${server.url}/console/live?wall#campaign=wall&pass=${pass}`, { size: 'wall' });
  await see(wall, '오늘 소진까지');

  await advance('04-02T10:51:00');
  await see(wall, '다음 오픈까지');

  await advance('04-02T11:00:00');
  await see(wall, '오늘 남은 쿠폰');
  equal(await wall.locator('#stores li').allTextContents(), ['성수점 3', '<i>연남점 종료']);
  await wall.finish();

  const page = await visit('campaigns#campaign=wall&rows=values&round=2');
  await page.getByRole('row', { name: /연남점.*종료$/ }).waitFor();
  await page.finish();
});

await test('Change leads to the store, previews its new quantity, and offers to raise the total', async () => {
  await createDaily('change', { from: '05-01', days: 3 });
  await advance('05-02T11:00:00');
  await claimAt('change', 'aa');
  const page = await visit('campaigns#campaign=change', { size: 'phone', ignore: /status of 4/ });
  equal(await page.getByRole('button', { name: /^변경: / }).count(), 2, 'yesterday cannot change');
  await page.getByRole('button', { name: /^변경: 오늘/ }).click();
  await see(page, '수량이 매장마다 정해져 있습니다');

  await enterQuantity(page, '성수점', 8);
  await see(page, '각 줄의 수량을 더하면 23장');
  await page.getByLabel('전체 수량도 23장으로 늘리기').check();
  await inspect(page, 'days-change');
  equal(await quantitiesOf('change', '&value=a'), [3, 3, 3], 'after the preview');
  await confirm(page, '3 → 8');
  equal(await printedRows(page), ['8 2 0 6', '3 0 0 3', '11 2 0 9']);
  equal((await server.api('campaigns/change')).stock, 23);

  await enterQuantity(page, '성수점', 1);
  await see(page, '그만큼 줄일 수 없습니다');
  await page.getByLabel('새 수량').fill('2');
  await confirm(page, '8 → 2');
  equal(await quantitiesOf('change', '&value=a'), [3, 2, 3]);

  await enterQuantity(page, '연남점', 5);
  await see(page, '3 → 5');
  await write('campaigns/change/restock', { units: 1, per: { store: 'b' } });
  await press(page, '수량 변경');
  await see(page, '그사이 다른 곳에서');
  equal(await quantitiesOf('change', '&value=b'), [3, 4, 3], 'only the colleague has added one');

  await page.keyboard.press('Escape');
  await goTo(page, 'campaigns#campaign=change&rows=values&round=3');
  await page.reload();
  await press(page, '모두 0장으로 (휴무)');
  equal(await page.getByRole('dialog').getByRole('checkbox').count(), 0, 'no offer to raise the total');
  await confirm(page, '0장이면 오픈하지 않습니다');
  equal(await quantitiesOf('change'), [6, 6, 0]);
  await page.finish();
});

await test('a row with its own quantity is marked, and follows its limit again', async () => {
  await createDaily('follow', { from: '06-01', days: 3 });
  await write('campaigns/follow/quantity', { date: '2060-06-02', quantity: 0 });
  const page = await visit('campaigns#campaign=follow');
  const marked = page.getByRole('row', { name: /따로 정한 수량/ });
  await see(marked, '6월 2일');
  await inspectBoth(page, 'days-own-quantity');

  await marked.getByRole('button', { name: '한도 따르기' }).click();
  await see(page.getByRole('dialog'), '0 → 6');
  await press(page.getByRole('dialog'), '한도 따르기');
  await marked.waitFor({ state: 'hidden' });
  equal(await quantitiesOf('follow'), [6, 6, 6]);
  await page.finish();
});

for (const draft of [true, false]) {
  await test(`Change alters one day of one store before the opening (draft: ${draft})`, async () => {
    const id = `ahead-${draft}`;
    await createDaily(id, { from: '06-01', days: 3, draft });
    await write(`campaigns/${id}/restock`, { units: 2, per: { store: 'b', round: '3' } });
    const page = await visit(`campaigns#campaign=${id}&value=a`);
    await enterQuantity(page, '6월 2일', 1);
    await confirm(page, '3 → 1');
    await enterQuantity(page, '6월 1일', 9);
    await confirm(page, '3 → 9');

    equal(await quantitiesOf(id, '&value=a'), [9, 1, 3]);
    equal(await quantitiesOf(id, '&value=b'), [3, 3, 5], 'the earlier restock counts once');
    equal((await server.api(`campaigns/${id}`)).stock, 20, 'only the restock has changed it');
    await page.finish();
  });
}

await test('an event without days has no table, and its generated description follows a change', async () => {
  await create(server, { id: 'plain', stock: 20 }, { generated_description: { text: '선착순 20명', zone: 'No/Zone' } });
  const page = await visit('campaigns#campaign=plain');
  await enterQuantity(page, '전체', 12);
  await confirm(page, '20 → 12');
  equal(await figuresOf(page), ['참여 고객: 0 명', '당첨: 0 / 12장', '남음: 12 장']);
  equal(await page.locator('.quantities').count(), 0);
  equal((await server.api('campaigns/plain/page')).generated_description.text.ko, '선착순 12명 · 1인 1장');
  await inspect(page, 'days-plain');
  await page.finish();
});

await test('overlapping limits give an upper bound, and two rounds a day have their hours', async () => {
  const rounds = { daily: ['11:00', '15:00'], zone: 'Asia/Seoul', from: '2060-06-01', days: 2 };
  const limits = ['round', 'store'].map((key) => ({ per: [key], max: 4 }));
  await createDaily('bound', { from: '06-01', days: 2, rounds, limits, stock: 30 });
  const page = await visit('campaigns#campaign=bound');
  for (const text of ['최대 8', '같은 수량을 나눠 쓰므로', '총수량은 30장', '6월 2일(수) 오후 3시']) {
    await see(page.locator('#quantities'), text);
  }
  await page.finish();
});

await test('the table explains wins above the quantity', async () => {
  const limits = [{ per: ['round', 'store'], max: { a: 3, b: 2, c: 1 } }];
  const returns = { valid_for_round: true, unused_coupons: 'return' };
  await createDaily('again', { from: '09-01', days: 3, stores: ['a', 'b', 'c'], limits, stock: 6, ...returns });
  await advance('09-01T11:00:00');
  await claimAt('again', ['a', 'a', 'a']);
  await write('campaigns/again/parts/close', { per: { store: 'c' } });
  await advance('09-02T11:00:00');

  const page = await visit('campaigns#campaign=again');
  await see(page.locator('main'), '당첨은 수량보다 많을 수 있습니다');
  await page.finish();
});

await test('a day at 0 has no opening, and a shared stock stays for the other days', async () => {
  const limits = [{ per: ['round'], max: 2 }];
  await createDaily('holiday', { from: '09-10', days: 5, limits, stock: 6, choices: undefined });
  await advance('09-10T11:00:00');
  await claim(server, 'holiday', 'kim');
  const page = await visit('campaigns#campaign=holiday');
  await enterQuantity(page, '9월 11일', 0);
  await confirm(page, '0장이면 오픈하지 않습니다');
  await page.getByRole('row', { name: /9월 11일.*오픈 안 함/ }).waitFor();
  equal((await printedRows(page)).at(-1), '6 1 0 5');
  await see(page.locator('.title'), '다음 오픈: 9월 12일');
  await lacks(page, '날짜별 수량의 합계');

  await write('campaigns/holiday/quantity', { quantity: 2 });
  await claim(server, 'holiday', 'lee');
  await press(page, '새로고침');
  await page.getByRole('row', { name: /9월 12일.*남은 쿠폰 없음/ }).waitFor();
  await page.finish();
});

await test('a late cancellation leaves the time of the sell-out, and the end names what nobody claimed', async () => {
  await create(server, { id: 'quick', stock: 2, opens_at: '2060-09-15T11:00:00+09:00' });
  await advance('09-15T11:00:22');
  const { code } = await claim(server, 'quick', 'kim');
  await claim(server, 'quick', 'lee');
  await advance('09-21T11:00:00');
  await write(`coupons/${code}/cancel`, { cancel_reason: 'abuse' });
  await claim(server, 'quick', 'park');
  const page = await visit('campaigns#campaign=quick');
  await see(page.locator('.totals .outcome'), /^2\d\.\d 초$/);
  await goTo(page, 'live#campaign=quick');
  await see(page.locator('#hero'), /^2\d\.\d$/);

  await write('campaigns/quick/restock', { units: 3 });
  await write('campaigns/quick/close', {});
  await goTo(page, 'campaigns#campaign=quick');
  for (const text of [/^2\d\.\d 초$/, '2장 미수령']) await see(page.locator('.totals .outcome'), text);
  await press(page, '변경 내역');
  await see(page.locator('.log li', { hasText: '소진' }), '9월 15일');

  await create(server, { id: 'slow', stock: 60 });
  await claim(server, 'slow', 'kim');
  await write('campaigns/slow/close', {});
  await goTo(page, 'campaigns#campaign=slow');
  await page.reload();
  await see(page, '미수령');
  equal((await figuresOf(page)).at(-1), '미수령: 59 장');
  await page.finish();
});

await test('Overview, Share and Live show the same problems', async () => {
  await createDaily('unpaid', {
    from: '10-01',
    days: 2,
    stock: 50,
    per_user_limit: 1,
    valid_until: '2060-10-02T00:00:00Z',
  });
  const page = await visit('campaigns');
  const lists = [];
  for (const address of ['campaigns#', 'live#', 'campaigns#tab=share&']) {
    await goTo(page, `${address}campaign=unpaid`);
    await see(page, '한도 때문에 50장 중');
    await lacks(page, '모두 정상');
    lists.push(await page.locator('.problems p').allInnerTexts());
    await inspect(page, `days-problems-${lists.length}`);
  }
  equal(lists[0].length > 1, true, 'the mistakes of the plan are among them');
  equal(lists.slice(1), [lists[0], lists[0]]);
  await page.finish();
});

await test('365 days of 2,000 stores are paged around today, and searched', async () => {
  const stores = Array.from({ length: 2000 }, (_, n) => `${n + 1}호점`);
  await createDaily('year', { from: '07-01', days: 365, stores });
  await advance('10-08T11:00:00');
  await claimAt('year', ['1999호점']);
  const page = await visit('campaigns#campaign=year');
  await see(page, '365개 중 94–107');
  await inspectBoth(page, 'days-year');
  await press(page, '다음 항목');
  await see(page, '365개 중 108–121');
  await press(page, '이전 항목');

  await page.getByRole('button', { name: /^오늘/ }).click();
  await see(page, '2,000개 중 1–14');
  await page.getByRole('searchbox', { name: '매장 찾기' }).fill('1999');
  await enterQuantity(page, '1999호점', 10);
  await confirm(page, '3 → 10');
  equal(await printedRows(page), ['10 1 0 9', '6,007 1 0 6,006'], 'the search stays');

  await press(page, '1999호점');
  await see(page, '오늘 9장 남음');
  await goTo(page, 'campaigns#campaign=year');
  await page.reload();
  equal((await printedRows(page)).at(-1), '2,190,000 1 0 1,596,006');
  await page.finish();
});

await server.stop();
