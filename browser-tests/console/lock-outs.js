// An ordinary change does not lock out a till or the admins.
import { equal, open, serve, test } from './kit.js';
import { claim, create, heading, inMs, press, see, signIn } from './staff-kit.js';

await test('a till accepts its own coupons after its store was renamed', async () => {
  const server = await serve();
  const names = { store: '매장', a: '성수점', b: '연남점' };
  await create(server, { id: 'latte', stock: 9, choices: { store: ['a', 'b'] } }, { names });
  const own = await claim(server, 'latte', 'kim', { choice: { store: 'a' } });
  const other = await claim(server, 'latte', 'lee', { choice: { store: 'b' } });
  const page = await open(`${server.url}/console/till`, { size: 'phone', ignore: /status of 409/ });
  await page.getByLabel('계산대 이름').fill('1번');
  await page.getByLabel('매장', { exact: true }).selectOption('성수점');
  await press(page, '저장하고 시작');
  await heading(page, '쿠폰을 비춰 주세요');

  await server.api('campaigns/latte/page', { names: { ...names, a: '성수역점' } }, 'PUT');
  await page.keyboard.type(`${own.code}\n`);
  await press(page, '사용 처리');
  await heading(page, '처리 완료');
  await see(page.locator('.till-name'), '성수역점');
  await page.keyboard.type(`${other.code}\n`);
  await see(page, '연남점');
  equal(await page.getByRole('button', { name: '사용 처리' }).count(), 0);
  await page.finish();
  await server.stop();
});

await test('revoking the last admin key that does not expire has a warning', async () => {
  const server = await serve();
  const { key } = await server.api('api-keys', { name: 'owner', role: 'admin' });
  const response = await fetch(`${server.url}/v1/api-keys`, {
    method: 'POST',
    headers: { authorization: `Bearer ${key}` },
    body: JSON.stringify({ name: 'guest', role: 'admin', expires_at: inMs(86_400_000) }),
  });
  const page = await open(`${server.url}/console/access`);
  await signIn(page, (await response.json()).key);
  await page.locator('[data-do=revoke][value=owner]').click();
  await see(page.getByRole('dialog'), '만료되지 않는 마지막 관리자 키입니다');
  await page.finish();
  await server.stop();
});
