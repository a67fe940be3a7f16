// An event that takes its claims from a Kafka topic.
import { execFileSync } from 'node:child_process';
import { equal, open, serve, test } from './kit.js';
import { inspectBoth, lacks, see, until } from './staff-kit.js';

await test('an event shows what it has read from its topic, and why nobody wins', async () => {
  const server = await serve(['--kafka-listen', '127.0.0.1:0']);
  const definition = { id: 'summer', stock: 5, intake_topic: 'requests', intake_filter: 'field:couponId=1' };
  await server.api('campaigns', definition);
  const input = [1, 2, 2].map((couponId) => `${JSON.stringify({ couponId, '<b>member': 7 })}\n`).join('');
  execFileSync(process.env.DIBS, ['produce', '--topic', 'requests', '--bootstrap-server', server.kafka], { input });
  const drain = () => until(async () => (await server.api('campaigns/summer')).intake.read === 3);
  await drain();

  const page = await open(`${server.url}/console/campaigns#campaign=summer`);
  const figures = () => page.locator('.intake dd').allInnerTexts();
  await see(page, '형식 오류로 접수된 요청이 없음');
  await see(page, 'found: <b>member, couponId');
  equal(await figures(), ['3', '0', '2', '1', '0']);
  await inspectBoth(page, 'campaign-intake');

  await server.api('campaigns/summer/change', { intake_user_field: '<b>member' });
  await drain();
  await page.reload();
  await page.locator('.intake').waitFor();
  equal(await figures(), ['3', '1', '2', '0', '0']);
  await page.finish();
  await server.stop();
});

// Starts a server with the event `summer`, which has read these requests.
async function feed(requests) {
  const server = await serve(['--kafka-listen', '127.0.0.1:0']);
  await server.api('campaigns', { id: 'summer', stock: 2, intake_topic: 'requests' });
  const input = requests.map((request) => `${JSON.stringify(request)}\n`).join('');
  execFileSync(process.env.DIBS, ['produce', '--topic', 'requests', '--bootstrap-server', server.kafka], { input });
  await until(async () => (await server.api('campaigns/summer')).intake.read === requests.length);
  return server;
}

await test('support is not told that the sender of an invalid record never pressed', async () => {
  const server = await feed([{ userId: 1 }, { userId: 2 }, { userId: 3 }, { memberId: 4 }]);
  const page = await open(`${server.url}/console/person#find=4&campaign=summer`);
  await see(page, /Kafka 토픽\(requests\).*끝까지 읽었습니다.*1건.*소진되었습니다/u);
  await lacks(page, '누른 기록');
  await inspectBoth(page, 'person-intake');
  await page.finish();
  await server.stop();
});

await test('requests that fail after good ones show on every screen', async () => {
  const server = await feed([{ userId: 1 }, { memberId: 2 }, { memberId: 3 }, { memberId: 4 }]);
  for (const screen of ['attention', 'live', 'campaigns']) {
    const page = await open(`${server.url}/console/${screen}#campaign=summer`);
    await see(page, '쇼핑몰이 보낸 신청이 제대로 접수되지 않습니다');
    await lacks(page, '--links-only');
    await lacks(page, '재전송 미리 보기');
    await inspectBoth(page, `${screen}-intake-failing`);
    await page.finish();
  }
  await server.stop();
});

await test('a failing background task shows with its cause until it recovers', async () => {
  const server = await feed([{ userId: 1 }]);
  const topic = (verb) =>
    execFileSync(process.env.DIBS, ['topic', verb, '--topic', 'requests', '--bootstrap-server', server.kafka]);
  const causes = async () => (await server.api('health')).tasks.flatMap(({ failure }) => failure?.cause ?? []);
  topic('delete');
  await until(async () => (await causes()).join().includes('there is no topic'));
  const page = await open(`${server.url}/console/attention`);
  await see(page, '토픽으로 보낸 신청이 처리되지 않을 수 있습니다');
  await see(page, 'there is no topic requests');
  await inspectBoth(page, 'attention-task');
  topic('create');
  await until(async () => (await causes()).length === 0);
  await page.reload();
  await page.locator('.verdict.calm').waitFor();
  await page.finish();
  await server.stop();
});
