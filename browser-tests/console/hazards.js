// The words for hazards and mistakes, and the question that accepts a hazard.
import { confirm, field, fill, finish, openEditor, press, saveDraft, showMore, shown } from './editor-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';

const server = await serve(['--links-only', '--erase-after-days=30'], undefined, []);
const EVENT = { title: '특가', stock: 5, opens_at: '2099-08-03T01:00:00Z' };
const ROUNDS = { every_seconds: 3600 };
const NEVER_ERASED = '고객 ID가 파기되지 않습니다';

async function tickAndConfirm(page) {
  const dialog = page.getByRole('dialog');
  await dialog.waitFor();
  for (const box of await dialog.getByRole('checkbox').all()) await box.check();
  await dialog.locator('#yes').click();
}

await test('each finding has Korean words, and the checks show who can skip a payment', async () => {
  const paid = { hold_seconds: 600, service_confirms: false, closes_at: '2099-08-04T01:00:00Z' };
  await server.api('campaigns', { id: 'paid', ...EVENT, ...paid });
  const page = await open(`${server.url}/console/campaigns#campaign=paid`);
  await shown(page, '결제 없이 확정할 수 있습니다');
  await page.getByText('개발팀용 점검 내역').click();
  await shown(page.locator('.checks'), /결제 없이 확정할 수 있습니다.*service_confirms/);
  await page.locator('.checks').scrollIntoViewIfNeeded();
  await inspect(page, 'hazards-checks');
  const kinds = (await server.api('openapi.json')).components.schemas.FindingKind.enum;
  const missing = await page.evaluate(async (all) => {
    const { koreanWords } = await import('./finding-words.js');
    const numbers = { count: 1, units: 1, stock: 1, limits_total: 1, usable_again: 1, stay_expired: 1 };
    const value = { ...numbers, at: '2099-08-03T01:00:00Z', task: 'relay', field: 'stock' };
    return all.filter((kind) => !/[가-힣]/.test(koreanWords(kind, value).what));
  }, kinds);
  equal(missing, []);
  await page.finish();
});

await test('the editor publishes a hazard only after it is accepted', async () => {
  const page = await openEditor(server, '#kind=pay');
  await fill(page, { '고객이 받는 것': '특가' });
  await confirm(page, '게시하기');
  equal(await page.getByRole('dialog').getByText(NEVER_ERASED).count(), 1);
  await inspect(page, 'hazards-editor');
  await press(page, '더 수정하기');
  await shown(page, NEVER_ERASED);
  await saveDraft(page);
  const path = `campaigns/${page.url().split('=').at(-1)}`;
  equal((await server.api(path)).draft, true);
  await press(page, '게시하기');
  await tickAndConfirm(page);
  await page.waitForURL(/campaigns#/);
  equal(Boolean((await server.api(path)).draft), false);
  await page.finish();
});

await test('an edit asks only about its own hazard, and once if the response is lost', async () => {
  const closing = { rounds: ROUNDS, closes_at: '2099-08-04T01:00:00Z', accept: ['stock_in_first_round'] };
  await server.api('campaigns', { id: 'edit', ...EVENT, ...closing });
  const page = await openEditor(server, '#campaign=edit');
  await showMore(page);
  await page.locator('#closes_at').fill('');
  await press(page, '저장하기');
  await shown(page.getByRole('dialog'), NEVER_ERASED);
  equal(await page.getByRole('dialog').getByRole('checkbox').count(), 1);
  await page.route('**/change', (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await tickAndConfirm(page);
  await page.locator('#problem').waitFor();
  await confirm(page, '저장하기');
  await page.waitForURL(/campaigns#/);
  equal((await server.api('campaigns/edit')).closes_at, undefined);
  await page.finish();
});

await test('the editor removes the time to pay without a question about who confirms', async () => {
  await server.api('campaigns', { id: 'error', ...EVENT, hold_seconds: 600, accept: ['never_erased'] });
  const page = await openEditor(server, '#campaign=error');
  await showMore(page);
  await field(page, '결제 제한 시간').first().fill('');
  await finish(page, '저장하기');
  equal((await server.api('campaigns/error')).hold_seconds, 0);
  await page.finish();
});

await test('the page of a draft asks about all its hazards at once', async () => {
  await server.api('campaigns', { id: 'draft', ...EVENT, rounds: ROUNDS, draft: true });
  const page = await open(`${server.url}/console/campaigns#campaign=draft`, { size: 'phone', ignore: /status of 422/ });
  await press(page, '게시');
  await shown(page.getByRole('dialog'), NEVER_ERASED);
  await shown(page.getByRole('dialog'), '첫 오픈에 전체 수량이 모두 나갈 수 있습니다');
  await inspect(page, 'hazards-question');
  await tickAndConfirm(page);
  await page.waitForURL(/published/);
  equal(Boolean((await server.api('campaigns/draft')).draft), false);
  await page.finish();
});

await server.stop();
