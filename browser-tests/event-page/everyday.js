// Everyday use of the page: a real keyboard and finger, a till, a second day, and an outage.
import { jwt, look, phoneWithClock, REFUSALS, serveWithLogin, state } from './customer-kit.js';
import { equal, open, test } from './kit.js';
import { claim, create, inMs, press, see, until } from './staff-kit.js';

const server = await serveWithLogin(['--test-clock']);

async function visit(id) {
  const context = await phoneWithClock();
  return open(`${server.url}/e/${id}?lang=en#token=${jwt('kim', 1e9)}`, { context, ignore: REFUSALS });
}

async function win(page) {
  await press(page, 'Get coupon');
  await page.locator('.qr').waitFor();
  return page.locator('.code').innerText();
}

// From now on, only the test moves the page's clock. The client starts again, so no jump cuts off a request.
async function stopClock(page) {
  const call = (method) => page.evaluate((name) => document.querySelector('dibs-button').client[name](), method);
  await call('stop');
  await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 30_000);
  await call('start');
}

// Returns a function that taps where the control is now.
async function fingerOn(page, control) {
  await control.scrollIntoViewIfNeeded();
  const { x, y, width, height } = await control.boundingBox();
  return () => page.mouse.click(x + width / 2, y + height / 2);
}

await test('everyday: a quantity is typed key by key, and shows its maximum afterwards', async () => {
  await create(server, { id: 'typed', stock: 99, max_quantity: 30, per_user_limit: 30 });
  const page = await visit('typed');
  await state(page, 'open');
  const field = page.getByRole('spinbutton');
  await field.selectText();
  await page.keyboard.type('99');
  await page.keyboard.press('Tab');
  equal(await field.inputValue(), '30');

  await field.selectText();
  await page.keyboard.type('20');
  await press(page, 'Get coupon: 20');
  await state(page, 'won');
  equal((await server.api('campaigns/typed/claims/kim')).quantity, 20);

  await press(page, 'Get another one');
  equal(await field.inputValue(), '1');
  await page.finish();
});

await test('everyday: a double tap on "Cancel this coupon" only asks', async () => {
  await create(server, { id: 'asks', stock: 9, service_cancels: false });
  const page = await visit('asks');
  await win(page);
  await page.locator('summary').click({ trial: true });
  await stopClock(page);
  const tap = await fingerOn(page, page.locator('summary'));
  await tap();
  await page.locator('[data-do=cancel].guarded').waitFor();
  await tap();
  await look(page);
  equal(
    [await page.locator('details[open]').count(), (await server.api('campaigns/asks/claims/kim')).state],
    [1, 'won'],
  );

  await page.clock.resume();
  await press(page, 'Yes, cancel it');
  await state(page, 'cancelled');
  await page.finish();
});

await test('everyday: the button works at the opening, straight after other taps', async () => {
  const opensAt = inMs(500_000);
  await create(server, { id: 'instant', stock: 9, opens_at: opensAt, choices: { store: ['a', 'b'] } });
  const page = await visit('instant');
  await page.getByRole('radio').first().waitFor();
  await stopClock(page);
  await page.getByRole('radio').first().check();
  const tap = await fingerOn(page, page.locator('#claim'));
  await tap();
  await server.api('clock/advance', { to: opensAt });
  await look(page);
  await state(page, 'open');
  await tap();
  await state(page, 'won');
  await page.finish();
});

await test('everyday: an open page follows a redemption and its undoing', async () => {
  await create(server, { id: 'till', stock: 9 });
  const page = await visit('till');
  const code = await win(page);
  await stopClock(page);
  for (const [action, expected] of Object.entries({ redeem: 'redeemed', unredeem: 'won' })) {
    await server.api(`coupons/${code}/${action}`, { by: 'till' });
    await page.clock.fastForward(9_000);
    await state(page, expected);
  }
  await page.finish();
});

await test('everyday: a winner of the second day is not numbered behind those of the first', async () => {
  const limits = [{ per: ['round'], max: 6 }];
  await create(server, { id: 'days', stock: 12, rounds: { every_seconds: 86_400, count: 2 }, limits });
  await claim(server, 'days', 'yesterday');
  await server.api('clock/advance', { seconds: 86_400 });
  const page = await visit('days');
  await win(page);
  await see(page, 'You were #1 in line.');
  await page.finish();
});

await test('everyday: long store names fit their tiles, and a search survives a redraw', async () => {
  const store = Array.from({ length: 10 }, (_, n) => `Seoul Express Bus Terminal Underground Mall ${n}`);
  await create(server, { id: 'names', stock: 99, choices: { store } });
  const page = await visit('names');
  const search = page.getByRole('searchbox');
  await search.waitFor();
  const overflows = (tiles) => tiles.filter((tile) => tile.scrollHeight > tile.clientHeight).length;
  equal(await page.locator('.choice').evaluateAll(overflows), 0, 'names that leave their tiles');

  await search.pressSequentially('mall');
  await claim(server, 'names', 'other', { choice: { store: store[0] } });
  await until(async () => (await look(page), page.getByText('98 left').count()));
  await page.keyboard.type(' 7');
  equal([await search.inputValue(), await page.getByRole('radio').count()], ['mall 7', 1]);
  await page.finish();
});

await test('everyday: the focus ring of the main button differs from the page, in both themes', async () => {
  await create(server, { id: 'ring', stock: 9 });
  const page = await visit('ring');
  await state(page, 'open');
  await page.getByRole('link', { name: '한국어' }).focus();
  await page.keyboard.press('Tab');
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme });
    const ring = await page.locator('#claim:focus-visible').evaluate((part) => getComputedStyle(part).outlineColor);
    equal(ring, await page.evaluate(() => getComputedStyle(document.body).color), colorScheme);
  }
  await page.finish();
});

await test('everyday: a reload shows the saved coupon and its QR code while the API is down', async () => {
  await create(server, { id: 'outage', stock: 9 });
  const page = await visit('outage');
  const code = await win(page);
  // A CDN can still have the status.
  for (const down of [/\/v1\//, /\/v1\/(?!.*status$)/]) {
    await page.route(down, (route) => route.fulfill({ status: 502 }));
    await page.reload();
    await see(page, 'Your saved coupon');
    equal([await page.locator('.code').innerText(), await page.locator('.qr').count()], [code, 1]);
    await page.unroute(down);
    await look(page);
    await state(page, 'won');
  }
  await page.finish();
});

await server.stop();
