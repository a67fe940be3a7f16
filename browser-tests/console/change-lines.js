// The description of a change, which the editor's confirmation and the history share.
import { fill, openEditor } from './editor-kit.js';
import { equal, inspect, serve, test } from './kit.js';
import { claim, create, inspectBoth, press } from './staff-kit.js';

const server = await serve(['--test-clock']);
await server.api('clock/advance', { to: '2099-08-03T10:30:00+09:00' });
const page = await openEditor(server, '');
const dialog = page.getByRole('dialog');
const { schemas } = (await server.api('openapi.json')).components;
const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2099-08-03', days: 3 };
const day = (n) => `2099-09-${n}T01:00:00Z`;

async function visit(address) {
  await page.goto('about:blank');
  await page.goto(`${server.url}/console/${address}`);
}

async function history(id, entries = 1) {
  await visit(`campaigns#campaign=${id}&tab=history`);
  await page.locator('.log').waitFor();
  return page.locator(`.log li:nth-child(-n+${entries}) small`).allInnerTexts();
}

async function confirmation() {
  await press(page, '저장하기');
  await dialog.waitFor();
  await inspect(page, 'change-confirmation');
  // The history has no warnings, which are bold.
  const lines = await dialog.locator('form > .effects li:not(:has(b))').allInnerTexts();
  await press(dialog, '저장하기');
  await page.waitForURL(/campaigns#campaign=/);
  return lines;
}

const change = async (id, settings) => equal((await server.api(`campaigns/${id}/change`, settings)).detail, undefined);

await test('every setting and every field of the page has a name and its values, in both languages', async () => {
  const samples = {
    choices: { store: ['a'] },
    choice_times: { store: { a: { valid_from: day(10) } } },
    limits: [{ per: ['user'], max: 2 }],
    rounds: { every_seconds: 60 },
    zone: 'Asia/Seoul',
    valid_zone: 'Asia/Seoul',
    unused_coupons: 'return',
    language: 'en',
    generated_description: { text: 'a', zone: 'UTC' },
  };
  const byType = { integer: 7, boolean: true, array: ['a'], object: { a: 'b' } };
  const changesOf = ({ properties }) =>
    Object.entries(properties)
      .filter(([field]) => !/^(trial|accept|unset|(set|add|remove)_\w+)$/.test(field))
      .map(([field, { type }]) => ({ field, from: null, to: samples[field] ?? byType[[type].flat()[0]] ?? day(10) }));
  const described = await page.evaluate(
    async ([settings, texts]) => {
      const { describePage, describeSettings } = await import(new URL('campaign-changes.js', location.href).href);
      return ['en', 'ko'].flatMap((lang) => {
        document.documentElement.lang = lang;
        return [
          ...settings.map((one) => [
            one.field,
            describeSettings([one], { before: {}, after: { [one.field]: one.to } }),
          ]),
          ...texts.map((one) => [one.field, describePage([one])]),
        ];
      });
    },
    [changesOf(schemas.ChangeCampaign), changesOf(schemas.EventPage)],
  );
  const isUnclear = (field, line) => line.startsWith(field) || /undefined|null|NaN|object|: (.*) → \1$/.test(line);
  equal(
    described.filter(([field, lines]) => !lines.length || lines.some((line) => isUnclear(field, line))),
    [],
  );
});

await test('the history repeats the confirmation, also after later changes', async () => {
  const limits = [{ per: ['round', 'store'], max: { 성수점: 2, 연남점: 4 } }];
  const definition = { id: 'same', stock: 90, rounds, choices: { store: ['성수점', '연남점'] }, limits };
  await create(server, definition, { benefit: '커피', description: '감사 이벤트' });
  await claim(server, 'same', 'kim', { choice: { store: '성수점' } });
  await visit('editor#campaign=same');
  await fill(page, { '매장 1 수량': 3, 종료일: '2099-08-07', '고객이 받는 것': '라테' });
  const lines = await confirmation();
  equal(lines, [
    '진행 일수: 3 → 5',
    '2099년 8월 6일(목) ~ 2099년 8월 7일(금) 오픈: 없음 → 오전 10시',
    '성수점: 하루 2장 → 3장, 2099년 8월 4일(화)부터',
    '혜택: 커피 → 라테',
  ]);
  await change('same', { rounds: { ...rounds, daily: ['11:00'], days: 9 } });
  const recorded = await history('same', 3);
  equal(
    lines.filter((line) => !recorded.includes(line)),
    [],
  );
  await inspectBoth(page, 'change-history');
});

await test('more days with more per day take one line, and the generated link preview none', async () => {
  const limits = [
    { per: ['round'], max: 5 },
    { per: ['user', 'round'], max: 1 },
  ];
  await create(server, { id: 'longer', stock: 15, rounds, limits });
  await claim(server, 'longer', 'kim');
  await visit('editor#campaign=longer');
  await fill(page, { '하루 수량': 8, 종료일: '2099-08-09' });
  for (const lines of [await confirmation(), await history('longer')])
    equal(
      lines.filter((line) => line.startsWith('하루 수량')),
      ['하루 수량: 5장 → 8장, 2099년 8월 4일(화)부터'],
    );
  equal(await page.locator('.log summary').count(), 0);
  await inspectBoth(page, 'change-preview');
});

await test('the history names a removed slot, the times of a slot, and a new limit', async () => {
  const times = (n) => ({ slot: { A: { valid_from: day(n) } } });
  await create(server, { id: 'slots', stock: 9, choices: { slot: ['A', 'B'] }, choice_times: times(10) });
  await change('slots', { stock: 8, choices: { slot: ['A'] }, choice_times: times(11) });
  equal(await history('slots'), [
    '총수량: 9 → 8',
    'slot 삭제: B',
    'A · 사용 시작 시각: 2099년 9월 10일(목) 오전 10시 → 2099년 9월 11일(금) 오전 10시',
  ]);
  await create(server, { id: 'capped', stock: 9, rounds });
  await claim(server, 'capped', 'kim');
  await change('capped', { limits: [{ per: ['round'], max: 2 }] });
  equal(await history('capped'), ['하루 수량: 제한 없음 → 2장, 2099년 8월 4일(화)부터']);
});

await test('the confirmation has the numbers of a setting that is too large for the journal', async () => {
  await create(server, { id: 'large', stock: 9, rounds: { ...rounds, days: 365 } }, { description: '1년 내내' });
  await visit('editor#campaign=large');
  await fill(page, { 종료일: '2100-08-01' });
  const lines = await confirmation();
  equal((await history('large')).at(-1), '회차: 변경됨 (내용이 길어 값은 기록하지 않음)');
  equal(lines, ['진행 일수: 365 → 364', '2100년 8월 2일(월) 오픈: 오전 10시 → 없음']);
});

await page.finish();
await server.stop();
