// The pictures of the manual: the events of a café, in each language.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { browser, equal, finish, open, serve, test } from './kit.js';
import { recordRush } from './recording.js';
import { claim, create, heading, press, see, until } from './staff-kit.js';

// Everybody who clones the repository downloads the pictures.
const MAX_BYTES = 150_000;
const QUALITIES = [85, 70, 55, 40];
const DESK = { width: 1280, height: 840 };
const PHONE = { width: 390, height: 720 };
const NO_CLAIM_YET = /404.*claims\/me$/;
const DAY = 86_400_000;
const CUSTOMERS = { seongsu: 164, yeonnam: 121, pangyo: 83 };

const TEXTS = {
  en: {
    title: 'Strawberry week',
    rush: 'Welcome coupons',
    shop: 'Café Bom',
    benefit: 'A free strawberry latte',
    conditions: ['Regular size, ordered in the store', 'Not together with other discounts'],
    names: { store: 'Store', seongsu: 'Seongsu', yeonnam: 'Yeonnam', pangyo: 'Pangyo' },
    till: { label: 'Name of this POS', name: 'POS 1', save: 'Save and start', valid: 'Valid' },
  },
  ko: {
    title: '딸기 위크',
    rush: '웰컴 쿠폰',
    shop: '카페 봄',
    benefit: '딸기 라떼 1잔 무료',
    conditions: ['매장 주문 시, 레귤러 사이즈', '다른 할인과 중복 사용 불가'],
    names: { store: '매장', seongsu: '성수점', yeonnam: '연남점', pangyo: '판교점' },
    till: { label: '계산대 이름', name: '1번 계산대', save: '저장하고 시작', valid: '사용 가능' },
  },
};

// 10:00 in Seoul, some days from now.
const morningIn = (days) => `${new Date(Date.now() + days * DAY).toISOString().slice(0, 10)}T10:00:00+09:00`;

function createWeek(server, { title, shop, benefit, conditions, names }, settings = {}) {
  const stores = { choices: { store: Object.keys(CUSTOMERS) }, limits: [{ per: ['store'], max: 100 }] };
  const validity = { valid_days: 7, valid_zone: 'Asia/Seoul' };
  const definition = { id: 'strawberry', title, stock: 300, ...stores, ...validity, ...settings };
  return create(server, definition, { shop, benefit, conditions, names, color: '#c92a4b' });
}

async function editor(server, t, visit) {
  await createWeek(server, t, { draft: true, opens_at: morningIn(3), closes_at: morningIn(10) });
  const page = await visit('console/editor#campaign=strawberry', DESK);
  await see(page, t.benefit);
  return page;
}

async function customerPage(server, t, visit, lang) {
  await createWeek(server, t, { choices: undefined, limits: undefined });
  const page = await visit(`e/strawberry?lang=${lang}`, PHONE);
  await page.locator('dibs-button[data-state=open]').getByRole('button').first().click();
  await page.locator('dibs-button[data-state=won]').waitFor();
  return page;
}

async function till(server, t, visit) {
  await createWeek(server, t);
  const { code } = await claim(server, 'strawberry', 'kim', { choice: { store: 'seongsu' } });
  const page = await visit('console/till', PHONE);
  await page.getByLabel(t.till.label).fill(t.till.name);
  await page.getByLabel(t.names.store, { exact: true }).selectOption(t.names.seongsu);
  await press(page, t.till.save);
  await page.getByLabel(t.till.label).waitFor({ state: 'detached' });
  await page.keyboard.type(`${code}\n`);
  await heading(page, t.till.valid);
  return page;
}

async function live(server, t, visit) {
  await create(server, { id: 'welcome', title: t.rush, stock: 1000 });
  // At a higher rate, the picture shows the pauses of a busy machine.
  const wave = ['--mode', 'open', '--rate', '600', '--ramp', '2', '--connections', '256'];
  await server.dibs('rush', '--campaign', 'welcome', '--users', '5000', ...wave);
  const { now } = await server.api('campaigns/welcome/live');
  await until(async () => (await server.api('campaigns/welcome/opening')).recorded_until >= now);
  await server.api('campaigns/welcome/proof', undefined, 'POST');
  const page = await visit('console/live#campaign=welcome', DESK);
  await page.locator('canvas').first().waitFor();
  await see(page, '1,000');
  return page;
}

async function results(server, t, visit) {
  await createWeek(server, t);
  let pressed = 0;
  for (const [place, [store, customers]] of Object.entries(CUSTOMERS).entries()) {
    const visits = Array.from({ length: customers }, async (_, n) => {
      const user = `member${10_000 + ((++pressed * 7919) % 90_000)}`;
      const { code } = await claim(server, 'strawberry', user, { choice: { store } });
      if (code && n % 11 > 2 + place) await server.api(`coupons/${code}/redeem`, { by: t.names[store] });
    });
    await Promise.all(visits);
  }
  await until(async () => (await server.api('campaigns/strawberry/results')).total.pressed === pressed);
  const page = await visit('console/campaigns#campaign=strawberry', DESK);
  await see(page, 'member');
  return page;
}

// Playwright takes no WebP, so the browser converts its PNG.
async function encode([png, quality]) {
  const picture = await createImageBitmap(new Blob([Uint8Array.from(atob(png), (byte) => byte.charCodeAt(0))]));
  const canvas = Object.assign(document.createElement('canvas'), { width: picture.width, height: picture.height });
  canvas.getContext('2d').drawImage(picture, 0, 0);
  return canvas.toDataURL('image/webp', quality / 100).split(',')[1];
}

async function save(page, name) {
  await page.mouse.move(0, 0);
  const png = (await page.screenshot()).toString('base64');
  let picture;
  for (const quality of QUALITIES) {
    picture = Buffer.from(await page.evaluate(encode, [png, quality]), 'base64');
    if (picture.length <= MAX_BYTES) break;
  }
  equal(picture.length <= MAX_BYTES, true, `${picture.length} bytes are within the limit`);
  writeFileSync(join(process.env.PICTURES, name), picture);
}

for (const [name, scene] of Object.entries({ editor, page: customerPage, till, live, results })) {
  for (const [lang, texts] of Object.entries(TEXTS)) {
    await test(`${name}.${lang}.webp`, async () => {
      const server = await serve(['editor', 'page'].includes(name) ? ['--demo-users'] : []);
      const look = { locale: lang, timezoneId: 'Asia/Seoul', reducedMotion: 'reduce', deviceScaleFactor: 2 };
      const visit = async (path, viewport) =>
        open(`${server.url}/${path}`, {
          context: await browser.newContext({ ...look, viewport }),
          ignore: NO_CLAIM_YET,
        });
      const page = await scene(server, texts, visit, lang);
      await save(page, `${name}.${lang}.webp`);
      await page.finish();
      await server.stop();
    });
  }
}
for (const [lang, { rush }] of Object.entries(TEXTS)) {
  await test(`rush.${lang}.webp`, () => recordRush(rush, lang, join(process.env.PICTURES, `rush.${lang}.webp`)));
}
await browser.close();
finish();
