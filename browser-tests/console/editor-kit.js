// What a marketer does in the editor, by what the screen says.
import { equal, open } from './kit.js';

export const field = (scope, label) => scope.getByLabel(label, { exact: true });
export const press = (scope, name) => scope.getByRole('button', { name, exact: true }).click();
export const pick = (scope, name) => scope.getByRole('radio', { name, exact: true }).check();
export const shown = (scope, text) => scope.getByText(text).filter({ visible: true }).first().waitFor();
export const group = (page, name) => page.getByRole('group', { name, exact: true });
export const slot = (page, name) =>
  page.getByRole('row').filter({ has: page.getByRole('rowheader', { name, exact: true }) });
export const HOUR = '오픈 시각 (한국 시간)';

// Refusals are part of these tests, and the browser logs each one.
export async function openEditor(server, address, options = {}) {
  const page = await open(`${server.url}/console/editor${address}`, { ignore: /status of 4|ERR_FAILED/, ...options });
  await page.getByRole('heading', { level: 1 }).first().waitFor();
  return page;
}

// Goes to another event in the same tab, which is faster than a new one.
export async function goTo(page, address) {
  const before = await page.$('main');
  await page.evaluate((hash) => (location.hash = hash), address);
  await page.waitForFunction((main) => !main.isConnected, before);
}

export async function fill(scope, answers) {
  for (const [label, value] of Object.entries(answers)) await field(scope, label).fill(String(value));
}

export async function showMore(page) {
  for (const summary of await page.getByText(/더 보기$/).all()) {
    if (!(await summary.evaluate((element) => element.parentElement.open))) await summary.click();
  }
}

// The lines of the summary, once the server has planned the latest answers.
export async function summary(page) {
  await page.locator('#readback:not([aria-busy="true"])').waitFor({ state: 'attached' });
  return (await page.getByRole('region', { name: '규칙 요약' }).innerText()).split(/\n+/);
}

export async function saveDraft(page) {
  await press(page, '임시 저장');
  await shown(page, '방금 저장했습니다');
}

export async function confirm(page, button) {
  await press(page, button);
  await press(page.getByRole('dialog'), button);
}

// The lines of the table in a confirmation: name, quantity and units left.
export async function changedRows(dialog) {
  const rows = await dialog.locator('.change-rows tr:not(.titles)').allInnerTexts();
  return rows.map((row) => row.trim().replace(/\s+/g, ' '));
}

// Returns the id of the event. The page that follows has tests of its own.
export async function finish(page, button = '게시하기') {
  await page.route('**/console/campaigns', (route) => route.fulfill({ contentType: 'text/html', body: '' }));
  await confirm(page, button);
  await page.waitForURL(/campaigns#campaign=/);
  const asked = new URLSearchParams(new URL(page.url()).hash.slice(1));
  equal(asked.has('published'), button === '게시하기', 'the next page');
  return asked.get('campaign');
}

// The refusal is the description of its question, which has the focus.
export async function refusedAt(page, label, text) {
  await shown(page.getByRole('main'), text);
  const [description, hasFocus] = await field(page, label).evaluate((control) => [
    document.getElementById(control.getAttribute('aria-describedby')).textContent,
    control === document.activeElement,
  ]);
  equal([description.includes(text), hasFocus], [true, true], `the refusal at ${label}`);
}

export const upload = (page, label, name, content) =>
  page.getByLabel(label).setInputFiles({ name, mimeType: 'application/octet-stream', buffer: Buffer.from(content) });

export async function paste(page, name, text) {
  await press(page, `${name} 목록 붙여넣기`);
  // `fill` types line by line, which takes a minute for 2,000 of them.
  await field(page, '한 줄에 하나씩').evaluate((list, lines) => (list.value = lines), text);
  await press(page.getByRole('dialog'), '적용');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

const sorted = (object) => Object.entries(object).sort(([a], [b]) => a.localeCompare(b));
// The rounds and `valid_zone` show what `zone` means.
const NOT_RULES = ['id', 'title', 'zone', 'partition', 'created_offset', 'draw', 'round', 'stock_is_sum'];
// These repeat the rules in other words.
NOT_RULES.push('definition', 'definition_in_dates', 'calendar');

// The rules of a stored campaign, without the orders and spellings that mean the same.
export function rulesOf(campaign) {
  const limit = ({ per, ...rest }) => JSON.stringify([per.toSorted(), rest]);
  const rules = { ...campaign, draw_seconds: campaign.draw?.seconds, limits: campaign.limits?.map(limit).sort() };
  return sorted(rules).filter(([name]) => !NOT_RULES.includes(name));
}
