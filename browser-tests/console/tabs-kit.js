// Tabs that people leave open: hides and returns them, lets their time pass, and breaks their connection.
import { once } from 'node:events';
import { createServer, request as send } from 'node:http';
import { equal } from './kit.js';
import { until } from './staff-kit.js';

export const setHidden = (page, isHidden) =>
  page.evaluate((value) => {
    Object.defineProperty(document, 'hidden', { value, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));
  }, isHidden);

export async function returnTo(page) {
  await setHidden(page, true);
  await setHidden(page, false);
}

// Stops the clock that a context has installed. From then on, its time passes only in `step`.
export async function stopClock(context) {
  const [page] = context.pages();
  await context.clock.pauseAt((await page.evaluate(() => Date.now())) + 1000);

  const pending = new Set();
  const requests = [];
  context.on('request', (request) => {
    pending.add(request);
    requests.push(new URL(request.url()).pathname);
  });
  for (const end of ['requestfinished', 'requestfailed']) context.on(end, (request) => pending.delete(request));

  const clock = {
    passed: 0,
    requests,
    // Time does not pass during a request, which would time out.
    async step(ms) {
      await page.evaluate(() => undefined);
      await until(() => pending.size === 0);
      await context.clock.fastForward(ms);
      clock.passed += ms;
    },
  };
  return clock;
}

// Takes steps of a stopped clock until a page shows what a fresh load shows, which must be other than `before`.
export async function expectLikeFresh({ read, readFresh, before, step }) {
  let [shown, fresh] = [];
  const isLikeFresh = () => shown !== undefined && shown === fresh && shown !== before;
  // The server records some things a moment after its response, so a fresh load can be behind too.
  const compare = async () => {
    fresh = await readFresh();
    for (let steps = 0; steps < 10 && !isLikeFresh(); steps++) {
      await step();
      shown = await read();
    }
    return isLikeFresh();
  };
  await until(compare).catch(() => undefined);
  equal(shown, fresh, 'the open page');
  equal(shown === before, false, `nothing has changed in ${before}`);
}

// A proxy in front of a server. `fault` can return `drop` or `hang` for a request. Unlike a route of the browser, it
// leaves the browser's cache on.
export async function faultyProxy(server) {
  const front = { fault: () => undefined };
  const proxy = createServer((request, response) => {
    const fault = front.fault(request);
    if (fault === 'drop') request.socket.destroy();
    if (fault) return;

    const { method, headers } = request;
    const forwarded = send(server.url + request.url, { method, headers });
    forwarded.on('response', (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers)));
    request.pipe(forwarded.on('error', () => response.destroy()));
  }).listen(0, '127.0.0.1');
  await once(proxy, 'listening');

  const stop = () => {
    proxy.close();
    proxy.closeAllConnections();
  };
  return Object.assign(front, { url: `http://127.0.0.1:${proxy.address().port}`, stop });
}
