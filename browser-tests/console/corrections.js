// The numbers of an event that was corrected: what the editor asks and sends, its sentence, and its copy.
import { field, fill, goTo, openEditor, saveDraft, showMore } from './editor-kit.js';
import { equal, inspect, serve, test } from './kit.js';
import { claim, create, press, see } from './staff-kit.js';

const NAMES = { names: { store: '매장', seongsu: '성수점', yeonnam: '연남점' } };
const choices = { store: ['seongsu', 'yeonnam'] };
const rounds = { daily: ['10:00'], zone: 'Asia/Seoul', from: '2099-08-03', days: 4 };

const server = await serve(['--test-clock']);
await server.api('clock/advance', { to: '2099-08-03T10:30:00+09:00' });
const page = await openEditor(server, '');
const dialog = page.getByRole('dialog');
const stored = (id, part = '') => server.api(`campaigns/${id}${part}`);
const left = async (id) => (await stored(id, '/choices')).remaining.store;

async function visit(screen, address) {
  await page.goto('about:blank');
  await page.goto(`${server.url}/console/${screen}#${address}`);
  await page.getByRole('heading', { level: 1 }).first().waitFor();
}

// A cancelled win restricts changes, and leaves the numbers as they were.
async function createWithWins(definition) {
  await create(server, definition, NAMES);
  for (const store of choices.store) {
    await claim(server, definition.id, store, { choice: { store } });
    await server.api(`campaigns/${definition.id}/claims/${store}/cancel`, {});
  }
}

async function addStore(number, name, most = '') {
  await press(page, '매장 추가');
  await fill(page, { [`매장 ${number} 이름`]: name, [`매장 ${number} 수량`]: most });
}

// Returns what the question has said.
async function save() {
  await press(page, '저장하기');
  await dialog.waitFor();
  const effects = await dialog.locator('form > .effects li').allInnerTexts();
  await press(dialog, '저장하기');
  await page.waitForURL(/campaigns#campaign=/);
  return effects;
}

const opened = (name, most) => [`매장 추가: ${name}`, `${name}: 하루 ${most}장`];

await test('a running event is edited again and again: each question and each number is true', async () => {
  const limits = [
    { per: ['user', 'round'], max: 1 },
    { per: ['round', 'store'], max: { seongsu: 2, yeonnam: 4 } },
  ];
  await createWithWins({ id: 'daily', stock: 90, rounds, choices, limits });
  await visit('editor', 'campaign=daily');
  await fill(page, { '매장 1 수량': 3 });
  await addStore(3, '망원점', 5);
  equal(await save(), [
    '오늘 수량은 바뀌지 않아 11장이 더 나갈 수 있습니다. 이 수량은 이벤트 화면의 표에서 변경해 주세요.',
    '매장 추가: 망원점',
    '성수점: 하루 2장 → 3장, 2099년 8월 4일(화)부터',
    '망원점: 하루 5장',
  ]);
  equal(await left('daily'), [2, 4, 5]);
  await see(page, '오늘 11장 남음');

  await visit('editor', 'campaign=daily');
  equal([await field(page, '매장 1 수량').inputValue(), await page.locator('#share').inputValue()], ['3', '']);
  await page.locator('#share').fill('7');
  await addStore(4, '합정점');
  equal(await save(), opened('합정점', 7));

  await visit('editor', 'campaign=daily');
  await addStore(5, '공덕점', 6);
  await save();
  equal(await left('daily'), [2, 4, 5, 7, 6]);

  await visit('editor', 'campaign=daily');
  await page.getByLabel(/^오픈 시각/).fill('12:00');
  await press(page, '저장하기');
  await inspect(page, 'editor-correction');
  await press(dialog, '더 수정하기');
  equal(await save(), ['2099년 8월 4일(화) ~ 2099년 8월 6일(목) 오픈: 오전 10시 → 낮 12시']);
  await visit('editor', 'campaign=daily');
  equal(await page.locator('#description').inputValue(), '', 'the description still follows the rules');
  await goTo(page, 'copy=daily');
  equal(await field(page, '매장 1 수량').inputValue(), '3', 'a copy has the latest numbers');
});

await test('a store without a number gets the one that the editor shows, also in the last round', async () => {
  const limits = [{ per: ['round', 'store'], max: 2 }];
  await createWithWins({ id: 'even', stock: 90, rounds, choices, limits });
  await server.api('campaigns/even/change', { limits: [{ ...limits[0], max: 3 }] });
  await visit('editor', 'campaign=even');
  await addStore(3, '망원점');
  equal(await save(), opened('망원점', 3));
  equal(await left('even'), [2, 2, 3]);
  await server.api('clock/advance', { to: '2099-08-06T10:30:00+09:00' });
  await visit('editor', 'campaign=even');
  await addStore(4, '합정점', 8);
  equal(await save(), opened('합정점', 8));
  equal(await left('even'), [3, 3, 3, 8]);
});

await test('an edit keeps a restock, and a copy has the numbers that were written', async () => {
  await createWithWins({ id: 'more', choices, limits: [{ per: ['store'], max: 5 }] });
  await server.api('campaigns/more/restock', { units: 3, per: { store: 'seongsu' } });
  await visit('editor', 'campaign=more');
  equal(await field(page, '매장 1 수량').inputValue(), '', 'the store has no written number of its own');
  await addStore(3, '망원점', 2);
  await save();
  equal(await left('more'), [8, 5, 2]);
  await server.api('campaigns/more/reduce', { units: 5, per: { store: 'yeonnam' } });
  await visit('editor', 'copy=more');
  await saveDraft(page);
  const { limits, stock } = await stored(page.url().split('=').at(-1));
  equal([limits[0].max, stock], [{ '*': 5, 망원점: 2 }, 12]);
});

await test('an edit before the opening keeps the restock of a store', async () => {
  const limits = [{ per: ['store'], max: 5 }];
  await create(server, { id: 'soon', opens_at: '2099-12-01T01:00:00Z', choices, limits }, NAMES);
  await server.api('campaigns/soon/restock', { units: 3, per: { store: 'seongsu' } });
  await visit('editor', 'campaign=soon');
  await addStore(3, '망원점');
  await save();
  equal([await left('soon'), (await stored('soon')).stock], [[8, 5, 5], 18]);
  await server.api('campaigns/soon/change', { stock: 30 });
  await server.api('campaigns/soon/restock', { units: 2, per: { store: 'seongsu' } });
  await visit('editor', 'campaign=soon');
  await fill(page, { '매장 2 수량': 6 });
  equal(await save(), [
    '수량을 따로 정한 1곳은 바뀌지 않습니다. 이 수량은 이벤트 화면의 표에서 변경해 주세요.',
    '연남점: 5장 → 6장',
  ]);
  equal([await left('soon'), (await stored('soon')).stock], [[10, 6, 5], 32]);
});

await test('an edit that changes coupons already won says how many, and another edit does not', async () => {
  await create(server, { id: 'won', title: '감사 이벤트', stock: 9, choices }, { ...NAMES, benefit: '5만원권' });
  await visit('editor', 'campaign=won');
  for (const user of ['kim', 'lee']) await claim(server, 'won', user, { choice: { store: 'seongsu' } });
  await addStore(3, '망원점');
  await press(page, '저장하기');
  await see(dialog, '이대로 바꾸시겠습니까?');
  await press(dialog, '더 수정하기');
  await fill(page, { '고객이 받는 것': '5천원권', '사용 조건': '평일만' });
  await press(page, '저장하기');
  for (const text of ['이미 받은 쿠폰 2장도', '5만원권 → 5천원권', '사용 조건']) await see(dialog, text);
  equal((await stored('won', '/page')).benefit, '5만원권');
});

await test('plans change: an ended event is extended, and then postponed', async () => {
  await create(server, { id: 'longer', stock: 9, closes_at: '2099-12-01T00:00:00+09:00' });
  await claim(server, 'longer', 'first');
  await server.api('clock/advance', { to: '2099-12-01T09:00:00+09:00' });
  await visit('editor', 'campaign=longer');
  await showMore(page);
  await page.locator('#closes_at').fill('2099-12-09T00:00');
  equal((await save()).slice(0, 2), ['이벤트가 바로 오픈됩니다.', '남은 8장으로 다시 엽니다.']);
  equal((await stored('longer')).state, 'open');
  await visit('campaigns', 'campaign=longer&tab=emergency');
  await press(page, '일시정지');
  await dialog.getByLabel('다시 열 시각').fill('2099-12-10T10:00');
  await press(dialog, '일시정지');
  await see(dialog, '종료를 먼저 늦춰');
  await dialog.getByLabel('다시 열 시각').fill('2099-12-03T10:00');
  await inspect(page, 'pause-until');
  await press(dialog, '일시정지');
  await dialog.waitFor({ state: 'detached' });
  equal((await stored('longer')).reopens_at, '2099-12-03T01:00:00.000Z');
  await visit('campaigns', 'campaign=longer&tab=history');
  await see(page, '다시 열 시각: 없음 → 2099년 12월 3일');
});

await page.finish();
await server.stop();
