// An event that runs is corrected: its brakes, what tills and support then see, and changes from the next round on.
import { field, finish, openEditor, saveDraft, showMore } from './editor-kit.js';
import { browser, equal, inspect, open, serve, sizes, test } from './kit.js';
import { amend, claim, create, enterQuantity, heading, inspectBoth, lacks, press, see } from './staff-kit.js';

const DAY = 86_400_000;
const NAMES = { names: { store: '매장', seongsu: '성수점', yeonnam: '연남점' } };
const STORES = { store: ['seongsu', 'yeonnam'] };

const server = await serve();
const at = (address, options) => open(`${server.url}/console/${address}`, { ignore: /status of 4/, ...options });
const stored = (id) => server.api(`campaigns/${id}`);
const inStore = (id, user, store) => claim(server, id, user, { choice: { store } });
const redeem = (code) => server.api(`coupons/${code}/redeem`, { by: 'till' });
const dateIn = (days) => new Date(Date.now() + days * DAY).toISOString().slice(0, 10);

async function openDialog(page, button) {
  await press(page, button);
  await page.getByRole('dialog').waitFor();
  return page.getByRole('dialog');
}

async function openForStore(page, button) {
  const dialog = await openDialog(page, button);
  equal(await dialog.locator('select:invalid').count(), 1, 'no store is preselected');
  await dialog.getByRole('combobox').selectOption({ label: '성수점' });
  return dialog;
}

// Confirms, and waits until the page shows the result.
async function confirm(dialog, button) {
  const before = await dialog.page().$('main');
  await press(dialog, button);
  await before.waitForElementState('hidden');
}

for (const size of ['desk', 'phone']) {
  await test(`redemptions are stopped and resumed, and coupons recalled, also after the end (${size})`, async () => {
    const id = `wrong-${size}`;
    await create(server, { id, title: '가격이 틀린 쿠폰', stock: 9 });
    const wins = await Promise.all(['a', 'b', 'c'].map((user) => claim(server, id, user)));
    if (size === 'phone') await server.api(`campaigns/${id}/close`, {});
    const page = await at(`campaigns#campaign=${id}&tab=emergency`, { size });
    await see(page.locator('.warning', { hasText: '되돌릴 수 없는 조치' }), '쿠폰 회수');
    let dialog = await openDialog(page, '쿠폰 사용 중지');
    await see(dialog, '고객 3명의 쿠폰 3건을');
    equal((await stored(id)).redemptions_stopped, undefined, 'a trial run');
    await confirm(dialog, '쿠폰 사용 중지');
    await see(page, '쿠폰 사용 중지 중');
    equal((await redeem(wins[0].code)).status, 423);
    const list = await at('campaigns', { size });
    await see(list.getByRole('row').filter({ has: list.locator(`a[href$="${id}"]`) }), '쿠폰 사용 중지 중');
    await inspect(list, `brakes-list-${size}`);
    await list.finish();
    await confirm(await openDialog(page, '쿠폰 사용 재개'), '쿠폰 사용 재개');
    equal((await redeem(wins[0].code)).state, 'redeemed');

    dialog = await openDialog(page, '쿠폰 회수');
    await see(dialog, '당첨 2건을 취소합니다. 고객 2명이');
    await field(dialog, '회수 사유').fill('할인 금액 <오류>');
    await inspect(page, `brakes-recall-${size}`);
    await amend(page, new RegExp(`/v1/campaigns/${id}(\\?lean=true)?$`), {
      recall: { reason: '할인 금액 <오류>', pending: 1200 },
    });
    await confirm(dialog, '쿠폰 회수');
    await see(page, '사유: 할인 금액 <오류>');
    await see(page, '확인할 당첨 내역이 1,200건 남았습니다');
    await page.unrouteAll({ behavior: 'wait' });
    await see(page, '취소 처리를 모두 마쳤습니다');
    equal([(await stored(id)).state, (await redeem(wins[1].code)).recall_reason], ['closed', '할인 금액 <오류>']);
    await lacks(page, '긴급 조치');
    await inspectBoth(page, `brakes-recalled-${size}`);
    await page.goto(`${server.url}/console/attention`);
    for (const action of ['쿠폰 사용 중지', '쿠폰 사용 재개', '쿠폰 회수']) await see(page, `${action}: ${id}`);
    await page.finish();
  });

  await test(`a store is paused, resumed, reduced and ended (${size})`, async () => {
    const id = `stores-${size}`;
    const limits = [{ per: ['store'], max: { seongsu: 1, yeonnam: 5 } }];
    await create(server, { id, title: '매장 쿠폰', stock: 20, choices: STORES, limits, waitlist: 5 }, NAMES);
    for (const user of ['a', 'b']) await inStore(id, user, 'seongsu');
    const page = await at(`campaigns#campaign=${id}&tab=emergency`, { size });
    let dialog = await openForStore(page, '매장 일시정지');
    await see(dialog, '대기 중인 고객 1명은 순서를 유지한 채');
    await confirm(dialog, '일시정지');
    equal((await inStore(id, 'c', 'seongsu')).verdict, 'paused');
    await see(page, '성수점 일시정지 중');
    await inspectBoth(page, `brakes-paused-${size}`);
    await confirm(await openDialog(page, '다시 열기 : 성수점'), '다시 열기');
    equal((await stored(id)).stopped_parts, undefined);

    await press(page, '개요');
    dialog = await enterQuantity(page, '연남점', 3);
    await see(dialog.getByRole('row', { name: '연남점' }), '5 → 3');
    await inspect(page, `brakes-reduce-${size}`);
    await confirm(dialog, '수량 변경');
    equal((await server.api(`campaigns/${id}/choices`)).remaining.store, [0, 3]);

    await press(page, '긴급 조치');
    dialog = await openForStore(page, '매장 종료');
    await see(dialog, '대기 중인 고객 1명은 쿠폰을 받지 못합니다');
    await confirm(dialog, '종료');
    await press(page, '변경 내역');
    for (const text of ['성수점 종료됨', '일부 종료 · 성수점', '수량 변경 · 연남점 · 5 → 3']) await see(page, text);
    await press(page, '긴급 조치');
    await see(await openForStore(page, '매장 일시정지'), '이미 종료되었습니다');
    await page.finish();
  });
}

await test('a round ends for one store or for all', async () => {
  const rounds = { every_seconds: 3600, count: 4 };
  const limits = [{ per: ['round', 'store'], max: 1 }];
  await create(
    server,
    { id: 'hours', stock: 8, opens_at: new Date().toISOString(), rounds, choices: STORES, limits },
    NAMES,
  );
  const page = await at('campaigns#campaign=hours&tab=emergency');
  for (const [label, round] of [
    ['연남점', '2'],
    ['전체', '3'],
  ]) {
    const dialog = await openDialog(page, '매장·회차 종료');
    await dialog.getByRole('combobox').selectOption({ label });
    await field(dialog, '회차').fill(round);
    await see(dialog, `${round}회차 신청을 더는 받지 않습니다`);
    await inspect(page, 'brakes-round');
    await confirm(dialog, '종료');
  }
  equal(
    (await stored('hours')).stopped_parts.map(({ per }) => per),
    [{ round: '2', store: 'yeonnam' }, { round: '3' }],
  );
  await see(await openDialog(page, '일시정지'), '남은 수량 5장은');
  await page.keyboard.press('Escape');
  equal((await inStore('hours', 'a', 'yeonnam')).verdict, 'won');
  await page.finish();
});

await test('the dialogs of a daily event ask for a day, and show what the dry run has counted', async () => {
  const own = await serve(['--test-clock']);
  const rounds = { daily: ['11:00'], zone: 'Asia/Seoul', from: '2060-03-01', days: 3 };
  const limits = [{ per: ['round', 'store'], max: 5 }];
  await create(own, { id: 'days', title: '커피', stock: 30, rounds, choices: STORES, limits, draft: true }, NAMES);
  await own.api('clock/advance', { to: '2060-03-02T12:00:00+09:00' });
  const page = await open(`${own.url}/console/campaigns#campaign=days`, { size: 'phone' });
  const dialog = await openDialog(page, '게시');
  await see(dialog, '이벤트가 바로 오픈됩니다');
  await inspect(page, 'days-publish');
  await confirm(dialog, '게시');
  await claim(own, 'days', 'kim', { choice: { store: 'yeonnam' } });

  await press(page, '개요');
  await page.getByRole('combobox', { name: '매장' }).selectOption('seongsu');
  await page.waitForURL(/value=seongsu/);
  await enterQuantity(page, '3월 3일', 8);
  await see(dialog.getByRole('row', { name: '3월 3일' }), '5 → 8');
  await see(dialog.locator('tfoot'), '19 → 22');
  await inspect(page, 'days-restock');
  await confirm(dialog, '수량 변경');

  await press(page, '긴급 조치');
  await see(page.getByRole('listitem').filter({ hasText: '일부 신청만 끝내기' }), '매장·날짜 종료');
  await inspectBoth(page, 'days-emergency');
  await openDialog(page, '매장·날짜 종료');
  await dialog.getByRole('combobox', { name: '매장' }).selectOption({ label: '성수점' });
  await see(dialog.locator('tfoot'), '22 → 9');
  await inspect(page, 'days-end-store');
  await page.finish();
  await own.stop();
});

await test('an event whose rest is in a paused store is not shown as paused, and can be paused', async () => {
  await create(server, { id: 'rest', stock: 2, choices: STORES, limits: [{ per: ['store'], max: 1 }] }, NAMES);
  await inStore('rest', 'kim', 'seongsu');
  await server.api('campaigns/rest/parts/pause', { per: { store: 'yeonnam' } });
  const page = await at('campaigns#campaign=rest&tab=emergency');
  await see(page, '남은 수량만 일시정지');
  await page.locator('[data-do=act][value=pause]').waitFor();
});

await test('a till and support refuse coupons that are early, stopped or recalled', async () => {
  await create(server, { id: 'early', title: '목요일 쿠폰', stock: 1, valid_from: '2099-08-06T01:00:00Z' });
  await create(server, { id: 'held-up', title: '라떼 쿠폰', stock: 1 });
  const [early, { code }] = [await claim(server, 'early', 'kim'), await claim(server, 'held-up', 'lee')];
  const [till, support] = [await at('till', { size: 'phone' }), await at('person')];
  await till.getByLabel('계산대 이름').fill('1번 계산대');
  await press(till, '저장하고 시작');
  await heading(till, '쿠폰을 비춰 주세요');
  const check = async (scanned, name, [atTill, atSupport], text) => {
    await till.keyboard.type(`${scanned}\n`);
    await heading(till, atTill);
    await see(till, text);
    equal(await till.getByRole('button', { name: '사용 처리' }).count(), 0, 'buttons that redeem');
    await inspect(till, `till-${name}`);
    await support.getByRole('searchbox').fill(scanned);
    await press(support, '찾기');
    await heading(support, atSupport);
    await lacks(support, '지금 바로 사용');
    await inspectBoth(support, `person-${name}`);
  };
  await check(early.code, 'early', ['기간 전', '아직 사용 기간이 아닙니다'], '8월 6일(목) 오전 10시부터');

  await till.keyboard.type(`${code}\n`);
  await heading(till, '사용 가능');
  await server.api('campaigns/held-up/redemptions/stop', {});
  await press(till, '사용 처리');
  await see(till, '방금 누른 사용 처리는 되지 않았습니다');
  await check(code, 'stopped', ['사용 중지', '쿠폰 사용이 중지되어 있습니다'], '취소된 것은 아닙니다');

  await server.api('campaigns/held-up/recall', { recall_reason: '가격 오류' });
  // As before the recall has reached the coupon.
  await amend(till, '**/v1/coupons/*', { state: 'won' });
  await support.goto(`${server.url}/console/person`);
  await check(code, 'recalled', ['회수됨', '쿠폰이 회수되었습니다'], '사유: 가격 오류');
  await see(support, '사용하실 수 없어요(사유: 가격 오류)');
  await Promise.all([till.finish(), support.finish()]);
});

await test('the editor asks from when coupons are valid, and whether until the end of the day', async () => {
  const page = await openEditor(server, '#kind=once');
  await page.locator('#benefit').fill('목요일 쿠폰');
  await showMore(page);
  await field(page, '마지막 날 자정까지 사용').check();
  await field(page, '사용 시작 시각').fill(`${dateIn(5)}T10:00`);
  await inspect(page, 'editor-validity');
  const id = await finish(page);
  const { valid_from: from, valid_zone: zone, valid_days: days } = await stored(id);
  equal([from, zone, days], [`${dateIn(5)}T01:00:00.000Z`, 'Asia/Seoul', 30]);
  await page.finish();
});

await test('a copy made abroad, across a change of the clocks, keeps hours, zones and kinds of facts', async () => {
  // New York's clocks change on 8 March 2065, and Berlin's on 29 March.
  const rounds = { daily: ['10:00'], zone: 'America/New_York', from: '2065-03-02', days: 3 };
  const require = { mail: { is: 'email' }, tel: { calling_code: 44, is: 'phone' } };
  const validity = { valid_days: 2, valid_zone: 'America/Chicago', valid_from: '2065-03-02T17:00:00Z' };
  await create(server, { id: 'abroad', stock: 9, rounds, require, ...validity }, { benefit: '커피' });
  const context = await browser.newContext({ viewport: sizes.desk, locale: 'ko', timezoneId: 'Europe/Berlin' });
  const page = await openEditor(server, '#copy=abroad', { context });
  equal(await page.getByLabel(/^오픈 시각 \(/).inputValue(), '10:00');
  await saveDraft(page);
  const copy = await stored(new URLSearchParams(new URL(page.url()).hash.slice(1)).get('campaign'));
  equal(
    [copy.rounds.zone, copy.rounds.at[0], copy.ends_at, copy.valid_from, copy.valid_zone, copy.require],
    [
      rounds.zone,
      '2065-03-09T14:00:00.000Z',
      '2065-03-12T04:00:00.000Z',
      '2065-03-09T16:00:00.000Z',
      'America/Chicago',
      require,
    ],
  );
  await page.finish();
});

await test('after the opening, the editor changes hours and limits from the next round on, again and again', async () => {
  const rounds = { daily: ['00:00'], zone: 'UTC', from: dateIn(0), days: 4 };
  const limits = [{ per: ['round', 'store'], max: 2 }];
  await create(server, { id: 'ahead', rounds, choices: STORES, limits }, NAMES);
  await inStore('ahead', 'first', 'seongsu');
  for (const [hour, most] of [
    ['00:00', 1],
    ['12:00', 3],
  ]) {
    const page = await openEditor(server, '#campaign=ahead');
    await see(page, '이미 당첨자가 나온 날의 일정과 수량은 그대로입니다');
    await page.getByLabel(/^오픈 시각/).fill(hour);
    await page.locator('#share').fill(String(most));
    await inspect(page, 'editor-ahead');
    await finish(page, '저장하기');
    const {
      rounds: changed,
      limits: [{ max }],
      stock,
    } = await stored('ahead');
    equal(changed.at.slice(0, 2), [`${dateIn(0)}T00:00:00.000Z`, `${dateIn(1)}T${hour}:00.000Z`]);
    equal([max[1], max['*'], stock], [2, most, 4 + 6 * most]);
    await page.finish();
  }
});

await server.stop();
