// The history of an event.
import { equal, open, serve, sizes, test } from './kit.js';
import { claim, create, inspectBoth, KEY, see, signIn } from './staff-kit.js';

await test('each line of the history says who did what, to which coupon, and why', async () => {
  const server = await serve([], KEY);
  const { key } = await server.api('api-keys', { name: 'jiwoo', role: 'operator' });
  const asJiwoo = async (path, body) => {
    const request = body && { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`${server.url}/v1/${path}`, {
      ...request,
      headers: { authorization: `Bearer ${key}` },
    });
    equal(response.ok, true, await response.text());
  };
  await server.api('campaigns/gala/codes', [1, 2, 3, 4, 5, 6].map((n) => `GALA-100${n}`).join('\n'));
  await create(server, { id: 'gala', title: '갈라', stock: 5, imported_codes: true });
  const { code } = await claim(server, 'gala', 'kim');
  await asJiwoo('campaigns/gala/grants', { user: 'lee', grant_reason: 'complaint' });
  await asJiwoo('campaigns/gala/grants', { user: 'park', grant_reason: 'transfer', replaces_rank: 2 });
  await asJiwoo(`coupons/${code}/cancel`, { cancel_reason: 'abuse' });
  await asJiwoo('campaigns/gala/winners.xlsx');
  await asJiwoo('campaigns/gala/codes');
  await asJiwoo('campaigns/gala/links', { link_users: ['han', 'choi'] });
  await server.api('campaigns/gala/recall', { recall_reason: '금액 오류' });

  const page = await open(`${server.url}/console/campaigns#campaign=gala&tab=history`);
  await signIn(page, key);
  await page.locator('.log').waitFor();
  await page.setViewportSize({ ...sizes.phone, height: 1400 });
  await inspectBoth(page, 'history');
  const linesOf = async (name) => {
    const texts = await page
      .locator('.log li', { hasText: `API 키 ${name}` })
      .locator('time + *')
      .allInnerTexts();
    return texts.map((text) => text.replace(/\n+/, ' · '));
  };
  equal((await linesOf('jiwoo')).toReversed(), [
    '직접 발급 · lee의 2번 쿠폰 · 사유: 불만 보상',
    '재발급 · lee의 2번 쿠폰 → park의 3번 쿠폰 · 사유: 양도',
    '쿠폰 취소 · kim의 1번 쿠폰 · 사유: 부정 참여',
    '당첨자 명단 내려받기',
    '남은 쿠폰 번호 내려받기',
    '개인 링크 생성·내려받기 · 2',
  ]);
  equal((await linesOf('admin'))[0], '쿠폰 회수 · 사유: 금액 오류');
  await page.getByRole('link', { name: 'park의 3번 쿠폰' }).click();
  await see(page, 'park · 갈라');
  await page.finish();
  await server.stop();
});
