// An event that takes its claims from a Kafka topic.
import { execFileSync } from 'node:child_process';
import { equal, open, serve, test } from './kit.js';
import { inspectBoth, see, until } from './staff-kit.js';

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
