// Time from the navigation to the first and to the largest paint of each screen, in ms. The largest one has the data. A page with one
// line of text shows what the browser needs by itself. Run it with `interop/console/run interop/page-cost/first-view.js`.
import { browser, serve } from './kit.js';

const ROUNDS = 5;
const server = await serve();
await server.dibs('rush', '--campaign', 'summer', '--create-stock', '1000', '--users', '20000');

async function paint(page, path) {
  await page.goto(`${server.url}/${path}`);
  await page.waitForLoadState('networkidle');
  return page.evaluate(() => new Promise((resolve) => {
    new PerformanceObserver((list) => resolve([0, -1].map((index) => list.getEntries().at(index).startTime)))
      .observe({ type: 'largest-contentful-paint', buffered: true });
  }));
}

const median = (pairs) => [0, 1].map((i) => Math.round(pairs.map((pair) => pair[i]).sort((a, b) => a - b)[pairs.length >> 1])).join(' / ');
console.log('| page | empty cache: first / with data | next visit: first / with data |');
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
