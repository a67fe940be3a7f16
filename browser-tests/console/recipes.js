// Runs every recipe to its end, and compares the counts and times on each screen with those of the API.
// The expected texts use no module of the console.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { equal, open, serve, test } from './kit.js';
import { claim, create, inspectBoth, KEY, signIn, until } from './staff-kit.js';

const YEAR = new Date().getFullYear() + 2;
const PERSONAL_KEYS = ['user', 'card', 'address', 'device', 'household'];
// The list shows events that ended long ago only to a search.
const PREFIX = 'Recipe';

const combinations = ({ choices = {} }) =>
  Object.entries(choices).reduce(
    (all, [name, values]) => all.flatMap((choice) => values.map((value) => ({ ...choice, [name]: value }))),
    [{}],
  );

// Two claims sell out each choice, and two rounds the whole stock.
function shrink(source) {
  const recipe = JSON.parse(source.replaceAll('"2030-', `"${YEAR}-`));
  const units = 2 * (recipe.max_quantity ?? 1);
  const shared = (recipe.limits ?? []).filter(({ per }) => !per.some((key) => PERSONAL_KEYS.includes(key)));
  for (const limit of shared) {
    const values = Object.keys(limit.max);
    limit.max = values.length ? Object.fromEntries(values.map((value) => [value, units])) : units;
  }
  recipe.stock = units * combinations(recipe).length * (recipe.rounds ? 2 : 1);
  recipe.max_redemptions &&= recipe.stock;
  return recipe;
}

const folder = join(process.env.EXAMPLES, 'events');
const RECIPES = [
  ...readdirSync(folder).map((name) => shrink(readFileSync(join(folder, name), 'utf8'))),
  {
    id: 'weekdays',
    title: 'Monday to Friday',
    stock: 20,
    rounds: {
      daily: ['10:00'],
      zone: 'Asia/Seoul',
      // A Monday, so the last two days have no round.
      from: `${YEAR}-06-${22 - new Date(`${YEAR}-06-21`).getUTCDay()}`,
      days: 7,
      weekdays: ['fri', 'mon', 'thu', 'tue', 'wed'],
      midnight_zone: 'Asia/Seoul',
    },
    limits: [{ per: ['round'], max: 3 }],
  },
  {
    id: 'stores',
    title: 'A small and a large store',
    stock: 9,
    opens_at: `${YEAR}-06-10T10:00:00+09:00`,
    closes_at: `${YEAR}-06-12T18:30:00+09:00`,
    choices: { store: ['해운대점', '강남점'] },
    limits: [{ per: ['store'], max: { 해운대점: 2, 강남점: 7 } }],
  },
].map((recipe) => ({ ...recipe, title: `${PREFIX}: ${recipe.title}` }));

// These meet the conditions of all recipes.
const factsOf = (user) => ({
  ...{ has_paid: false, guest: false, adult: true, fan_club: true, stickers: 17, spent: 30_000, purchases: 1 },
  ...{ birth_year: 2011, birth_parity: 'odd', region: 'seoul' },
  ...{ card: user, address: user, device: user, household: user },
});

let users = 0;

// People claim one choice after the other, until one of them comes too late. Every third coupon is used.
async function sell(server, recipe) {
  const staff = (path, body) => server.api(`campaigns/${recipe.id}${path}`, body);
  const pass = (seconds) => server.api('clock/advance', { seconds });
  for (const choice of combinations(recipe)) {
    await pass(7);
    for (let n = 0; n <= recipe.stock; n++) {
      const user = `user-${++users}`;
      const wish = { choice, quantity: recipe.max_quantity, facts: factsOf(user) };
      if (!(await claim(server, recipe.id, user, wish)).rank && !recipe.draw_seconds) break;
    }
  }
  if (recipe.draw_seconds) {
    await pass(recipe.draw_seconds);
    await staff('/draw', { seed: '0123456789abcdef0123456789abcdef' });
    await until(async () => (await staff('')).draw.state === 'drawn');
  }
  await until(async () => !(await staff('')).queued);
  const { winners } = await staff('/winners?state=held');
  for (const { user, rank } of winners) await staff(`/claims/${user}/confirm`, { rank, order: rank });
  for (const { rank, code } of (await staff('/winners?state=unused')).winners) {
    if (rank % 3 === 1) await server.api(`coupons/${code}/redeem`, { by: 'till' });
  }
}

// All recipes share the clock, which goes from one opening to the next.
async function runAll(server) {
  const openingOf = async ({ id }) => {
    const { next_opening: next, round, all_taken: isGone } = await server.api(`campaigns/${id}`);
    return Date.parse(next?.at ?? (isGone ? undefined : round?.next_opens_at));
  };
  const agenda = await Promise.all(RECIPES.map(async (recipe) => ({ recipe, at: (await openingOf(recipe)) || 0 })));
  while (agenda.length > 0) {
    const { recipe, at } = agenda.sort((a, b) => a.at - b.at).shift();
    if (at > Date.parse((await server.api('clock')).now)) await server.api('clock/advance', { to: new Date(at) });
    await sell(server, recipe);
    const next = await openingOf(recipe);
    if (next) agenda.push({ recipe, at: next });
  }
  await server.api('clock/advance', { to: `${YEAR}-12-01T00:00:00Z` });
}

// Times in Korean, in the time zone of the browser.
const inSeoul = (time) => new Date(new Date(time).getTime() + 9 * 3_600_000);
const clockOf = (time) => inSeoul(time).toISOString().slice(11, 19);
function dateOf(time) {
  const at = inSeoul(time);
  const year = at.getUTCFullYear() === inSeoul(Date.now()).getUTCFullYear() ? '' : `${at.getUTCFullYear()}년 `;
  return `${year}${at.getUTCMonth() + 1}월 ${at.getUTCDate()}일`;
}
const dayOf = (time) => `${dateOf(time)}(${'일월화수목금토'[inSeoul(time).getUTCDay()]})`;
function timeOf(time) {
  const [hour, minute] = clockOf(time).split(':').map(Number);
  const hours = hour < 12 ? `오전 ${hour}` : hour === 12 ? '낮 12' : `오후 ${hour - 12}`;
  return `${dayOf(time)} ${hours}시${minute ? ` ${minute}분` : ''}`;
}
// Claims for time slots end with the last slot.
const endOf = ({ ends_at: end, choice_times: times }) => end ?? Object.values(times?.slot ?? {}).at(-1)?.valid_until;
function periodOf(campaign) {
  const [{ opens_at: start, rounds }, end] = [campaign, endOf(campaign)];
  const from = Date.parse(start) > 0 ? (rounds?.daily ? dayOf : timeOf)(start) : undefined;
  const to = end && (clockOf(end) === '00:00:00' ? dayOf(Date.parse(end) - 1) : timeOf(end));
  return from && to ? `${from} ~ ${to}` : to ? `${to}까지` : from && `${from}부터`;
}
function spanOf(ms) {
  if (ms >= 2 * 86_400_000) return `${Math.round(ms / 86_400_000)}일`;
  const [unit, size] = Object.entries({ 시간: 3_600_000, 분: 60_000, 초: 1000 }).find(([, least]) => ms >= least);
  return `${(ms / size).toFixed(ms < 10_000 ? 3 : 1)}${unit}`;
}
const rateOf = ({ won, used }) => (won ? `${Math.round((100 * used) / won)}%` : '–');
const isUseUnknown = ({ counts }) => counts.used === undefined;

const PAGE_ROWS = 14;

// For each screen: its address, and the texts that each selector must find.
const SCREENS = {
  history: ({ campaign, changes, live }) => [
    `campaigns#campaign=${campaign.id}&tab=history`,
    {
      // The page is saved with the creation, and shares its entry unless partner codes come between.
      '.log time': changes
        .filter(({ change }) => change !== 'sold_out' && (change !== 'page' || campaign.imported_codes))
        .map(({ at }) => at)
        .concat(live.first_sold_out_at ?? [])
        .sort()
        .toReversed()
        .map((at) => `${dateOf(at)} ${clockOf(at)}`),
    },
  ],
  live({ campaign, live }) {
    const { counts, round, draw, all_taken: isGone } = campaign;
    const { won, quantity, left } = counts;
    const race = () =>
      `${won}장이 모두 나가기까지 ${spanOf(Date.parse(live.first_sold_out_at) - Date.parse(live.started_at))}`;
    const hero = !isGone ? `남은 쿠폰 ${left}` : round || draw ? `모두 나갔습니다 ${won}장` : race();
    return [`live#campaign=${campaign.id}`, { '.hero': [hero], 'dd:has(#issued)': [`${won} / ${quantity}`] }];
  },
  overview({ campaign, results: { total, by, quantities } }) {
    const order = campaign.choices?.[by];
    const rows = quantities.rows.length > 1 ? quantities.rows : [];
    const roundName = campaign.rounds?.daily?.length === 1 ? dayOf : timeOf;
    const names = order ?? rows.map((row) => roundName(row.opens_at));
    return [
      `campaigns#campaign=${campaign.id}&rows=values`,
      {
        '.totals .won .value': [`${total.won} / ${campaign.counts.quantity}장`],
        '.totals .used .value': [isUseUnknown(campaign) ? '확인 불가' : `${total.used} 장 · ${rateOf(total)}`],
        ...(endOf(campaign) && { '.settings > :first-child dd:last-child': [periodOf(campaign)] }),
        '.quantities tbody th': names.slice(0, PAGE_ROWS),
        '.quantities tbody .used small': rows
          .slice(0, PAGE_ROWS)
          .filter(({ won }) => won)
          .map(rateOf),
      },
    ];
  },
};

function listRow({ campaign, live, results }) {
  const row = `tr:has(a[href="#campaign=${campaign.id}"])`;
  return {
    [`${row} th small`]: [`${campaign.id} 10%`],
    [`${row} .period`]: [periodOf({ ...campaign, opens_at: live.started_at })],
    [`${row} .stock span`]: [`${campaign.counts.won} / ${campaign.counts.quantity}`],
    [`${row} .rate`]: [isUseUnknown(campaign) ? '확인 불가' : rateOf(results.total)],
  };
}

async function readFacts(server, { id, choices }) {
  const report = choices ? `/results?rows=values&by=${Object.keys(choices)[0]}` : '/results';
  const read = (path) => server.api(`campaigns/${id}${path}`);
  const [campaign, live, results, { changes }] = await Promise.all(['', '/live', report, '/changes'].map(read));
  return { campaign, live, results, changes };
}

await test('every screen has the counts and times of the API, for every recipe', async () => {
  const server = await serve(['--test-clock', '--user-header', 'X-User-Id'], KEY);
  const page = await open('about:blank', { ignore: /status of 404 .*claims\/me$/ });
  await page.setExtraHTTPHeaders({ 'X-User-Id': 'visitor' });
  const faults = [];
  const expect = (found, expected, what) => {
    const [a, b] = [found, expected].map((value) => JSON.stringify(value));
    if (a !== b) faults.push(`${what}: found ${a}, expected ${b}`);
  };
  const compare = async (where, texts) => {
    for (const [selector, expected] of Object.entries(texts)) {
      const found = (await page.locator(selector).allTextContents()).map((text) => text.replace(/\s+/g, ' ').trim());
      expect(found, expected, `${where}, ${selector}`);
    }
  };

  // The customer's page has the period only while there is something to win.
  for (const recipe of RECIPES) {
    const { id, stock } = recipe;
    const codes = Array.from({ length: stock }, (_, n) => `${id}-${100_000 + n}`);
    if (recipe.imported_codes) await server.api(`campaigns/${id}/codes`, codes.join('\n'));
    await create(server, recipe, { benefit: `${id} 10%` });
    // Customers need no start for an event that has opened at once.
    const campaign = await server.api(`campaigns/${id}`);
    const period = periodOf(recipe.opens_at || recipe.rounds ? campaign : { ...campaign, opens_at: undefined });
    if (!period) continue;
    await page.goto(`${server.url}/e/${id}`);
    await page.locator('.facts').waitFor();
    await compare(`page of ${id}`, {
      '.facts > :first-child dd': [period],
      ...(id === 'weekdays' && { '.facts > :nth-child(2) dd': ['월~금 오전 10시'] }),
    });
    if (id === 'weekdays') expect(/\(월\) ~ .*\(금\)$/.test(period), true, period);
  }
  await page.goto('about:blank');
  await page.setExtraHTTPHeaders({});

  await runAll(server);
  const all = await Promise.all(RECIPES.map((recipe) => readFacts(server, recipe)));
  for (const { campaign, results, changes } of all) {
    expect(results.total.won > 0, true, `${campaign.id} has winners`);
    if (!campaign.all_taken) continue;
    const inHistory = changes.findLast(({ change }) => change === 'sold_out')?.at;
    expect(inHistory, results.total.last_win_at, `sell-out of ${campaign.id}`);
  }
  const withRest = all.filter(({ campaign }) => !campaign.all_taken).map(({ campaign }) => campaign.id);
  expect(withRest, ['culture-pass', 'lodging', 'weekdays'], 'recipes that end with coupons left');

  await page.goto(`${server.url}/console/campaigns#find=${PREFIX}`);
  await signIn(page, KEY);
  await page.locator('.campaigns').waitFor();
  for (const facts of all) await compare('list', listRow(facts));
  for (const [name, screen] of Object.entries(SCREENS)) {
    for (const facts of all) {
      const [address, texts] = screen(facts);
      await page.goto(`${server.url}/console/${address}`);
      await page.waitForFunction((title) => document.querySelector('h1')?.textContent === title, facts.campaign.title);
      await page.getByText('집계 중').first().waitFor({ state: 'detached' });
      await compare(`${name} of ${facts.campaign.id}`, texts);
    }
    await inspectBoth(page, `recipes-${name}`);
  }
  equal(faults.length, 0, `${faults.join('\n')}\nfaults`);
  await page.finish();
  await server.stop();
});
