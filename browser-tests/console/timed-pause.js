// A pause with an end, which the API calls `scheduled`.
import { equal, open, serve, test } from './kit.js';
import { claim, create, inspectBoth, press, see, until } from './staff-kit.js';

const server = await serve();
await create(server, { id: 'break', stock: 9 });
await claim(server, 'break', 'first');
await server.api('campaigns/break/pause', { until: '2099-08-03T10:00:00+09:00' });
const visit = (address) => open(`${server.url}/console/${address}`);

await test('the page of the event and the live screen call a timed pause a pause', async () => {
  for (const [screen, part] of Object.entries({ campaigns: '.state', live: 'main' })) {
    const page = await visit(`${screen}#campaign=break`);
    await see(page.locator(part), '일시정지');
    await inspectBoth(page, `timed-pause-${screen}`);
    await page.finish();
  }
});

await test('support tells a customer about a timed pause, and when it ends', async () => {
  await claim(server, 'break', 'kim');
  await until(async () => (await server.api('campaigns/break/presses?user=kim')).presses.length);
  const page = await visit('person#find=kim&campaign=break');
  for (const text of ['일시정지 중에 눌렀습니다', '일시정지 안내', '10:00에 다시 열려요']) await see(page, text);
  await inspectBoth(page, 'timed-pause-support');
  await page.finish();
});

await test('the list has a timed pause among the paused events', async () => {
  equal((await server.api('overview')).states, { paused: 1 });
  const page = await visit('campaigns#state=paused');
  await page.getByRole('button', { name: '다시 열기' }).waitFor();
  await page.finish();
});

await test('confirming "Resume" ends a timed pause at once', async () => {
  const page = await visit('campaigns#campaign=break');
  const dialog = page.getByRole('dialog');
  await press(page, '다시 열기');
  await press(dialog, '다시 열기');
  await dialog.waitFor({ state: 'detached' });
  equal((await server.api('campaigns/break')).state, 'open');
  await page.finish();
});

await server.stop();
