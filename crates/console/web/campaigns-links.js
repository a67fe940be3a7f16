// Personal links: a list of customers goes in, and a workbook with a link for each comes back.
/** @import { Campaign, Schemas } from './api-types.js' */
import { download, find, redraw } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { askForAddress } from './campaigns-address.js';
import { problemText } from './common-words.js';
import { html, Icon, Select } from './html.js';
import { askToWithdraw } from './link-withdraw.js';
import { linkWords } from './link-words.js';

/** @typedef {Record<string, string>} Query */
/** @typedef {{ data: { campaign: Campaign }, load: () => Promise<void> }} Page */

const WORKBOOK = 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet';
const SHOWN_ROWS = 5;

/** The list that is being looked at, and the answers to the questions about it. @type {{ body: Blob | string, name: string, query: Query } | undefined} */
let list;

function Form() {
  const t = linkWords();
  return html`
    <form class="form codes" name="links">
      <div class="field">
        <label for="customers-file">${t.file}</label>
        <input id="customers-file" name="file" type="file" accept=".csv,.tsv,.txt,.xlsx">
      </div>
      <div class="field">
        <label for="customers">${t.list}</label>
        <textarea id="customers" name="list" rows="3" spellcheck="false"></textarea>
      </div>
      <div class="row"><button class="button quiet">${t.read}</button></div>
    </form>`;
}

/** The links of an event that has ended still open its coupons, so they can be replaced. @param {{ campaign: Campaign }} data */
export function Links({ campaign }) {
  const t = linkWords();
  return html`
    <section class="personal" aria-labelledby="links-title">
      <h2 id="links-title">${t.title}</h2>
      <p class="soft">${campaign.state === 'closed' ? t.obstacles.state : t.lead}</p>
      ${Form()}
      <div id="links-answer" role="status" tabindex="-1"></div>
      <p class="row withdraw">
        <button class="plain" data-do="withdrawLinks" value="one">${t.withdrawOne}</button>
        <button class="plain" data-do="withdrawLinks" value="all">${t.withdrawAll}</button>
      </p>
    </section>`;
}

/** @param {unknown} markup */
function show(markup) {
  if (!find('#links-answer')) return;
  redraw('#links-answer', markup);
  find('#links-answer').focus();
}

/** @type {(icon: string, text: unknown) => unknown} */
const Result = (icon, text) => html`<p class="hint problem">${Icon(icon)}${text}</p>`;
/** @type {(label: string, answer: Query) => unknown} */
const Answer = (label, answer) =>
  html`<button class="button quiet" data-do="answerLinks" value="${JSON.stringify(answer)}">${label}</button>`;

/** @param {Problem} problem */
function Refusal(problem) {
  const t = linkWords();
  const { reason = problem.name, field = '', line, cell, choices = [] } = problem.more;
  const place = line ? `${t.line(line)}${cell ? ` ‘${cell}’` : ''}: ` : '';
  const text = (problem.name === 'no_effect' ? t.obstacles[field] : t.reasons[reason]) ?? problemText(problem);
  const answers = choices.map((name, i) =>
    reason === 'sheet' ? Answer(name, { sheet: name }) : Answer(t.nthColumn(i + 1, name), { column: String(i + 1) }),
  );
  /** @param {string} name */
  const adding = (name, answer = reason) => ({ [name]: [list?.query[name], answer].filter(Boolean).join(',') });
  if (t.doubts[reason] && reason !== 'open_quote') answers.push(Answer(t.leaveOut, adding('leave_out')));
  if (t.accept[reason] && cell) {
    answers.push(Answer(t.thisRow(t.accept[reason]), adding('accept_rows', `${reason}:${line}`)));
    answers.push(Answer(t.acceptAll, adding('accept_rows')));
  }
  if (reason === 'id_kind')
    answers.push(...Object.entries(t.kinds).map(([kind, name]) => Answer(name, { id_kind: kind })));
  if (reason === 'member_ids') answers.push(Answer(t.areMembers, { id_kind: 'member' }));
  return html`${Result('alert', place + text)}${answers.length > 0 && html`<p class="row">${answers}</p>`}`;
}

/** @param {string} title @param {Schemas['DoubtedRow'][]} rows */
function Doubted(title, rows) {
  const t = linkWords();
  const items = rows.map(
    ({ line, cell, reason }) =>
      html`<div><dt>${t.line(line)}</dt><dd>${cell && `${cell} · `}${t.doubts[reason]}</dd></div>`,
  );
  const List = html`<dl class="quote preview">${items}</dl>`;
  if (rows.length > SHOWN_ROWS) return html`<details><summary>${title}</summary>${List}</details>`;
  return rows.length > 0 && html`<p>${title}</p>${List}`;
}

/** @param {Schemas['LinkSheet']} sheet */
function Preview(sheet) {
  const { count, columns, column, first, repeated, repeated_count: repeatedCount, shortened_cells: cut } = sheet;
  const t = linkWords();
  /** @param {Schemas['CustomerInFile'][]} rows */
  const Rows = (rows) => html`
    <dl class="quote preview">
      ${rows.slice(0, SHOWN_ROWS).map(({ line, user }) => html`<div><dt>${t.line(line)}</dt><dd>${user}</dd></div>`)}
    </dl>`;
  const options = columns.map((name, i) => [String(i + 1), t.nthColumn(i + 1, name)]);
  const Columns = html`
    <div class="field">
      <label for="link-column">${t.column}</label>${Select('link-column', t.column, options, String(column))}
    </div>`;
  return html`
    <h3>${t.people(count)}</h3>
    ${columns.length > 1 && Columns}
    ${Rows(first)}
    ${repeatedCount > 0 && html`<p>${t.repeated(repeatedCount)}</p>${Rows(repeated)}`}
    ${Doubted(t.leftOut(sheet.left_out_count), sheet.left_out)}
    ${Doubted(t.accepted(sheet.accepted_count), sheet.accepted)}
    <p class="soft">${t.fixedKind(t.kinds[sheet.id_kind])}</p>
    ${cut > 0 && html`<p>${t.shortened(cut)}</p>`}
    <p class="soft">${t.effect}</p>
    <p class="row">
      <button class="button" data-do="downloadLinks">${Icon('download')}${t.download}</button>
      ${first[0]?.line === 1 && count > 1 && Answer(t.isHeader, { skip_lines: '1' })}
    </p>`;
}

/**
 * Sends the list, and returns the answer. It shows a refusal, or asks for the address that is missing.
 * @param {Page} page @param {boolean} isTrial @returns {Promise<any>}
 */
async function send(page, isTrial) {
  const [sent, { id }] = [list, page.data.campaign];
  if (!sent) return undefined;
  const query = new URLSearchParams({ ...sent.query, ...(isTrial && { dry_run: 'true' }) });
  // Somebody may have given another list, or gone to another event, meanwhile.
  const isCurrent = () => list === sent && page.data?.campaign?.id === id;
  try {
    const sheet = await api(`${campaignPath(id)}/links/sheet?${String(query)}`, { method: 'POST', body: sent.body });
    return isCurrent() ? sheet : undefined;
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (!isCurrent()) return undefined;
    if (problem.more.field !== 'url' || !(await askForAddress(id))) return show(Refusal(problem));
    await page.load();
    return send(page, isTrial);
  }
}

/** @param {Page} page @param {Query} answer */
async function preview(page, answer) {
  // What was confirmed for one column or sheet does not hold for another.
  const kept = { ...list?.query };
  if (answer.column ?? answer.sheet) for (const name of ['id_kind', 'leave_out', 'accept_rows']) delete kept[name];
  list &&= { ...list, query: { ...kept, ...answer } };
  redraw('#links-answer', '');
  const sheet = await send(page, true);
  if (sheet) show(Preview(sheet));
}

/** @param {HTMLFormElement} form @param {unknown} _ @param {Page} page */
export async function readLinks(form, _, page) {
  /** @type {File | undefined} */
  const file = form.file.files[0];
  // A copy of the bytes makes sure that the links are those of the preview.
  const bytes = await file?.arrayBuffer().catch(() => undefined);
  if (file && !bytes) return show(Result('alert', linkWords().reasons.unreadable));
  const name = file?.name.replace(/\.\w+$/, '') ?? page.data.campaign.id;
  list = { body: bytes ? new Blob([bytes]) : form.list.value, name, query: {} };
  return preview(page, {});
}

/** The list comes from the file or from the text, whichever was given last. @param {HTMLInputElement} control @param {Page} page */
export function changeLinks({ id, name, value, form }, page) {
  if (id === 'link-column') return preview(page, { column: value });
  if (form) form[name === 'file' ? 'list' : 'file'].value = '';
  list = undefined;
  return redraw('#links-answer', '');
}

/** @type {Record<string, (button: HTMLButtonElement, t: unknown, page: Page) => Promise<void>>} */
export const linkActions = {
  answerLinks: ({ value }, _, page) => preview(page, JSON.parse(value)),
  async downloadLinks(button, _, page) {
    button.disabled = true;
    const sheet = await send(page, false);
    if (!sheet) return;
    const bytes = Uint8Array.from(atob(sheet.workbook), (character) => character.charCodeAt(0));
    download(`${list?.name}-links.xlsx`, new Blob([bytes], { type: WORKBOOK }));
    const t = linkWords();
    show(html`${Result('check', t.done(sheet.count))}${Doubted(t.leftOut(sheet.left_out_count), sheet.left_out)}`);
  },
  async withdrawLinks({ value }, _, page) {
    const result = await askToWithdraw(page.data.campaign, { all: value === 'all' });
    if (!result) return;
    await page.load();
    show(Result('check', result));
  },
};
