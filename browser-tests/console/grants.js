// Staff grant a coupon, replace one, and delete a draft.
import { field } from './editor-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { claim, create, heading, lacks, press, see } from './staff-kit.js';

const server = await serve();
const at = (address, options) => open(`${server.url}/console/${address}`, { ignore: /status of 4/, ...options });
const stored = (id) => server.api(`campaigns/${id}`);
const winOf = (id, user) => server.api(`campaigns/${id}/claims/${user}`);

await test('support grants a coupon after the sell-out, and must agree to add a unit and to pass the waitlist', async () => {
  await create(server, { id: 'gala', title: '갈라', stock: 1, waitlist: 1 });
  for (const user of ['first', 'waits', 'park']) await claim(server, 'gala', user);
  const page = await at('person#find=park&campaign=gala', { size: 'phone' });
  await press(page, '직접 발급');
  const dialog = page.getByRole('dialog');
  equal(await dialog.getByLabel('총수량을 늘려서 발급합니다').isChecked(), true, 'ticked after the sell-out');
  await dialog.getByLabel('총수량을 늘려서 발급합니다').uncheck();
  await press(dialog, '다음');
  await see(dialog, '남은 수량이 없습니다');
  await dialog.getByLabel('총수량을 늘려서 발급합니다').check();
  await press(dialog, '다음');
  await see(dialog, '대기 중인 고객이 있습니다');
  await dialog.getByLabel('대기 중인 고객보다 먼저 발급합니다').check();
  await inspect(page, 'grant-dialog');
  await press(dialog, '다음');
  await see(dialog, '새 쿠폰은 사용 기한이 없습니다');
  await press(dialog, '직접 발급');
  await see(page, '담당자가 발급한 쿠폰입니다');
  await see(page, `고객님께 쿠폰을 발급해 드렸어요. 쿠폰 번호는 다음과 같아요: ${(await winOf('gala', 'park')).code}`);
  await inspect(page, 'grant-person');
  const { stock, won, waitlisted } = await stored('gala');
  equal([stock, won, waitlisted], [2, 2, 1]);
  await page.goto(`${server.url}/console/attention`);
  await see(page, '직접 발급 (1): gala');
  await page.goto(`${server.url}/console/campaigns#campaign=gala`);
  for (const text of ['직접 발급 1장', '직접 발급(불만 보상)']) await see(page, text);
  await page.finish();
});

await test('an ended event accepts another partner code for a grant', async () => {
  await fetch(`${server.url}/v1/campaigns/over/codes`, { method: 'POST', body: 'OVER-1001' });
  await create(server, { id: 'over', title: '제휴', stock: 1, imported_codes: true });
  await claim(server, 'over', 'kim');
  await server.api('campaigns/over/close', {});
  const page = await at('campaigns#campaign=over');
  await page.getByLabel('붙여 넣기').fill('OVER-1002');
  await press(page, '번호 확인');
  await press(page.getByRole('dialog'), '번호 등록');
  await see(page, '번호 1개를 등록했습니다.');
  await server.api('campaigns/over/grants', { user: 'lee', grant_reason: 'complaint', add_unit: true });
  equal((await winOf('over', 'lee')).code, 'OVER-1002');
  await page.finish();
});

await test('support transfers a coupon to another customer', async () => {
  await create(server, { id: 'seat', title: '좌석', stock: 1, valid_until: '2099-03-15T12:34:00Z' });
  await claim(server, 'seat', 'kim');
  const page = await at('person#find=kim&campaign=seat');
  await press(page, '재발급');
  const dialog = page.getByRole('dialog');
  const dryRun = /grants\?dry_run=true$/;
  await page.route(dryRun, (route) => route.fulfill({ status: 409, json: { type: 'urn:dibs:problem:row_exists' } }));
  equal(await dialog.getByRole('combobox').inputValue(), '');
  await dialog.getByRole('combobox').selectOption({ label: '양도' });
  await press(dialog, '다음');
  await see(dialog, '다른 이벤트의 쿠폰을 발급해 주세요');
  await page.unroute(dryRun);
  await field(dialog, '새 쿠폰을 받을 고객 ID').fill('lee');
  await press(dialog, '다음');
  for (const text of ['새 쿠폰은 2099년 3월 15일', '취소되는 쿠폰의 기한은 2099년 3월 15일']) await see(dialog, text);
  await see(dialog, '발급 사유: 양도');
  await inspect(page, 'grant-confirmation');
  await press(dialog, '재발급');
  await see(page, 'lee · 좌석');
  equal([(await winOf('seat', 'kim')).state, (await winOf('seat', 'lee')).state], ['cancelled', 'won']);
  await page.goto(`${server.url}/console/person#find=kim&campaign=seat`);
  await see(page, '재발급으로 취소');
  await lacks(page, '직접 취소하지 않으셨다면');
  await inspect(page, 'grant-replaced');
  await page.getByRole('link', { name: '재발급된 쿠폰 보기(lee)' }).click();
  await see(page, 'lee · 좌석');
  await page.goto(`${server.url}/console/campaigns#campaign=seat`);
  await see(page, '2번 쿠폰으로 재발급');
  await lacks(page, '직접 발급 1장');
  await lacks(page, '취소 1장 제외');
  await page.finish();
});

await test('support replaces an expired coupon', async () => {
  const own = await serve(['--test-clock']);
  await create(own, { id: 'late', title: '기한', stock: 2, valid_days: 1 });
  await claim(own, 'late', 'kim');
  await own.api('clock/advance', { seconds: 3 * 86_400 });
  const page = await open(`${own.url}/console/person#find=kim&campaign=late`);
  await press(page, '재발급');
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('combobox').selectOption('complaint');
  await press(dialog, '다음');
  await press(dialog, '재발급');
  await see(page, '담당자가 발급한 쿠폰입니다');
  equal((await own.api('campaigns/late/claims/kim')).rank, 2);
  await page.finish();
  await own.stop();
});

await test('a sponsor gets a coupon for one store before the opening', async () => {
  const [choices, limits] = [{ store: ['yeonnam', 'seongsu'] }, [{ per: ['store'], max: 5 }]];
  const times = { opens_at: '2099-01-01T00:00:00Z', valid_days: 7 };
  const names = { seongsu: '성수점', yeonnam: '연남점' };
  await create(server, { id: 'soon', title: '곧 오픈', stock: 9, choices, limits, ...times }, { names });
  const page = await at('campaigns#campaign=soon');
  await press(page, '직접 발급');
  const dialog = page.getByRole('dialog');
  await field(dialog, '고객 ID').fill('sponsor');
  const store = dialog.getByRole('combobox', { name: '매장' });
  equal(await store.locator('option').allTextContents(), ['선택해 주세요', '연남점', '성수점']);
  await press(dialog, '다음');
  equal(await store.evaluate((menu) => menu.matches(':invalid:focus')), true, 'the dialog asks for the store');
  await inspect(page, 'grant-store');
  await store.selectOption('yeonnam');
  await press(dialog, '다음');
  await see(dialog, '매장: 연남점');
  await see(dialog, '새 쿠폰은 2099년 1월 8일');
  await press(dialog, '직접 발급');
  await see(page, '담당자가 발급한 쿠폰입니다');
  equal([(await winOf('soon', 'sponsor')).choice, (await stored('soon')).stock], [{ store: 'yeonnam' }, 9]);
  await page.finish();
});

await test('a draft is deleted', async () => {
  await create(server, { id: 'typo', title: '잘못 만든 이벤트', stock: 1, draft: true }, { benefit: '10%' });
  const page = await at('campaigns#campaign=typo');
  await press(page, '삭제');
  await press(page.getByRole('dialog'), '삭제');
  await heading(page, '이벤트');
  await lacks(page, '잘못 만든 이벤트');
  equal((await stored('typo')).status, 404);
  await page.finish();
});
