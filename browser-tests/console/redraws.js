// The two rules of all screens: a redraw leaves edited fields alone, and a double tap presses only once.
import { equal, newVisitor, open, serve, test } from './kit.js';
import { claim, create, press, see } from './staff-kit.js';

const server = await serve();
const openEvent = (id, options) => open(`${server.url}/console/campaigns#campaign=${id}`, options);

// Holds back the page's requests to an address, until the returned function is called.
async function hold(page, url) {
  let release;
  const released = new Promise((resolve) => {
    release = resolve;
  });
  await page.route(url, (route) => released.then(() => route.fallback()));
  return release;
}

await test('a redraw keeps the field in which somebody types', async () => {
  await create(server, { id: 'typed', stock: 5 });
  const page = await open(`${server.url}/console/campaigns`);
  await page.getByRole('searchbox').fill('가을');
  const [field, table] = await Promise.all([page.$('[type=search]'), page.$('table')]);
  await page.emulateMedia({ colorScheme: 'dark' });
  await page.waitForFunction((old) => !old.isConnected, table);
  equal(await field.evaluate((input) => [input === document.activeElement, input.value]), [true, '가을']);

  await press(page, 'English');
  equal(await page.getByRole('searchbox').inputValue(), '가을', 'after the focus has left');
  await page.finish();
});

await test('a late result keeps what was typed since the search', async () => {
  await claim(server, 'typed', 'kim');
  const page = await open(`${server.url}/console/person`);
  const release = await hold(page, '**/v1/people?*');
  const field = page.locator('main form input').first();
  await field.fill('kim');
  await Promise.all([page.waitForRequest('**/v1/people?*'), field.press('Enter')]);
  await field.fill('lee');
  release();
  await see(page, 'typed');
  equal(await field.inputValue(), 'lee');
  await page.finish();
});

await test('a double click opens one dialog', async () => {
  await create(server, { id: 'twice', stock: 5 });
  const page = await open(`${server.url}/console/live#campaign=twice`, { context: await newVisitor() });
  await page.getByRole('button', { name: '일시정지', exact: true }).waitFor();
  // Both clicks come before the question, which waits for the event.
  await page.evaluate(() => {
    const { fetch: send } = window;
    window.reads = [];
    window.fetch = (url, options) => {
      if (!String(url).endsWith('/campaigns/twice')) return send(url, options);
      const read = send(url, options).then(async (response) => {
        const text = await response.text();
        return Object.assign(response, { text: async () => text });
      });
      window.reads.push(read);
      return read;
    };
    const button = document.querySelector('[data-do=ask]');
    button.click();
    button.click();
    return Promise.all(window.reads).then(() => undefined);
  });
  await page.getByRole('dialog').first().waitFor();
  equal(await page.locator('dialog').count(), 1);
  await page.finish();
});

await test('a button that a tap has brought up ignores the second tap', async () => {
  await create(server, { id: 'under', stock: 5 });
  const page = await openEvent('under&tab=emergency', { context: await newVisitor() });
  const pause = page.locator('[data-do=act][value=pause]');
  await pause.click();
  const box = await page.locator('#no').boundingBox();
  const place = [box.x + box.width / 2, box.y + box.height / 2];
  await page.keyboard.press('Escape');
  await page.locator('dialog').waitFor({ state: 'detached' });

  // On some screen, the dialog's button appears just where the first one was.
  await pause.evaluate(({ style }, { x, y, width, height }) => {
    style.cssText = `position: fixed; left: ${x}px; top: ${y}px; width: ${width}px; height: ${height}px; z-index: 9`;
  }, box);
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(Date.now());
  await page.mouse.click(...place);
  await page.getByRole('dialog').waitFor();
  const second = await page.locator('#no').boundingBox();
  await page.mouse.click(place[0], Math.min(Math.max(place[1], second.y + 2), second.y + second.height - 2));
  equal(await page.locator('dialog[open]').count(), 1, 'after the second tap');

  await page.clock.resume();
  await page.locator('#no').click();
  await page.locator('dialog').waitFor({ state: 'detached' });
  await page.finish();
});

await server.stop();
