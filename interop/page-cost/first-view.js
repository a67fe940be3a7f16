// Time from the navigation to the first painted content of each screen, in ms. A page with one line of text shows what the browser
// needs by itself. Run it with `interop/console/run interop/page-cost/first-view.js`.
import { browser, serve } from './kit.js';

const ROUNDS = 5;
const server = await serve();
await server.dibs('rush', '--campaign', 'summer', '--create-stock', '1000', '--users', '20000');

async function paint(page, path) {
  await page.goto(`${server.url}/${path}`);
  const time = await page.evaluate(() => new Promise((resolve) => {
    new PerformanceObserver((list) => list.getEntriesByName('first-contentful-paint').forEach((entry) => resolve(entry.startTime)))
      .observe({ type: 'paint', buffered: true });
  }));
  await page.waitForLoadState('networkidle');
  return time;
}

const median = (times) => Math.round(times.sort((a, b) => a - b)[times.length >> 1]);
console.log('| page | empty cache | next visit |');
for (const path of ['healthz', 'console/live', 'console/person', 'console/campaigns', 'console/attention']) {
  const first = [], next = [];
  for (let round = 0; round < ROUNDS; round++) {
    const page = await browser.newPage();
    // The start of the browser's processes is not the page's time.
    await paint(page, 'readyz');
    first.push(await paint(page, path));
    await paint(page, 'readyz');
    next.push(await paint(page, path));
    await page.close();
  }
  console.log(`| ${path} | ${median(first)} | ${median(next)} |`);
}
await browser.close();
await server.stop();
