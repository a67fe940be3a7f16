// The API reference, as a developer without a key reads it.
import { equal, inspect, open, serve, test } from './kit.js';
import { heading, KEY, see, signIn } from './staff-kit.js';

const server = await serve([], KEY);
const { paths, components } = await server.api('openapi.json');
const openReference = (hash, options) => open(`${server.url}/console/reference${hash}`, { lang: 'en', ...options });
const membersOf = (schema) => Object.keys(schema?.properties ?? {});

function expectedTexts({ summary, security, parameters, requestBody, responses }) {
  const body = requestBody?.content['application/json']?.schema.$ref?.split('/').pop();
  return [
    summary.replaceAll('`', ''),
    ...security.flatMap((scheme) => scheme.api_key ?? []),
    ...parameters.map(({ name }) => name),
    ...membersOf(components.schemas[body]),
    ...Object.keys(responses),
  ];
}

await test('the reference shows every operation and type without a key', async () => {
  const page = await openReference('');
  await heading(page, 'API reference');
  await page.locator('summary').evaluateAll((all) => all.forEach((summary) => (summary.parentElement.open = true)));
  await page.waitForFunction(() => !document.querySelector('summary:only-child'));
  const shown = new Map(await page.locator('details').evaluateAll((all) => all.map((e) => [e.id, e.innerText])));
  const missing = (id, texts) => texts.filter((text) => !shown.get(id)?.includes(text));
  for (const [path, methods] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      const name = `${method.toUpperCase()} ${path}`;
      equal(missing(operation.operationId, [name, ...expectedTexts(operation)]), [], name);
    }
  }
  for (const [name, schema] of Object.entries(components.schemas)) {
    equal(missing(`type-${name}`, [name, ...membersOf(schema)]), [], name);
  }
  const targets = await page.locator('details a').evaluateAll((all) => all.map(({ hash }) => hash.slice(1)));
  const broken = targets.filter((id) => !shown.has(id));
  equal(broken, [], 'links without a target');
  equal(/undefined|\[object/.exec([...shown.values()].join()), null, 'values that were not formatted');
  await page.finish();
});

for (const [size, theme] of Object.entries({ desk: 'light', phone: 'dark' })) {
  await test(`a developer filters the reference, follows a type and comes back (${size})`, async () => {
    const page = await openReference('', { size, theme });
    await page.getByLabel('Filter').fill('xyzzy');
    await see(page, 'No route or type');
    await page.getByLabel('Filter').fill('post /RESTOCK');
    await page.locator('summary:visible').click();
    await see(page, 'Idempotency-Key');
    await inspect(page, `reference-${size}`);
    await page.getByRole('link', { name: 'Campaign', exact: true }).click();
    await page.locator('#type-Campaign[open] summary:focus').waitFor();
    await page.goBack();
    await page.locator('#restock[open] summary:focus').waitFor();
    await page.finish();
  });
}

await test('an anchor opens its route', async () => {
  const page = await openReference('#redeem');
  const { y } = await page.locator('#redeem[open]').boundingBox();
  equal(Math.abs(y) < 2, true, `the route is at the top, not at ${y}`);
  await page.finish();
});

await test('the sign-in and the Access page link to the reference', async () => {
  const page = await open(`${server.url}/console/access`);
  const link = page.getByRole('link', { name: 'API 레퍼런스' });
  await link.waitFor();
  await signIn(page, KEY);
  await heading(page, '접근 권한');
  await link.click();
  await heading(page, 'API 레퍼런스');
  await page.finish();
});

await server.stop();
