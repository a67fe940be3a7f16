// Personal links: a list of customers goes in, and a workbook with a link for each comes back.
/** @import { Campaign, Schemas } from './api-types.js' */
import { download, find, redraw } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { askForAddress } from './campaigns-address.js';
import { fileWords } from './code-file.js';
import { problemText } from './common-words.js';
import { html, Icon, Select } from './html.js';
import { askToWithdraw } from './link-withdraw.js';
import { linkWords } from './link-words.js';

/** @typedef {Record<string, string>} Query */
/** @typedef {{ data: { campaign: Campaign }, load: () => Promise<void> }} Page */

const WORKBOOK = 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet';
/** Longer lists of lines are folded. */
const SHOWN_LINES = 10;

/** The list that is being looked at, and what the user has declared about it. @type {{ body: Blob | string, name: string, query: Query } | undefined} */
let list;

function Form() {
  const t = linkWords();
  return html`
    <form class="form codes" name="links" id="links-form" data-keep>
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
      <div id="links-answer" data-keep role="status" tabindex="-1"></div>
      <p class="row withdraw">
        <button class="plain" data-do="withdrawLinks" value="one">${t.withdrawOne}</button>
        <button class="plain" data-do="withdrawLinks" value="all">${t.withdrawAll}</button>
      </p>
    </section>`;
}

/** @param {unknown} markup */
function show(markup) {
  if (!find('#links-answer')) return;
  redraw('#links-answer', html`<div class="link-list">${markup}</div>`);
  if (!find('#links-answer :focus')) find('#links-answer').focus();
}

/** @type {(icon: string, text: unknown) => unknown} */
const Result = (icon, text) => html`<p class="hint problem">${Icon(icon)}${text}</p>`;
/** The letters of a column in a spreadsheet, for its number from 1. @param {number} n @returns {string} */
const lettersOf = (n) => (n ? lettersOf(Math.floor((n - 1) / 26)) + String.fromCharCode(65 + ((n - 1) % 26)) : '');

/** A select for a parameter of the query. @param {string} name @param {string[][]} options */
function Choice(name, options, chosen = '') {
  const t = linkWords();
  const all = chosen ? options : [['', t.choose], ...options];
  return html`
    <div class="field">
      <label for="link-${name}">${t.labels[name]}</label>${Select(`link-${name}`, t.labels[name], all, chosen)}
    </div>`;
}

/** The first rows, and the choices of header, column and kind. @param {Schemas['FileRow'][]} rows */
function Declaration(rows) {
  const t = linkWords();
  const [{ cells }] = rows;
  const header = Number(list?.query.skip_lines ?? 0);
  const column = cells.length > 1 ? list?.query.column : '1';
  const titles = rows.find(({ line }) => line === header)?.cells;
  const headers = [
    ['0', t.noHeader],
    ...rows.map((row) => [
      String(row.line),
      `${t.line(row.line)}: ${row.cells.filter(Boolean).slice(0, 3).join(', ')}`,
    ]),
  ];
  const columns = cells.map((_, i) => [String(i + 1), `${lettersOf(i + 1)} ${titles?.[i] ?? ''}`.trim()]);
  /** @param {Schemas['FileRow']} row */
  const Row = (row) => html`
    <tr class="${row.line < header && 'above'} ${row.line === header && 'titles'}">
      <th scope="row">${row.line}</th>
      ${row.cells.map((cell, i) => html`<td class="${row.line > header && i + 1 === Number(column) && 'ids'}">${cell}</td>`)}
    </tr>`;
  return html`
    <div class="scroll" role="group" aria-label="${t.firstRows}" tabindex="0">
      <table>
        <tr><td></td>${cells.map((_, i) => html`<th scope="col">${lettersOf(i + 1)}</th>`)}</tr>
        ${rows.map(Row)}
      </table>
    </div>
    <div class="declared">
      ${Choice('skip_lines', headers, list?.query.skip_lines)}
      ${Choice('column', columns, column)}
      ${Choice('id_kind', Object.entries(t.kinds), list?.query.id_kind)}
    </div>`;
}

/** Asks for the next choice that the user has not made. The server's defaults do not count. @param {Schemas['FileRow'][]} rows */
function Question(rows) {
  const needed = ['skip_lines', ...(rows[0].cells.length > 1 ? ['column'] : []), 'id_kind'];
  const missing = needed.find((name) => !list?.query[name]);
  return missing && html`${Declaration(rows)}${Result('alert', linkWords().reasons[missing])}`;
}

/** @param {Problem} problem */
function Refusal(problem) {
  const t = linkWords();
  const { reason = problem.name, field = '', line, choices = [], first_rows: rows } = problem.more;
  const text = (problem.name === 'no_effect' ? t.obstacles[field] : t.reasons[reason]) ?? problemText(problem);
  const sheets = choices.map((name) => [name, name]);
  if (reason === 'sheet') return Choice('sheet', sheets);
  const separators = choices.map((name) => [name, fileWords().separators[name]]);
  if (reason === 'separator') return html`${Choice('separator', separators)}${Result('alert', fileWords().separator)}`;
  return (
    (rows && Question(rows)) ||
    html`${rows && Declaration(rows)}${Result('alert', line ? `${t.line(line)}: ${text}` : text)}`
  );
}

/** The lines without a link, by reason. @param {Schemas['LinkSheet']} sheet */
function LeftOut({ left_out: rows, left_out_count: total, left_out_counts: counts }) {
  const t = linkWords();
  const groups = Object.entries(t.leftOutAs).map(([reason, [name, hint]]) => {
    const lines = rows.filter((row) => row.reason === reason).map(({ line }) => line);
    if (lines.length === 0) return '';
    return html`
      <details ${lines.length <= SHOWN_LINES && 'open'}>
        <summary>${t.group(name, counts[reason])}</summary>
        <p class="hint">${hint}</p>
        <p>${t.lines(lines)}${counts[reason] > lines.length && ' …'}</p>
      </details>`;
  });
  return total > 0 && html`<p>${t.leftOut(total)}</p><div class="quote left-out">${groups}</div>`;
}

/** @param {Schemas['LinkSheet']} sheet @param {Campaign} campaign */
function Preview(sheet, { won }) {
  const t = linkWords();
  return html`
    ${Declaration(sheet.first_rows)}
    <p class="hint">${t.identity}</p>
    ${sheet.encoding && html`<p class="hint">${fileWords().encoding(sheet.encoding)}</p>`}
    <h3>${t.people(sheet.count)}</h3>
    ${LeftOut(sheet)}
    ${sheet.shortened_cells > 0 && html`<p>${t.shortened(sheet.shortened_cells)}</p>`}
    ${won > 0 && html`<div class="warning"><b>${Icon('alert')}${t.hasWinners}</b><p>${t.winAgain} ${t.startOver}</p></div>`}
    <p class="soft">${t.effect}</p>
    <p class="row"><button class="button" data-do="downloadLinks">${Icon('download')}${t.download}</button></p>`;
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

/** @param {Page} page */
async function preview(page) {
  find('[data-do=downloadLinks]')?.setAttribute('disabled', '');
  // Somebody may have won since the page was loaded.
  const known = page.data.campaign;
  const campaign = await api(campaignPath(known.id)).catch(() => known);
  const sheet = page.data?.campaign?.id === known.id && (await send(page, true));
  if (sheet) show(Question(sheet.first_rows) || Preview(sheet, campaign));
}

/** @param {HTMLFormElement} form @param {unknown} _ @param {Page} page */
export async function readLinks(form, _, page) {
  /** @type {File | undefined} */
  const file = form.file.files[0];
  // A copy of the bytes makes sure that the links are those of the preview.
  const bytes = await file?.arrayBuffer().catch(() => undefined);
  if (file && !bytes) return show(Result('alert', linkWords().reasons.unreadable));
  const name = file?.name.replace(/\.\w+$/, '') ?? page.data.campaign.id;
  list = { body: bytes ? new Blob([bytes]) : form.list.value, name, query: bytes ? {} : { skip_lines: '0' } };
  return preview(page);
}

/** The list comes from the file or from the text, whichever was given last. @param {HTMLInputElement} control @param {Page} page */
export function changeLinks({ id, name, value, form }, page) {
  if (list && id.startsWith('link-')) {
    /** @type {Query} */
    const query = { ...list.query, [id.replace('link-', '')]: value };
    // The kind of one column does not hold for another.
    if (id === 'link-column' && list.query.column) delete query.id_kind;
    list = { ...list, query };
    return preview(page);
  }
  if (form) form[name === 'file' ? 'list' : 'file'].value = '';
  list = undefined;
  return redraw('#links-answer', '');
}

/** @type {Record<string, (button: HTMLButtonElement, t: unknown, page: Page) => Promise<void>>} */
export const linkActions = {
  async downloadLinks(button, _, page) {
    button.disabled = true;
    const sheet = await send(page, false);
    if (!sheet) return;
    const bytes = Uint8Array.from(atob(sheet.workbook), (character) => character.charCodeAt(0));
    download(`${list?.name}-links.xlsx`, new Blob([bytes], { type: WORKBOOK }));
    const t = linkWords();
    show(html`${Result('check', t.done(sheet.count))}${LeftOut(sheet)}`);
  },
  async withdrawLinks({ value }, _, page) {
    const result = await askToWithdraw(page.data.campaign, { all: value === 'all' });
    if (!result) return;
    await page.load();
    show(Result('check', result));
  },
};
