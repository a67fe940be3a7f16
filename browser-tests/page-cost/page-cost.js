// What open pages cost a server: the processor time of each request that they send while coupons are left.
import { readFileSync, readdirSync } from 'node:fs';
import { browser, serve } from './kit.js';

const REQUESTS = Number(process.env.REQUESTS ?? 2_000), CONSOLES = 10;
await browser.close();
const server = await serve(['--user-header', 'x-user'], '0123456789abcdef');
await server.dibs('rush', '--campaign', 'c', '--create-stock', '5000', '--opens-in', '0s', '--users', '2000', '--user-header', 'x-user', '--no-check', '--json');

// Processor time of all threads so far, in µs.
const used = () => readdirSync(`/proc/${server.pid}/task`)
  .reduce((sum, thread) => sum + Number(readFileSync(`/proc/${server.pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]) / 1e3, 0);

async function cost(paths, user) {
  const headers = user ? { 'x-user': user } : { authorization: 'Bearer 0123456789abcdef' }, before = used();
  for (let i = 0; i < REQUESTS; i++) await (await fetch(`${server.url}/${paths[i % paths.length]}`, { headers })).arrayBuffer();
  return (used() - before) / REQUESTS;
}

const micros = {
  live: await cost(['v1/campaigns/c/live']),
  menu: await cost(['v1/refused-events', 'v1/sagas?state=needs_attention&limit=1000', 'v1/dead-letters', 'v1/health']),
  page: await cost(['e/c', 'dibs-page.css', 'dibs-button.css', 'dibs-button.js', 'dibs-client.js', 'dibs-schedule.js', 'dibs-scenes.js', 'dibs-view.js', 'dibs-visitor.js', 'dibs-words.js', 'dibs-icon.svg'], 'ann'),
  own: await cost(['v1/campaigns/c/claims/me'], 'ann'),
  status: await cost(['v1/campaigns/c/status'], 'ann'),
};
for (const [name, value] of Object.entries(micros)) console.log(`${name}: ${value.toFixed(0)} µs for each request`);
// A Live page reads `live` every 500 ms, and its menu reads four lists every 30 s. An event page reads the status every 15 s.
console.log(`${CONSOLES} consoles: ${(CONSOLES * (2 * micros.live + (4 / 30) * micros.menu) / 1e4).toFixed(2)} % of a core`);
console.log(`event pages for each core: ${Math.round((15 * 1e6) / micros.status).toLocaleString('en-US')}`);
await server.stop();
