// Records a real rush on the Live page, at its real speed, as an animated WebP.
import { execFileSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { browser, equal, open, serve } from './kit.js';
import { create, inMs } from './staff-kit.js';

const MAX_BYTES = 600_000;
const VIEWPORT = { width: 1100, height: 720 };
const COUNTDOWN_MS = 3500;
const FRAME_MS = 200;
const LAST_FRAME_MS = 4000;

// Takes screenshots until a promise has settled. Returns each file with its time.
async function film(page, folder, action) {
  const frames = [];
  const end = action.then(() => true);
  const shoot = async () => {
    frames.push({ path: join(folder, `${frames.length}.png`), at: Date.now() });
    await page.screenshot({ path: frames.at(-1).path });
  };
  do await shoot();
  while (!(await Promise.race([end, page.waitForTimeout(FRAME_MS)])));
  await shoot();
  return frames;
}

export async function recordRush(title, lang, file) {
  const server = await serve();
  const look = { locale: lang, timezoneId: 'Asia/Seoul', reducedMotion: 'reduce', viewport: VIEWPORT };
  await create(server, { id: 'welcome', title, stock: 1000, opens_at: inMs(600_000) });
  const page = await open(`${server.url}/console/live#campaign=welcome`, { context: await browser.newContext(look) });
  await page.locator('canvas').waitFor();
  await server.api('campaigns/welcome/change', { opens_at: inMs(COUNTDOWN_MS) });
  await page.reload();
  await page.locator('canvas').waitFor();
  // The page polls, so a faster rush would be over between two frames.
  const wave = ['--users', '1600', '--press', '1', '--mode', 'open', '--rate', '300', '--ramp', '2'];
  const rush = async () => {
    await server.dibs('rush', '--campaign', 'welcome', ...wave);
    await server.api('campaigns/welcome/proof', undefined, 'POST');
    await page.waitForResponse(/\/live\?/);
    await page.locator('#play').waitFor();
  };
  const frames = await film(page, server.folder, rush());
  const lengthOf = (i) => (frames[i + 1] ? frames[i + 1].at - frames[i].at : LAST_FRAME_MS);
  const parts = frames.flatMap(({ path }, i) => ['-d', String(lengthOf(i)), path]);
  execFileSync('img2webp', ['-min_size', '-lossy', '-q', '70', ...parts, '-o', file], { stdio: 'pipe' });
  equal(statSync(file).size <= MAX_BYTES, true, `${statSync(file).size} bytes are within the limit`);
  await page.finish();
  await server.stop();
}
