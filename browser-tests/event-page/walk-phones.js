// The phones of the walk. Each has `goto`, `run`, `screenshot` and `close`.
import { spawn } from 'node:child_process';
import { freePort, newPhone, PHONE, REFUSALS } from './customer-kit.js';
import { open } from './kit.js';
import { until } from './staff-kit.js';

export async function chromiumPhone() {
  const page = await open('about:blank', { context: await newPhone(), ignore: REFUSALS });
  return {
    goto: (url) => page.goto(url),
    run: (code, value) => page.evaluate(code, value),
    screenshot: async () => (await page.screenshot()).toString('base64'),
    close: () => page.finish(),
  };
}

// WebKitGTK, through its WebDriver. A driver has one session, so each phone has its own.
export async function webkitPhone() {
  const port = await freePort();
  const driver = spawn('xvfb-run', ['-a', 'WebKitWebDriver', `--port=${port}`], { stdio: 'ignore', detached: true });
  process.on('exit', () => process.kill(-driver.pid));
  async function call(path, body, method = body ? 'POST' : 'GET') {
    const response = await fetch(`http://127.0.0.1:${port}/${path}`, { method, body: JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`WebKit, ${path}: ${value.error}: ${value.message}`);
    return value;
  }
  await until(() => call('status').catch(() => undefined));
  const session = `session/${(await call('session', { capabilities: {} })).sessionId}`;
  const run = (code, value = null) =>
    call(`${session}/execute/sync`, { script: `return (${code})(arguments[0])`, args: [value] });
  const toolbar = await run(() => outerHeight - innerHeight);
  await call(`${session}/window/rect`, { width: PHONE.width, height: PHONE.height + toolbar });
  return {
    async goto(url) {
      await call(`${session}/url`, { url });
      // The toolbar keeps the window wider than a phone.
      await run((width) => (document.documentElement.style.width = `${width}px`), PHONE.width);
    },
    run,
    screenshot: () => call(`${session}/screenshot`),
    close: () => call(session, undefined, 'DELETE'),
  };
}
