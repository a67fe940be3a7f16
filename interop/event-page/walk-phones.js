// The phones of the walk. Each has `goto`, `run`, `screenshot` and `close`.
import { newPhone, REFUSALS } from './customer-kit.js';
import { open } from './kit.js';

export async function chromiumPhone() {
  const page = await open('about:blank', { context: await newPhone(), ignore: REFUSALS });
  return {
    goto: (url) => page.goto(url),
    run: (code, value) => page.evaluate(code, value),
    screenshot: async () => (await page.screenshot()).toString('base64'),
    close: () => page.finish(),
  };
}
