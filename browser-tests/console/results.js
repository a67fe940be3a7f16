// After an event: its figures, its winners, and their download.
import { readInLibreOffice } from './excel-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { amend, figuresOf } from './staff-kit.js';

const KEY = '0123456789abcdef';
const DAY = 86_400_000;
const LONG_CODE = '00123456789012345678';
const STORES = { seongsu: '성수점', yeonnam: '연남점', pangyo: '판교점' };

const server = await serve([], KEY);
const keyOf = async (role) => (await server.api('api-keys', { name: role, role })).key;
const [operator, viewer] = [await keyOf('operator'), await keyOf('viewer')];
const seen = (page, text) => page.getByText(text).first().waitFor();
const winners = (page) => page.getByRole('group', { name: '당첨자 목록' }).getByRole('rowheader');

async function signIn(address, { key = operator, ...options } = {}) {
  const page = await open(`${server.url}/console/${address}`, options);
  await page.getByLabel(/API (키|key)/).fill(key);
  await page.keyboard.press('Enter');
  await page.getByRole('navigation').first().waitFor();
  return page;
}

// An event in its third round. 24 people have won, a 25th came too late, and 8 have used their coupons.
async function strawberryWeek(id) {
  const codes = [LONG_CODE, ...Array.from({ length: 209 }, (_, n) => `${id}-${1000 + n}`)];
  await server.api(`campaigns/${id}/codes?allow_reuse=true&keep=shape`, codes.join('\n'));
  await server.api('campaigns', {
    id,
    title: `봄맞이 딸기 위크 ${id}`,
    stock: 210,
    imported_codes: true,
    opens_at: new Date(Date.now() - 2.5 * DAY).toISOString(),
    rounds: { every_seconds: 86_400, count: 7 },
    choices: { store: Object.keys(STORES), cup: ['hot', 'ice'] },
    accept: ['codes_ignore_choice'],
    limits: [{ per: ['round', 'store'], max: 10 }],
  });
  const names = { store: '매장', cup: '온도', hot: '따뜻하게', ice: '차갑게', ...STORES };
  await server.api(`campaigns/${id}/page`, { benefit: '딸기 라떼 1잔 무료', names }, 'PUT');
  const claim = (user, store) => server.api(`campaigns/${id}/claims`, { user, choice: { store, cup: 'ice' } });
  const users = ['=1+1', '김봄', ...Array.from({ length: 22 }, (_, n) => `member${n + 3}`)];
  for (const [n, user] of users.entries()) await claim(user, Object.keys(STORES)[Math.floor(n / 10)]);
  await claim('late', 'seongsu');
  for (const code of codes.slice(0, 8)) await server.api(`coupons/${code}/redeem?campaign=${id}`, { by: '성수 1번' });
  // A press is recorded after its answer.
  while ((await server.api(`campaigns/${id}/results`)).total.pressed < 25);
}

for (const size of ['desk', 'phone']) {
  await strawberryWeek(size);

  await test(`a marketer sees pressed, won and used, by round, choice and time (${size})`, async () => {
    const page = await signIn('campaigns', { size });
    await page.getByRole('link', { name: `봄맞이 딸기 위크 ${size}`, exact: true }).click();
    await page.getByRole('row', { name: /30 24 8 33% 6 .*25명 참여/ }).waitFor();
    equal(await figuresOf(page), ['참여 고객: 25 명', '당첨: 24 / 210장', '사용: 8 장 · 33%', '남음: 126 장']);
    equal(await page.locator('.quantities tbody tr').count(), 7, 'past and future days');
    await page.getByRole('radio', { name: '매장별' }).check();
    await page.getByRole('row', { name: '성수점 70 10 8 80% 40' }).waitFor();
    await seen(page, /시대에 .*장으로 가장 많이 사용했습니다|시간대에 각각/);
    await inspect(page, `results-${size}`);
    await page.getByRole('radio', { name: '온도' }).check();
    await page.getByRole('row', { name: '차갑게 – 24 8 33%' }).waitFor();
    await page.locator('#trend').getByRole('radio', { name: '날짜별' }).check();
    await seen(page, /\d+월 \d+일.*장으로 가장 많이 사용했습니다/);
    const copy = await page.getByRole('link', { name: '이 이벤트 복사' }).getAttribute('href');
    equal(copy, `editor#copy=${size}`);
    await page.finish();
  });

  await test(`winners are paged, searched and filtered, and a coupon is cancelled (${size})`, async () => {
    const page = await signIn(`campaigns#campaign=${size}`, { size, ignore: /409/ });
    await page.getByRole('button', { name: '다음 당첨자' }).click();
    await seen(page, '24건 중 11–20');
    equal(await winners(page).first().innerText(), 'member11');
    await page.getByRole('button', { name: '이전 당첨자' }).click();
    await seen(page, '24건 중 1–10');
    await page.getByRole('button', { name: '쿠폰 취소: member9' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('radio', { name: '부정 참여' }).check();
    await inspect(page, `results-cancel-${size}`);
    await dialog.getByRole('button', { name: '쿠폰 취소' }).click();
    await page.getByRole('row', { name: /member9.*취소됨.*부정 참여/ }).waitFor();
    await seen(page, '취소 1장 제외');
    await inspect(page, `results-winners-${size}`);

    // The customer pays while the dialog is open.
    await page.getByRole('button', { name: '쿠폰 취소: member10' }).click();
    await server.api(`coupons/${size}-1008/redeem?campaign=${size}`, { by: '성수 2번' });
    await dialog.getByRole('button', { name: '쿠폰 취소' }).click();
    await seen(dialog, '이미 사용한 쿠폰이라 취소할 수 없습니다');
    await dialog.getByRole('button', { name: '닫기' }).click();
    await page.getByRole('row', { name: /member10.*사용 완료/ }).waitFor();

    const search = page.getByRole('searchbox', { name: '당첨자 검색' });
    await search.fill('김');
    await seen(page, '1건 중 1–1');
    equal(await winners(page).allInnerTexts(), ['김봄']);
    await search.fill(LONG_CODE);
    await winners(page).getByText('=1+1').waitFor();
    await search.fill('');
    await page.getByRole('combobox', { name: '상태' }).selectOption('사용 완료');
    await seen(page, '9건 중 1–9');
    await page.getByRole('combobox', { name: '날짜' }).selectOption('1');
    await seen(page, '조건에 맞는 당첨자가 없습니다');
    await page.finish();
  });

  await test(`LibreOffice reads Hangul, long codes and formulas in the download as they are (${size})`, async () => {
    const page = await signIn(`campaigns#campaign=${size}`, { size, key: viewer });
    await seen(page, '24건 중 1–10');
    equal(await page.getByText(/^(쿠폰 취소|이 이벤트 복사)$/).count(), 0, 'a viewer changes nothing');
    // One size takes all winners, and the other one a filtered list, because LibreOffice starts slowly.
    const isFiltered = size === 'phone';
    if (isFiltered) {
      await page.getByRole('searchbox', { name: '당첨자 검색' }).fill(LONG_CODE);
      await seen(page, '1건 중 1–1');
    }
    const sheets = await readInLibreOffice(page, '엑셀');
    equal(Object.keys(sheets), ['요약', '회차', '온도', '매장', '당첨자']);
    const summary = Object.fromEntries(sheets['요약']);
    equal(Object.keys(summary)[0], `봄맞이 딸기 위크 ${size}`, 'the first line names the event');
    equal([summary['당첨'], summary['취소'], summary['사용']], ['23', '1', '9']);

    const [titles, ...rows] = sheets['당첨자'];
    const first = Object.fromEntries(titles.map((title, column) => [title, rows[0][column]]));
    equal([first['회원 ID'], first['쿠폰 번호'], first['매장']], ['=1+1', LONG_CODE, '성수점']);
    equal('당첨 시각 (Asia/Seoul)' in first, true, 'times are those of the browser');
    equal([rows.length, rows[1]?.[1]], isFiltered ? [1, undefined] : [23, '김봄']);
    await page.finish();
  });
}

await test('an event without winners, rounds or choices shows only what is known', async () => {
  await server.api('campaigns', { id: 'plain', title: 'Plain', stock: 5000 });
  const page = await signIn('campaigns#campaign=plain', { lang: 'en', theme: 'dark' });
  equal(await figuresOf(page), ['Tried: 0 people', 'Won: 0 of 5,000', 'Left: 5,000']);
  equal(await page.locator('#report > *').count(), 0, 'blocks without content');
  await inspect(page, 'results-empty');
  await server.api('campaigns/plain/claims', { user: 'kim' });
  await page.route('**/v1/campaigns/plain/results', async (route) => {
    const json = await server.api('campaigns/plain/results');
    delete json.total.pressed;
    await route.fulfill({ json });
  });
  await page.reload();
  await page.getByRole('row', { name: /kim.*Unused/ }).waitFor();
  equal(await figuresOf(page), ['Won: 1 of 5,000', 'Used: 0 · 0%', 'Left: 4,999'], 'presses were not recorded');
  equal(await page.locator('#quantities, #trend').count(), 0, 'a table of one row, and a trend without uses');
  await inspect(page, 'results-plain');
  await page.finish();
});

await test('cancelled and replaced coupons count in no figure', async () => {
  await server.api('campaigns', {
    id: 'seats',
    title: 'Seats',
    stock: 8,
    claim_again_after_cancel: true,
    rounds: { every_seconds: 86_400, count: 2 },
    limits: [{ per: ['round'], max: 4 }],
  });
  const book = (user) => server.api('campaigns/seats/claims', { user });
  const { rank } = await book('kim');
  const replacement = await server.api('campaigns/seats/grants', {
    user: 'kim',
    replaces_rank: rank,
    grant_reason: 'other',
  });
  for (const { code } of [replacement.coupon, await book('lee')]) await server.api(`coupons/${code}/cancel`, {});
  const page = await signIn('campaigns#campaign=seats', { lang: 'en' });
  await page.getByRole('row', { name: /lee.*Cancelled/ }).waitFor();
  for (const user of ['kim', 'lee', 'park', 'choi']) {
    await server.api(`coupons/${(await book(user)).code}/redeem`, { by: 'door' });
  }
  await page.reload();
  await seen(page, 'excludes 2 cancelled');
  equal((await figuresOf(page)).slice(-3, -1), ['Won: 4 of 8', 'Used: 4 · 100%']);
  await page.getByRole('row', { name: /4 4 4 100% 0 .*2 cancelled/ }).waitFor();
  const piles = await page.locator('.piles b').allInnerTexts();
  const inTrend = piles.reduce((sum, text) => sum + Number(text), 0);
  equal(inTrend, 4, 'uses over time');
  await inspect(page, 'results-rebooked');
  await page.goto(`${server.url}/console/campaigns`);
  await page.getByRole('row', { name: /Seats.*100%/ }).waitFor();
  await page.finish();
});

await test('the trend of a year is shown by hour, and two weeks at a time', async () => {
  const first = Date.parse('2027-03-08T13:00:00+09:00');
  const steps = Array.from({ length: 365 }, (_, n) => ({ at: new Date(first + n * DAY), won: 800, used: 500 }));
  const page = await signIn('campaigns', { size: 'phone' });
  await amend(page, '**/v1/campaigns/desk/results', { steps });
  await page.goto(`${server.url}/console/campaigns#campaign=desk`);
  await seen(page, '오후 1시대에');

  await page.locator('#trend').getByRole('radio', { name: '날짜별' }).check();
  await seen(page, '점 하나는 약 10장');
  await page.getByRole('button', { name: '다음 날짜' }).click();
  await seen(page, '365일 중 15–28');
  await inspect(page, 'results-year');
  await page.finish();
});

await test('English results have names in lower case within a sentence', async () => {
  const rules = { choices: { store: ['a', 'b'] }, limits: [{ per: ['store'], max: 2 }] };
  await server.api('campaigns', { id: 'english', stock: 4, rounds: { every_seconds: 86_400, count: 2 }, ...rules });
  await server.api('campaigns/english/page', { names: { store: 'VIP Store' } }, 'PUT');
  const page = await signIn('campaigns', { lang: 'en' });
  await server.api('campaigns/english/claims', { user: 'kim', choice: { store: 'a' } });
  await page.goto(`${server.url}/console/campaigns#campaign=english`);
  await seen(page, /By VIP store/);
  await page.getByRole('option', { name: 'Every VIP store' }).waitFor({ state: 'attached' });
  await page.finish();
});

await test('the entrants of a draw and the waitlist are Excel files', async () => {
  await server.api('campaigns', { id: 'raffle', stock: 1, opens_at: new Date().toISOString(), draw_seconds: 3600 });
  await server.api('campaigns/raffle/claims', { user: '=1+1' });
  const page = await signIn('campaigns#campaign=raffle', { lang: 'en', key: viewer });
  const [[, row]] = Object.values(await readInLibreOffice(page, 'Entrants'));
  equal(row.filter(Boolean), ['=1+1', 'raffle#1', 'Not drawn yet']);
  await page.getByRole('link', { name: 'Waitlist' }).waitFor();
  await page.finish();
});

await test('the uses of partner codes are unknown, and not 0%', async () => {
  await server.api('campaigns/gift/codes', 'GIFT-1001\nGIFT-1002');
  await server.api('campaigns', { id: 'gift', title: 'Gift', stock: 2, imported_codes: true });
  await server.api('campaigns/gift/claims', { user: 'kim' });
  const page = await signIn('campaigns', { lang: 'en' });
  await page.getByRole('row', { name: /Gift.*Unknown/ }).waitFor();
  await page.getByRole('link', { name: 'Gift', exact: true }).click();
  await page.getByRole('row', { name: /kim.*Issued/ }).waitFor();
  equal((await figuresOf(page)).at(-2), 'Used: Unknown');
  await page.finish();
});

await test('a cancellation of a partner code warns, and support promises no use without a code', async () => {
  const page = await signIn('campaigns#campaign=gift', { lang: 'en' });
  await page.getByRole('button', { name: 'Cancel coupon: kim' }).click();
  await seen(page, 'The code still works at your partner');
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel coupon' }).click();
  await seen(page, 'excludes 1 cancelled');

  await server.api('campaigns/gift/restock', { units: 1, accept: ['codes_missing'] });
  for (const user of ['lee', 'park']) await server.api('campaigns/gift/claims', { user });
  await page.getByRole('button', { name: 'Reload' }).click();
  await page.getByRole('row', { name: /park.*Waiting for a code/ }).waitFor();
  await page.goto(`${server.url}/console/person#find=park&campaign=gift`);
  await seen(page, 'It has no code');
  await page.getByText('We are preparing its code').waitFor({ state: 'attached' });
  equal(await page.getByText('You can use it now').count(), 0);
  await page.finish();
});

await test('the page appears before a slow read of the uses', async () => {
  const page = await signIn('campaigns');
  let release;
  const slowRead = new Promise((resolve) => {
    release = resolve;
  });
  await page.route(/\/v1\/campaigns\/desk\/(results|winners|checks)/, (route) => slowRead.then(() => route.fallback()));
  await page.goto(`${server.url}/console/campaigns#campaign=desk`);
  await seen(page, '집계 중');
  equal((await figuresOf(page))[0], '당첨: 23 / 210장');

  release();
  await seen(page, '24건 중 1–10');
  await seen(page, '취소 1장 제외');
  await page.finish();
});

await server.stop();
