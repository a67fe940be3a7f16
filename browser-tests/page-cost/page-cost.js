// What open pages cost a server: the requests of ten idle minutes, and the processor time of each.
import { readdirSync, readFileSync } from 'node:fs';
import { browser, newVisitor, open, serve } from './kit.js';
import { claim, create, inMs, KEY } from './staff-kit.js';
import { stopClock } from './tabs-kit.js';

const REQUESTS = Number(process.env.REQUESTS ?? 500);
const IDLE_MS = 600_000;
// A longer step would fire each timer late.
const STEP_MS = 1000;
const USER = { 'x-user': 'ann' };
const STAFF = { authorization: `Bearer ${KEY}` };

const server = await serve(['--user-header', 'x-user'], KEY);
const rush = ['--create-stock', '5000', '--opens-in', '0s', '--users', '2000', '--no-check', '--json'];
await create(server, { id: 'open', stock: 5000 });
await server.dibs('rush', '--campaign', 'busy', ...rush);
await create(server, { id: 'scheduled', stock: 1, opens_at: inMs(3_600_000) });
await create(server, { id: 'sold-out', stock: 1 });
await create(server, { id: 'won', stock: 1 });
await create(server, { id: 'waitlisted', stock: 1, waitlist: 1 });
await create(server, { id: 'entered', stock: 1, draw_seconds: 3600, opens_at: inMs(0) });
for (const id of ['sold-out', 'waitlisted']) await claim(server, id, 'bob');
for (const id of ['won', 'waitlisted', 'entered']) await claim(server, id, 'ann');

// Processor time of all threads so far, in µs.
function usedMicros() {
  const threads = readdirSync(`/proc/${server.pid}/task`);
  const nanosOf = (thread) => parseInt(readFileSync(`/proc/${server.pid}/task/${thread}/schedstat`, 'utf8'));
  return threads.reduce((sum, thread) => sum + nanosOf(thread) / 1e3, 0);
}

// The addresses that a page requests while nobody touches it. Its random numbers are the average ones.
async function idleRequests(address, headers) {
  const context = await newVisitor();
  await context.setExtraHTTPHeaders(headers);
  await context.addInitScript(() => (Math.random = () => 0.5));
  await context.clock.install();
  const page = await open(`${server.url}/${address}`, { context });
  await page.waitForLoadState('networkidle');

  const clock = await stopClock(context);
  const requests = [];
  page.on('request', (request) => requests.push(request.url()));
  while (clock.passed < IDLE_MS) await clock.step(STEP_MS);
  await context.close();
  return requests;
}

async function report(address, headers) {
  const requests = await idleRequests(address, headers);
  const before = usedMicros();
  const timed = requests.length && Math.ceil(REQUESTS / requests.length) * requests.length;
  for (let i = 0; i < timed; i++) await (await fetch(requests[i % requests.length], { headers })).arrayBuffer();

  const micros = timed && ((usedMicros() - before) / timed) * requests.length;
  const share = (micros / (IDLE_MS * 1000)) * 100;
  console.log(`${address}: ${requests.length} requests, ${share.toPrecision(2)} % of a core`);
}

for (const id of ['scheduled', 'open', 'sold-out', 'won', 'waitlisted', 'entered']) await report(`e/${id}`, USER);
for (const screen of ['campaigns', 'campaigns#campaign=busy', 'attention', 'person#find=ann']) {
  await report(`console/${screen}`, STAFF);
}
await browser.close();
await server.stop();
