// Paced winners on the screens of the staff.
import { confirm, field, fill, finish, openEditor, showMore } from './editor-kit.js';
import { equal, inspect, open, serve, test } from './kit.js';
import { amend, claim, create, heading, inspectBoth, lacks, press, see, until } from './staff-kit.js';

const server = await serve();
const url = (address) => `${server.url}/console/${address}`;
const paceOf = async (id) => (await server.api(`campaigns/${id}`)).pace_per_minute;

await test('queued winners are on every screen, and a phone holds, changes and removes the pace', async () => {
  const expiry = { valid_until: '2099-01-01T00:00:00Z' };
  await create(server, { id: 'sale', title: '타임 특가', stock: 30, pace_per_minute: 0, ...expiry });
  for (let i = 1; i <= 30; i++) await claim(server, 'sale', `user${i}`);
  const page = await open(url('campaigns#campaign=sale'), { size: 'phone' });
  for (const text of ['입장 대기', '입장이 멈춰 있습니다']) await see(page, text);
  await press(page, '긴급 조치');
  await press(page, '일시정지');
  await see(page, '새 신청을 받지 않습니다');
  await lacks(page, '이미 받은 쿠폰 30장');
  await page.goto(url('campaigns#campaign=sale'));
  await page.reload();
  await see(page, '입장 대기 30명');
  await page.getByRole('combobox', { name: '상태' }).selectOption('입장 대기');
  await see(page.locator('#winners'), '입장 대기');
  await page.goto(url('person#find=user30'));
  await heading(page, '당첨되었고, 입장을 기다립니다');
  for (const text of ['입장 대기 30번째', '입장을 잠시 멈췄고']) await see(page, text);
  await inspect(page, 'pace-person');

  await page.goto(url('live#campaign=sale'));
  await press(page, '입장 재개');
  await fill(page, { '분당 입장 인원': 2 });
  await press(page, '적용');
  await see(page, /약 \d+분/);
  await inspectBoth(page, 'pace-live');
  const wall = await open(url('live?wall#campaign=sale'), { size: 'wall' });
  await see(wall, '입장 대기');
  equal(await wall.evaluate(() => document.querySelector('main').offsetHeight - innerHeight), 0, 'below the wall');
  await wall.finish();
  await press(page, '입장 멈추기');
  await press(page, '입장 재개');
  equal([await field(page, '분당 입장 인원').inputValue(), await paceOf('sale')], ['2', 0]);
  await press(page, '닫기');
  await confirm(page, '모두 입장');
  await page.locator('.queue').waitFor({ state: 'detached' });
  equal(await paceOf('sale'), undefined);

  await page.goto(url('campaigns#campaign=sale&tab=history'));
  await see(page, '입장 속도: 입장 멈춤 → 제한 없음');
  await page.goto(url('person#find=user30'));
  await heading(page, '당첨되었습니다');
  await lacks(page, '대기 순서가 되어');
  await page.finish();
});

await test('the editor sets a pace, and does not overwrite a later one', async () => {
  const page = await openEditor(server, '#kind=once');
  await showMore(page);
  await fill(page, { '고객이 받는 것': '특가', '분당 입장 인원': 600 });
  const id = await finish(page);
  equal(await paceOf(id), 600);
  await page.goto(url(`editor#campaign=${id}`));
  await fill(page, { '이벤트 이름': '봄 특가' });
  await server.api(`campaigns/${id}/change`, { pace_per_minute: 0 });
  await press(page, '저장하기');
  await see(page, '저장을 멈췄습니다');
  equal(await paceOf(id), 0);
  await page.finish();
});

await test('short tokens are a problem, and a missed pace fails the rehearsal', async () => {
  await create(server, { id: 'soon', stock: 1, draft: true });
  const page = await open(url('campaigns'));
  await amend(page, '**/soon/checks', {
    findings: [
      { kind: 'token_lifetime', subject: 'soon', severity: 'info', message: '', fix: '', value: { seconds: 1800 } },
    ],
  });
  const result = {
    exact: true,
    won: 1,
    twice: 0,
    over: 0,
    passed: 0,
    p99_us: 1,
    pace: { per_minute: 60, kept: false },
  };
  await page.route('**/rehearsal', (route) => route.fulfill({ json: { users: 1, stock: 1, result } }));
  await page.goto(url('campaigns#campaign=soon'));
  await press(page, '리허설 시작');
  for (const text of ['30분 이상', '통과하지 못했습니다', '지키지 못했습니다(1분에 60명)']) await see(page, text);
  await page.finish();
});

await test('a held queue warns of running deadlines, a sold-out event pauses, and support explains the expiry', async () => {
  const timed = await serve(['--test-clock']);
  const at = (address) => `${timed.url}/console/${address}`;
  await create(timed, { id: 'pay', stock: 2, pace_per_minute: 0, hold_seconds: 600 });
  for (const user of ['kim', 'lee']) await claim(timed, 'pay', user);
  const page = await open(at('person#find=kim'));
  await see(page, '차례가 된 뒤 10분 안에');
  await lacks(page, '화면을 닫아도');
  await timed.api('campaigns/pay/change', { pace_per_minute: 1 });
  await until(async () => (await timed.api('campaigns/pay')).held);
  await page.goto(at('campaigns#campaign=pay&tab=emergency'));
  await page.locator('[data-do=act][value=pause]').waitFor();
  await page.getByRole('link', { name: '입장 속도' }).click();
  await press(page, '입장 멈추기');
  for (const text of ['결제 대기', '결제 기한은 계속 흐릅니다']) await see(page, text);
  await inspect(page, 'pace-held');
  await confirm(page, '일시정지');
  await see(page, '다시 열기');
  await timed.api('clock/advance', { to: new Date(Date.now() + 700_000).toISOString() });
  await until(async () => !(await timed.api('campaigns/pay')).held);
  await page.goto(at('person#find=kim'));
  await heading(page, '시간 안에 결제하지 않았습니다');
  for (const text of ['입장 후 10분', '입장 차례가 되었어요']) await see(page, text);
  await page.finish();
  await timed.stop();
});

await server.stop();
