// Walks every recipe through its phases with the test clock, on the phones of four people.
import { randomUUID } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jwt, PHONE, serveWithLogin } from './customer-kit.js';
import { browser, equal, test } from './kit.js';
import { create, until } from './staff-kit.js';
import { findHidden, missing, PERSONAL_KEYS, readScene, unstated, untrue } from './walk-checks.js';
import { tapTwice, typeQuantity } from './walk-hands.js';
import { chromiumPhone, webkitPhone } from './walk-phones.js';

const { EXAMPLES, SHOTS, WEBKIT, CROSS, RECIPE = '' } = process.env;
const CENTURY = 100 * 365 * 86_400;
// Tapped in this order, these buttons leave the scene as it was. The steps of the walk tap the others.
const HARMLESS = ['choose', 'copy', 'plus', 'less'].map((action) => `[data-do=${action}]`);

// Every third recipe gets a pace, and every second one choice times, if it has a choice. `CROSS` walks all combinations.
function vary(recipe, index) {
  const canTime = Boolean(recipe.choices && !recipe.choice_times);
  const variant = (isPaced, isTimed) => ({
    ...recipe,
    id: `${recipe.id}${isPaced ? '-paced' : ''}${isTimed ? '-timed' : ''}`,
    ...(isPaced && { pace_per_minute: 1 }),
    isTimed,
  });
  if (!CROSS) return variant(index % 3 === 0, canTime && index % 2 === 0);
  return [false, true].flatMap((isPaced) => [...new Set([false, canTime])].map((isTimed) => variant(isPaced, isTimed)));
}

const folder = join(EXAMPLES, 'events');
const RECIPES = [
  ...readdirSync(folder).map((name) => JSON.parse(readFileSync(join(folder, name), 'utf8'))),
  {
    id: 'daily-draw',
    title: 'A draw in each store',
    stock: 8,
    rounds: { daily: ['10:00'], zone: 'Asia/Seoul', from: '2030-05-01', days: 2 },
    choices: { store: ['성수점', '연남점', '망원점', '판교점'] },
    limits: [
      { per: ['round', 'store'], max: 1 },
      { per: ['user', 'round'], max: 1 },
    ],
    draw_seconds: 900,
    valid_days: 7,
  },
  { id: 'endless-draw', title: 'A draw whose coupons have no end', stock: 1, draw_seconds: 900, waitlist: 5 },
]
  .flatMap(vary)
  .filter(({ id }) => id.includes(RECIPE));

const combinations = ({ choices = {} }) =>
  Object.entries(choices).reduce(
    (all, [name, values]) => all.flatMap((choice) => values.map((value) => ({ ...choice, [name]: value }))),
    [{}],
  );

// A recipe that a few claims sell out. The clock never goes back, so each recipe gets a year of its own.
function shrink({ isTimed, ...recipe }, year) {
  const small = JSON.parse(JSON.stringify(recipe).replaceAll('"2030-', `"${year}-`));
  const units = small.max_quantity ?? 1;
  const shared = (small.limits ?? []).filter(({ per }) => !per.some((key) => PERSONAL_KEYS.includes(key)));
  for (const limit of shared) {
    const values = Object.keys(limit.max);
    limit.max = values.length ? Object.fromEntries(values.map((value) => [value, units])) : units;
  }
  small.stock = units * (shared.length ? combinations(small).length * (small.rounds ? 4 : 1) : 1);
  if (small.max_redemptions) small.max_redemptions = small.stock;
  if (!small.rounds) small.opens_at ??= `${year}-05-01T10:00:00+09:00`;
  // The queue stands still until the walk has seen it.
  if (small.pace_per_minute) small.pace_per_minute = 0;
  if (isTimed) small.choice_times = timesOf(small);
  return small;
}

// The last value of a choice opens 20 minutes late, and closes 10 minutes after that. A draw allows no late opening.
function timesOf({ choices, rounds, opens_at: opensAt, draw_seconds: isDraw }) {
  const [name, values] = Object.entries(choices)[0];
  const start = Date.parse(opensAt ?? rounds.at?.[0] ?? `${rounds.from}T${rounds.daily[0]}:00+09:00`);
  const after = (minutes) => new Date(start + minutes * 60_000).toISOString();
  return { [name]: { [values.at(-1)]: { ...(!isDraw && { opens_at: after(20) }), closes_at: after(30) } } };
}

// Facts that meet every condition, with a value for each fact that a limit counts.
function factsOf({ require = {}, limits = [] }, user) {
  const met = Object.entries(require).map(([name, value]) => [
    name,
    value.not ? false : (value.min ?? value[0] ?? value),
  ]);
  const counted = limits.flatMap(({ per }) => per).filter((key) => key !== 'user' && PERSONAL_KEYS.includes(key));
  const region = limits.some(({ per }) => per.includes('region')) && { region: 'seoul' };
  return { ...Object.fromEntries([...met, ...counted.map((key) => [key, user])]), ...region };
}

// These run in the page.
function countRequests() {
  const send = fetch;
  globalThis.pending = 0;
  globalThis.fetch = async (...request) => {
    globalThis.pending++;
    try {
      const response = await send(...request);
      const body = await response.json();
      return Object.assign(response, { json: async () => body });
    } finally {
      globalThis.pending--;
    }
  };
  // The first element has sent requests that were not counted.
  const element = document.querySelector('dibs-button');
  element.replaceWith(element.cloneNode());
}
const comeBack = () => document.querySelector('dibs-button').client.status();
const closeQuestion = () =>
  document
    .querySelector('dibs-button')
    .shadowRoot.querySelectorAll('details')
    .forEach((question) => question.removeAttribute('open'));
const pressLate = async () => void (await document.querySelector('dibs-button').client.claim());

// One recipe, and the people who look at it.
class Walk {
  faults = [];
  // The choices that are sold out in this round.
  gone = [];

  constructor(server, recipe, phones, sheet) {
    Object.assign(this, { server, recipe, sheet, path: `campaigns/${recipe.id}` });
    this.people = ['winner', 'loser', 'waiting', 'signed-out'].map((role, index) => {
      const user = role === 'signed-out' ? undefined : role;
      return { role, user, phone: phones[index], token: user && jwt(user, CENTURY, factsOf(recipe, user)) };
    });
    [this.winner, this.loser, this.waiting] = this.people;
    this.customers = this.people.slice(0, 3);
  }

  staff = (path, body) => this.server.api(`${this.path}/${path}`, body);
  moveTo = (time) => this.server.api('clock/advance', { to: new Date(time).toISOString() });

  async send({ token }, path, body) {
    const headers = { authorization: `Bearer ${token}`, ...(body && { 'idempotency-key': randomUUID() }) };
    const options = body ? { method: 'POST', body: JSON.stringify(body), headers } : { headers };
    const response = await fetch(`${this.server.url}/v1/${path}`, options);
    return { ...(await response.json()), http: response.status };
  }

  async accepts(person, action) {
    if (action !== 'claims') return (await this.send(person, `${this.path}/${action}`, {})).http === 200;
    for (const choice of combinations(this.recipe)) {
      const { http } = await this.send(person, `${this.path}/claims`, this.recipe.choices ? { choice } : {});
      if (http === 201 || http === 202) return true;
    }
    return false;
  }

  visit() {
    const load = async ({ phone, token, hasVisited }) => {
      await phone.goto(`${this.server.url}/e/${this.recipe.id}${token && !hasVisited ? `#token=${token}` : ''}`);
      await phone.run(countRequests);
    };
    return Promise.all(this.people.map((person) => load(person).then(() => (person.hasVisited = true))));
  }

  async truthOf(person, status) {
    const own = person.user ? await this.send(person, `${this.path}/claims/me`) : {};
    const coupons =
      person.user && this.hasWon(person, own) ? (await this.send(person, 'users/me/coupons')).coupons : [];
    const opensAt = Date.parse(status.state === 'scheduled' ? status.opens_at : status.round?.next_opens_at);
    const wins = [own, ...coupons].filter(({ campaign, rank }) => rank && campaign === this.recipe.id);
    const hasPlace = Boolean(own.position || own.waitlist_position);
    const times = this.recipe.choice_times;
    return {
      times,
      gone: this.gone,
      user: person.user,
      own,
      wins,
      hasPlace,
      opensAt,
      now: Date.parse(status.now),
      status,
    };
  }

  hasWon(person, own) {
    return (person.hasWon ||= Boolean(own.rank));
  }

  // Everybody comes back to the page, and each scene is checked.
  async look(phase) {
    // A page reads what is left of the choices once in 10 s.
    if (this.recipe.choices) await this.server.api('clock/advance', { seconds: 10 });
    const status = await this.staff('status');
    const check = async (person) => {
      await person.phone.run(comeBack);
      const [scene, truth] = await Promise.all([person.phone.run(readScene), this.truthOf(person, status)]);
      const isNewLayout = this.sheet.isNewLayout(scene);
      const faults = [
        ...untrue(scene, truth),
        ...(await missing(scene, truth, (action) => this.accepts(person, action))),
        ...(isNewLayout ? await person.phone.run(findHidden) : []),
      ];
      person.scene = scene;
      for (const fault of faults) this.expect(false, `${fault} in "${scene.heading}"`, phase, person);
      await this.sheet.add(`${this.recipe.id}: ${phase}, ${person.role}`, scene, person.phone);
      if (isNewLayout) await this.tapAround(person, phase);
    };
    await Promise.all(this.people.map(check));
    return status;
  }

  expect(holds, fault, phase, { role }) {
    if (!holds) this.faults.push(`${this.recipe.id}, ${phase}, ${role}: ${fault}`);
  }

  // Runs a function of walk-hands.js, and returns the number of controls that it has found.
  async use(hand, target, person, phase) {
    const { count, faults } = await person.phone.run(hand, target);
    for (const fault of faults) this.expect(false, fault, phase, person);
    return count;
  }

  tap = (person, selector, phase) => this.use(tapTwice, selector, person, phase);

  async press(person, phase) {
    this.expect(await this.tap(person, '[data-do=claim]', phase), 'nothing to press', phase, person);
  }

  async tapAround(person, phase) {
    for (const selector of HARMLESS) await this.tap(person, selector, phase);
    if (await this.tap(person, 'summary', phase)) await person.phone.run(closeQuestion);
    if (await this.tap(person, '[data-do=show]', phase)) await this.tap(person, '[data-do=back]', phase);
  }

  async readTerms(lang) {
    const { winner } = this;
    await winner.phone.goto(`${this.server.url}/e/${this.recipe.id}?lang=${lang}#token=${winner.token}`);
    await winner.phone.run(countRequests);
    this.checkTerms(await winner.phone.run(readScene), lang);
  }

  checkTerms(scene, lang) {
    for (const fault of unstated(scene, this.recipe, lang)) this.expect(false, fault, lang, this.winner);
  }

  async cancel() {
    for (const person of this.customers) {
      if (await this.tap(person, '[id^=cancel] summary', 'closed'))
        await this.tap(person, '[data-do=cancel]', 'closed');
    }
  }

  // Other people take all that is left of these choices.
  async sellOut(choices) {
    for (const choice of choices) {
      for (let quantity = this.recipe.max_quantity ?? 1; quantity > 0;) {
        const user = randomUUID();
        const wish = { ...(this.recipe.choices && { choice }), ...(quantity > 1 && { quantity }) };
        const answer = await this.staff('claims', { user, ...wish, facts: factsOf(this.recipe, user) });
        if (answer.position) await this.staff(`claims/${user}/cancel`, {});
        if (!answer.rank) quantity = Math.min(quantity - 1, answer.limit?.remaining ?? quantity);
      }
    }
    this.gone.push(...choices);
  }

  // The last minute, and the opening. The button stays where it is, and nothing else lies there.
  async opening(name, opensAt, isExpected) {
    await this.moveTo(opensAt - 55_000);
    // Many people reload now. That must keep their choices and coupons.
    if (this.recipe.choices || this.winner.hasWon) await this.visit();
    await this.look(`before ${name}`);
    const counting = this.customers.filter(isExpected).map((person) => [person, person.scene]);
    for (const [person, { state, until: end, main, choices }] of counting) {
      this.expect(end === opensAt && main.tag === 'BUTTON', `no countdown, but ${state}`, name, person);
      const isReady =
        choices.some((one) => one.checked) &&
        (state !== 'scheduled' || choices.every((one) => !one.disabled || one.note === '종료'));
      this.expect(isReady || !this.recipe.choices, 'the choices are not ready', name, person);
    }
    // A place ends with its round, and so does its row.
    for (const [person, { actions }] of counting) person.hadPlace = actions.includes('leave');
    await this.moveTo(opensAt);
    this.gone = [];
    await this.look(name);
    for (const [person, { main, choicesTop }] of counting) {
      this.expect(person.scene.main?.bottom === main?.bottom, 'the button has moved', name, person);
      const hasMoved = person.scene.choicesTop !== choicesTop && !person.hadPlace;
      this.expect(!hasMoved, 'the choices have moved', name, person);
    }
  }

  async race() {
    const choices = combinations(this.recipe);
    await this.press(this.winner, 'open');
    await this.sellOut(choices.slice(0, 1));
    await this.loser.phone.run(pressLate);
    await this.look('first choice gone');
    if (this.recipe.waitlist) {
      await this.press(this.waiting, 'waitlist');
      if (await this.tap(this.loser, '#leave summary', 'waitlist'))
        await this.tap(this.loser, '[data-do=leave]', 'waitlist');
    }
    if (choices.length === 1 && !this.recipe.waitlist) return;
    await this.sellOut(choices.slice(1));
    await this.look('sold out');
    if (this.recipe.waitlist)
      this.expect(this.waiting.scene.state === 'waitlisted', 'no place', 'sold out', this.waiting);
  }

  async draw() {
    for (const person of [this.winner, this.loser]) await this.press(person, 'open');
    const { draw_until: end } = await this.look('entered');
    await this.moveTo(Date.parse(end) + 60_000);
    await this.look('entries closed');
    await this.press(this.waiting, 'entries closed');
    await this.staff('draw', { seed: '0123456789abcdef0123456789abcdef' });
    await until(async () => (await this.staff('status')).draw === 'drawn');
    await this.look('drawn');
  }

  // The queue moves at a pace, and then without one.
  async admit() {
    const queued = this.customers.filter(({ scene }) => scene.state === 'queued');
    this.expect(queued.length, 'nobody is queued', 'queue', this.winner);
    await this.staff('change', { pace_per_minute: 1 });
    await until(async () => (await this.staff('status')).admitted);
    const rest = async () => (await this.server.api(this.path)).queued;
    if (await rest()) await this.look('first turn');
    await this.staff('change', { pace_per_minute: null });
    await until(async () => !(await rest()));
    await this.look('admitted');
    for (const person of queued) this.expect(/won|held/.test(person.scene.state), 'no turn', 'admitted', person);
    // Later winners, from the waitlist or the next round, are queued again.
    await this.staff('change', { pace_per_minute: 0 });
  }

  // The loser chooses a value that opens later, and wins it. Then the first value with a closing closes.
  async followChoiceTimes() {
    const { loser } = this;
    const values = Object.entries(this.recipe.choice_times).flatMap(([name, all]) =>
      Object.entries(all).map(([value, times]) => ({ name, value, ...times })),
    );
    const now = async () => Date.parse((await this.staff('status')).now);
    const start = await now();
    const later = values.find((value) => Date.parse(value.opens_at) > start);
    // Without a limit for each value, the earlier ones have taken the whole stock.
    if (later && (await this.staff('status')).state !== 'sold_out') {
      await this.tap(loser, '[data-do=startOver]', 'a later value');
      await this.tap(loser, `[name="${later.name}"][value="${later.value}"]`, 'a later value');
      await this.look('a later value');
      this.expect(loser.scene.until === Date.parse(later.opens_at), 'no countdown', 'a later value', loser);
      await this.moveTo(later.opens_at);
      await this.look('its opening');
      await this.press(loser, 'its opening');
      this.expect((await this.staff('claims/loser')).rank, 'no win', 'its opening', loser);
    }
    const end = Math.min(...values.map((value) => Date.parse(value.closes_at ?? value.valid_until) || Infinity));
    if (end < Infinity && end > (await now())) await this.moveTo(end);
    await this.look('a value has closed');
  }

  // An entry must not hide the coupon of an earlier round.
  async enterAgain() {
    for (const person of [this.winner, this.loser]) await this.press(person, 'round 2');
    await this.visit();
    await this.look('entered again');
  }

  async run() {
    const { opens_at: opensAt } = await this.staff('status');
    await this.moveTo(Date.parse(opensAt) - 26 * 3_600_000);
    await this.readTerms('en');
    await this.visit();
    await this.look('a day before');
    this.checkTerms(this.winner.scene, 'ko');
    if (this.recipe.choices) {
      await this.moveTo(Date.parse(opensAt) - 300_000);
      await this.look('choosing');
      for (const person of this.customers) await this.tap(person, '.choice:first-child input', 'choosing');
    }
    await this.opening('the opening', Date.parse(opensAt), () => true);
    const { max_quantity: most } = this.recipe;
    if (most > 1) for (const quantity of [most, 1]) await this.use(typeQuantity, quantity, this.winner, 'open');
    await (this.recipe.draw_seconds ? this.draw() : this.race());
    if (this.recipe.pace_per_minute === 0) await this.admit();
    const holder = this.customers.find(({ scene }) => scene.state === 'held');
    if (holder) {
      await this.moveTo(Date.parse((await this.staff(`claims/${holder.user}`)).confirm_by) + 1_000);
      await this.look('not paid');
    }
    if (this.recipe.choice_times) await this.followChoiceTimes();
    const { round } = await this.staff('status');
    if (round?.next_opens_at) await this.opening('round 2', Date.parse(round.next_opens_at), ({ hasWon }) => !hasWon);
    if (round && this.recipe.draw_seconds) await this.enterAgain();
    await this.staff('pause', {});
    await this.look('paused');
    const { code } = await this.staff('claims/winner');
    if (code) await this.server.api(`coupons/${code}/redeem`, { by: 'till' });
    if ((await this.staff('close', {})).verdict !== 'draw_pending') await this.look('closed');
    await this.cancel();
  }
}

// One picture of each kind of scene, also with large text.
class ContactSheet {
  #shots = new Map();
  #layouts = new Set();
  count = 0;

  // Scenes that differ only in their digits and codes have the same layout.
  isNewLayout({ text, hasPicture }) {
    const layout = hasPicture + text.replace(/[A-Z\d]/g, '0');
    return !this.#layouts.has(layout) && this.#layouts.add(layout);
  }

  async add(label, { heading, actions, choices, text }, phone) {
    this.count++;
    const kind = [heading.replace(/\d/g, ''), actions, choices.length > 0, /받은 쿠폰|찜해 둔/.test(text)].join();
    if (!SHOTS || this.#shots.has(kind)) return;
    const pictures = [];
    this.#shots.set(kind, { label, pictures });
    for (const size of ['', '200%', '']) {
      await phone.run(async (fontSize) => {
        document.documentElement.style.fontSize = fontSize;
        for (let frames = 0; frames < 3; frames++) await new Promise(requestAnimationFrame);
      }, size);
      if (pictures.length < 2) pictures.push(await phone.screenshot());
    }
  }

  async save(name) {
    if (!SHOTS) return;
    const figures = (index) =>
      [...this.#shots.values()].map(
        ({ label, pictures }) =>
          `<div>${label}<br><img width=260 src="data:image/png;base64,${pictures[index]}"></div>`,
      );
    const page = await browser.newPage({ viewport: { width: 2_200, height: PHONE.height } });
    const style = 'display:grid;grid-template-columns:repeat(8,1fr);gap:12px;background:#dde2e0;font:12px sans-serif';
    await page.setContent(`<body style="${style}">${[...figures(0), ...figures(1)].join('')}`);
    mkdirSync(SHOTS, { recursive: true });
    await page.screenshot({ path: join(SHOTS, `${name}.png`), fullPage: true });
    await page.close();
  }
}

async function uploadPicture(server) {
  const page = await browser.newPage({ viewport: { width: 600, height: 400 } });
  await page.setContent('<body style="background: radial-gradient(#fff, #f79)">');
  const { id } = await server.api('pictures', await page.screenshot());
  await page.close();
  return id;
}

async function walkAll(newPhone, name) {
  const server = await serveWithLogin(['--test-clock']);
  const phones = [await newPhone(), await newPhone(), await newPhone(), await newPhone()];
  const [picture, sheet, faults] = [await uploadPicture(server), new ContactSheet(), []];
  const shop = 'http://127.0.0.1:9';
  const links = { link: shop, pay: `${shop}/pay`, sign_in_page: `${shop}/sign-in` };
  const texts = {
    title: '봄맞이 딸기 위크',
    benefit: '딸기 라떼 1잔 무료',
    conditions: ['매장 주문 시, 레귤러 사이즈'],
  };
  for (const [index, recipe] of RECIPES.entries()) {
    const small = shrink(recipe, new Date().getFullYear() + 2 + index);
    const codes = Array.from({ length: small.stock }, (_, n) => `${small.id}-${n}`.toUpperCase());
    if (small.imported_codes) await server.api(`campaigns/${small.id}/codes?keep=shape`, codes.join('\n'));
    const hasPicture = small.choices || index % 2;
    await create(server, small, {
      ...texts,
      ...links,
      shop: '모퉁이커피',
      color: '#d6284b',
      ...(hasPicture && { picture }),
    });
    const walk = new Walk(server, small, phones, sheet);
    await walk.run();
    faults.push(...walk.faults);
  }
  await sheet.save(name);
  for (const phone of phones) await phone.close();
  await server.stop();
  console.log(`${sheet.count} scenes of ${RECIPES.length} recipes`);
  equal(faults.length, 0, `${faults.join('\n')}\nfaults`);
}

await test('every recipe is true, complete and visible in every phase, for four people', () =>
  WEBKIT ? walkAll(webkitPhone, 'contact-sheet-webkit') : walkAll(chromiumPhone, 'contact-sheet'));
