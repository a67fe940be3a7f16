// What waits for a decision.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { equal, inspect, open, secretFile, serve, test } from './kit.js';
import { amend, claim, create, heading, inMs, inspectBoth, lacks, press, see, until } from './staff-kit.js';

let status = 401;
const receiver = createServer((request, response) =>
  request.resume().on('end', () => response.writeHead(status).end()),
);
await once(receiver.listen(0, '127.0.0.1'), 'listening');
const hooks = `http://127.0.0.1:${receiver.address().port}/hooks`;
const server = await serve(['--events', hooks, '--webhook-secret-file', secretFile(), '--kafka-listen', '127.0.0.1:0']);

await test('refused messages are tried one by one, then all, and nothing is left to decide', async () => {
  for (const id of ['a', 'b']) await create(server, { id, stock: 5 });
  await until(async () => (await server.api('refused-events')).causes[0]?.count === 2);
  const page = await open(`${server.url}/console/attention`);
  await see(page, '외부 연동 2건이 거절되었습니다');
  await inspectBoth(page, 'attention');
  status = 200;
  await press(page, '1건만 보내 보기');
  await press(page, '나머지 1건 보내기');
  await until(async () => (await server.api('refused-events')).causes.length === 0);
  await page.reload();
  await heading(page, '결정할 일이 없습니다');
  await inspect(page, 'attention-calm');
  await page.finish();
});

await test('a retry during a delivery that fails is not lost', async () => {
  const deliveries = [];
  const slow = createServer((request, response) => request.resume().on('end', () => deliveries.push(response)));
  await once(slow.listen(0, '127.0.0.1'), 'listening');
  const own = await serve([
    '--events',
    `http://127.0.0.1:${slow.address().port}`,
    '--webhook-secret-file',
    secretFile(),
  ]);
  const next = () => until(() => deliveries.shift());
  await create(own, { id: 'a', stock: 5 });
  (await next()).writeHead(401).end();
  const automatic = await next();
  const [{ event }] = (await own.api('refused-events')).causes;
  equal((await own.api('refused-events', { id: event })).retried, 1);
  automatic.writeHead(401).end();
  const requested = await next();
  const { state } = await own.api(`refused-events/${event}`);
  requested.end();
  await own.stop();
  slow.close();
  equal(state, 'waiting', 'the event before the response to its retry');
});

await test('a retry shows its progress and result after a change of the language', async () => {
  const page = await open('about:blank');
  await amend(page, '**/refused-events', { causes: [{ reason: '401', count: 2, since: inMs(0), event: '999' }] });
  await amend(page, '**/health?*', { findings: [{ kind: 'refused_events', severity: 'warning', value: {} }] });
  let held;
  await page.route('**/refused-events/999', (route) => (held = route));
  await page.goto(`${server.url}/console/attention`);
  await press(page, '1건만 보내 보기');
  await until(() => held);
  await press(page, 'English');
  await lacks(page, 'Try on one');
  await held.fulfill({ json: { state: 'gone' } });
  await see(page, 'Send the other 1');
  await page.finish();
});

await test('a draw that is due leads to its event, and is among the latest actions afterwards', async () => {
  status = 200;
  await create(server, { id: 'due', title: '추첨 쿠폰', stock: 2, draw_seconds: 1, opens_at: '2023-08-23T15:59:12Z' });
  const page = await open(`${server.url}/console/attention`, { size: 'phone' });
  await see(page, '‘추첨 쿠폰’: 응모가 마감되어 추첨을 기다리고 있습니다');
  equal(await page.getByRole('link', { name: '이벤트 보기' }).getAttribute('href'), 'campaigns#campaign=due');
  await page.locator('.badge').waitFor();
  const boxes = await Promise.all((await page.locator('.bar nav a').all()).map((link) => link.boundingBox()));
  const isCrowded = (box, left) => box.y === left?.y && box.x - left.x - left.width < 12;
  equal(
    boxes.filter((box, index) => isCrowded(box, boxes[index - 1]) || box.x + box.width > 360),
    [],
    'menu labels that run together or are cut off',
  );
  await inspect(page, 'attention-draw');
  await server.api('campaigns/due/draw', { seed: '0123456789abcdef' });
  await page.reload();
  await see(page, '추첨: due');
  const actions = await page.locator('.log b').allInnerTexts();
  equal(
    actions.filter((text) => /^$|^:|undefined/.test(text)),
    [],
    'actions without a name',
  );
  await page.finish();
});

await test('after a restore, paused events wait for a decision, and the list of keys has a warning', async () => {
  await create(server, { id: 'lost', title: '여름 쿠폰', stock: 5 });
  const page = await open('about:blank', { size: 'phone' });
  await amend(page, '**/take-over', {
    restored_at: inMs(-60_000),
    complete_until: inMs(-3600_000),
    campaigns: [
      { id: 'lost', waits: true, may_be_missing: 5, withheld: 0 },
      { id: 'settled', waits: false, may_be_missing: 2, withheld: 2 },
    ],
  });
  const paused = { kind: 'restore', subject: 'lost', severity: 'critical', value: { count: 5 } };
  await amend(page, '**/health?*', { findings: [{ ...paused, message: 'Paused.', fix: 'Resume.' }] });
  await amend(page, '**/actions', { actions: [{ at: inMs(0), action: 'set_aside', api_key: 'take-over' }] });
  await page.goto(`${server.url}/console/attention`);
  equal(await page.locator('h1').innerText(), '결정할 일이 1건 있습니다');
  await see(page, '‘여름 쿠폰’: 복원 후 멈춰 있습니다');
  equal(await page.getByRole('link', { name: '이벤트 보기' }).getAttribute('href'), 'campaigns#campaign=lost');
  await lacks(page, 'take-over');
  await inspectBoth(page, 'attention-restored');
  await page.getByRole('link', { name: '접근 권한' }).click();
  await see(page, '다시 폐기해 주세요');
  await inspect(page, 'access-restored');
  await page.finish();
});

await test('a key that may not look gets no all-clear', async () => {
  const page = await open('about:blank', { ignore: /status of 403/ });
  await page.route('**/v1/health?*', (route) => route.fulfill({ status: 403, json: { detail: 'no role' } }));
  await page.goto(`${server.url}/console/attention`);
  await page.locator('h1').waitFor();
  await lacks(page, '결정할 일이 없습니다');
  await page.finish();
});

await test('a replay names its consumer groups first, and sends each record once', async () => {
  const tool = (line, input) =>
    execFileSync(process.env.DIBS, [...line.split(' '), '--bootstrap-server', server.kafka], { input });
  tool('topic create --topic refunds');
  tool('group reset-offsets --group audit --topic refunds --to-earliest --execute');
  for (const group of ['billing', 'mail']) {
    const headers = `kafka_dlt-original-consumer-group:${group},kafka_dlt-original-partition:0`;
    const lines = [7, 8, 9].map((offset) => `${headers},kafka_dlt-original-offset:${offset}\t{}\n`);
    tool('produce --topic refunds-dlt --property parse.headers=true', lines.join(''));
  }
  const page = await open(`${server.url}/console/attention`);
  await press(page, '재전송 미리 보기');
  await see(page, '받는 그룹: audit, billing, mail.');
  await inspect(page, 'attention-replay');
  await press(page, '1건만 보내 보기');
  await press(page, '나머지 2건 보내기');
  await see(page, '2건을 다시 보냈습니다');
  equal((await server.api('dead-letters')).groups, []);
  await page.finish();
});

await test('an unknown outcome shows its late reply, offers no retry, and is resolved alone', async () => {
  const file = join(server.folder, 'sagas.toml');
  writeFileSync(
    file,
    `[saga.gift]
start = { topic = 'dibs.coupons', type = 'issued', campaigns.field = 'campaign', grants = true, replacements = true }
step = [{ name = 'ship', command = 'parcels', retries = 0, reply.success.field = 'parcel' }]`,
  );
  const sagas = ['--sagas', file, '--accept', 'saga_compensation_undeclared'];
  const shop = await serve(['--test-clock', ...sagas, '--kafka-listen', '127.0.0.1:0']);
  const tool = (line, input) =>
    execFileSync(process.env.DIBS, [...line.split(' '), '--bootstrap-server', shop.kafka], { input });
  await create(shop, { id: 'mug', stock: 2 });
  for (const user of ['kim', 'lee']) await claim(shop, 'mug', user);
  await shop.api('clock/advance', { seconds: 60 });
  const command = JSON.parse(tool('consume --topic parcels --from-beginning --max-messages 1 --json'));
  const { id, input } = JSON.parse(command.value);
  const headers = Object.fromEntries(command.headers);
  const format = '--property parse.headers=true --property headers.key.separator==';
  tool(
    `produce --topic dibs.sagas --partition ${headers.kafka_replyPartition.codePointAt(3)} ${format}`,
    `kafka_correlationId=${headers.kafka_correlationId}\t{"parcel":"P-17"}\n`,
  );
  await shop.api('clock/advance', { seconds: 1 });

  const page = await open(`${shop.url}/console/attention`, { size: 'phone' });
  const item = page.locator('.decision', { hasText: id });
  await see(item, '‘ship’ 단계 결과를 확인해야 합니다');
  await see(item, '성공: {"parcel":"P-17"}');
  await see(page, '서비스가 나중에 처리할 수도 있습니다');
  equal(await item.getByRole('button').allInnerTexts(), ['해결됨으로 처리']);
  await inspectBoth(page, 'attention-unknown-outcome');
  await press(item, '해결됨으로 처리');
  await see(item, '직접 해결한 것으로 기록합니다');
  await press(item, '해결됨으로 처리');
  await see(item, '해결됨으로 처리했습니다');
  equal((await shop.api(`sagas/${id}`)).state, 'compensated');
  equal((await shop.api('sagas?state=needs_attention')).matching, 1);

  await page.goto(`${shop.url}/console/person`);
  await page.getByRole('searchbox').fill(id);
  await press(page, '찾기');
  for (const text of [input.user, 'ship 자동으로 되돌릴 수 없음', 'ship 늦게 온 응답: 완료', 'P-17'])
    await see(page, text);
  await page.finish();
  await shop.stop();
});

await server.stop();
receiver.close();
