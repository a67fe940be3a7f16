// The history of an event.
import { fill, finish, openEditor } from './editor-kit.js';
import { equal, open, serve, sizes, test } from './kit.js';
import { claim, create, inspectBoth, KEY, see, signIn } from './staff-kit.js';

await test('each line of the history says who did what, to which coupon, and why', async () => {
  const server = await serve(['--links-only'], KEY);
  const { key } = await server.api('api-keys', { name: 'jiwoo', role: 'operator', display_name: '김지우' });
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
    const texts = await page.locator('.log li', { hasText: name }).locator('time + *').allInnerTexts();
    return texts.map((text) => text.replace(/\n+/, ' · '));
  };
  equal((await linesOf('김지우')).toReversed(), [
    '직접 발급 · GALA-1002 (lee) · 사유: 불만 보상',
    '재발급 · GALA-1002 (lee) → GALA-1003 (park) · 사유: 양도',
    '쿠폰 취소 · GALA-1001 (kim) · 사유: 부정 참여',
    '당첨자 명단 내려받기',
    '남은 쿠폰 번호 내려받기',
    '개인 링크 생성·내려받기 · 2',
  ]);
  equal((await linesOf('API 키 admin'))[0], '쿠폰 회수 · 사유: 금액 오류');
  await page.getByRole('link', { name: 'GALA-1003 (park)' }).click();
  await see(page, 'park · 갈라');
  await page.finish();
  await server.stop();
});

await test('a save is one entry without its generated preview, and an accepted hazard is named', async () => {
  const server = await serve(['--erase-after-days=30']);
  const risky = { accept: ['never_erased'] };
  await create(server, { id: 'sale', title: '특가', stock: 5, ...risky }, { benefit: '커피' });
  const editor = await openEditor(server, '#campaign=sale');
  await fill(editor, { '고객이 받는 것': '라떼' });
  await editor.locator('#stock').fill('8');
  await finish(editor, '저장하기');
  await editor.finish();
  const stored = await server.api('campaigns/sale/page');
  equal(stored.generated_description.text.ko.includes('8'), true, 'the preview follows the rules');
  await server.api('campaigns/sale/page', { ...stored, description: '직접 쓴 설명' }, 'PUT');

  const page = await open(`${server.url}/console/campaigns#campaign=sale&tab=history`);
  await see(
    page.locator('.log li').last(),
    '감수한 위험: 끝나지 않는 이벤트라 보관 기간이 지나도 고객 ID가 파기되지 않습니다.',
  );
  await see(page.locator('.log li', { hasText: /커피.* → .*라떼/ }), /5.* → 8/);
  equal(await page.locator('.log summary').count(), 1, 'only the typed preview');
  await page.locator('.log summary').click();
  await see(page.locator('.log'), '직접 쓴 설명');
  await inspectBoth(page, 'history-save');
  await page.finish();
  await server.stop();
});
