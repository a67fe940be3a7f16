// Plans change: a customer takes another slot, and staff postpone an event.
import { jwt, look, phoneWithClock, REFUSALS, serveWithLogin, state } from './customer-kit.js';
import { equal, inspect, open, test } from './kit.js';
import { claim, couponsOfLoweredLimit, create, inMs, lacks, press, see } from './staff-kit.js';

const server = await serveWithLogin(['--test-clock']);
const choices = { slot: ['11:00', '13:00'] };
const visit = async (id) =>
  open(`${server.url}/e/${id}?lang=en#token=${jwt('kim', 1e9)}`, { context: await phoneWithClock(), ignore: REFUSALS });

async function book(page, slot) {
  await page.getByRole('radio', { name: slot }).check();
  await press(page, `Get coupon: ${slot}`);
  await state(page, 'won');
}

await test('plans change: a customer cancels, and takes another slot', async () => {
  await create(server, { id: 'slots', stock: 9, choices, claim_again_after_cancel: true, service_cancels: false });
  const page = await visit('slots');
  await book(page, '11:00');
  await page.getByText('Cancel this coupon').click();
  await see(page, 'You can get another one');
  await inspect(page, 'cancel-en');
  await press(page, 'Yes, cancel it');
  await state(page, 'cancelled');
  await press(page, 'Try again');
  await book(page, '13:00');
  await page.finish();
});

await test('plans change: the page warns of a final cancellation, and reports a rejected one', async () => {
  await create(server, { id: 'final', stock: 9, choices, service_cancels: false });
  const page = await visit('final');
  await book(page, '11:00');
  await page.getByText('Cancel this coupon').click();
  await see(page, 'you won’t be able to get another one');
  await server.api('campaigns/final/change', { service_cancels: true });
  await press(page, 'Yes, cancel it');
  await see(page, 'We couldn’t confirm the cancellation');
  await page.finish();
  const later = await visit('final');
  await state(later, 'won');
  await lacks(later, 'Cancel this coupon');
  await later.finish();
});

await test('plans change: a valid coupon stays in reach after the limit has gone back to 1', async () => {
  const { valid } = await couponsOfLoweredLimit(server, 'lowered', 'kim');
  const page = await visit('lowered');
  await see(page, valid.code);
  equal(await page.getByRole('button', { name: 'Try again' }).count(), 0);
  await inspect(page, 'lowered-en');
  await page.locator('[data-do=show]').click();
  await state(page, 'won');
  await page.finish();
});

await test('plans change: with a limit of 1, a winner does not read the list of coupons', async () => {
  await create(server, { id: 'single', stock: 9 });
  await claim(server, 'single', 'kim');
  const page = await visit('single');
  let lists = 0;
  page.on('request', (request) => (lists += request.url().endsWith('/me/coupons')));
  await page.reload();
  await state(page, 'won');
  await look(page);
  equal(lists, 0);
  await page.finish();
});

await test('plans change: an open page counts down to the reopening', async () => {
  await create(server, { id: 'later', stock: 9, choices, waitlist: 5 });
  await claim(server, 'later', 'first', { choice: { slot: '11:00' } });
  const page = await visit('later');
  await state(page, 'choice_needed');
  const until = inMs(86_400_000);
  await server.api('campaigns/later/pause', { until });
  await look(page);
  await page.locator(`#time[data-until="${Date.parse(until)}"]`).waitFor();
  await server.api('clock/advance', { to: until });
  await look(page);
  await book(page, '13:00');
  await page.finish();
});

for (const way of ['status', 'claim']) {
  await test(`plans change: a page that learns of a timed pause by its ${way} notices an early reopening within 30 s`, async () => {
    await create(server, { id: way, stock: 9 });
    const page = await visit(way);
    await state(page, 'open');
    // The longest interval. With the clock paused, only the jump below can cause a poll.
    await page.evaluate(() => void (Math.random = () => 0.999));
    const call = (method) => page.evaluate((name) => document.querySelector('dibs-button').client[name](), method);
    await call('stop');
    await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 60_000);
    await call('start');
    await server.api(`campaigns/${way}/pause`, { until: inMs(9 * 86_400_000) });
    await call(way === 'status' ? 'start' : 'claim');
    await see(page, 'Temporarily paused');
    await server.api(`campaigns/${way}/resume`, {});
    await page.clock.fastForward(28_000);
    await state(page, 'open');
    await page.finish();
  });
}

await server.stop();
