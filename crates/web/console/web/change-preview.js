// What the server's dry run says about a write: the rows that it alters, and its warnings.
/** @import { Schemas } from './api-types.js' */
import { nameOf } from './campaign-texts.js';
import { previewWords } from './change-preview-words.js';
import { dayWords, hourWords, timeWords } from './dates.js';
import { count, html } from './html.js';
import { leftText } from './quantities-texts.js';
import { localDate } from './rules-rounds.js';
import { countsInDays, isSame, keyName, sum } from './rules.js';

/** @typedef {Schemas['ChangePreview']} Preview */
/** @typedef {Schemas['RowChange']} Change */
/** @typedef {Schemas['QuantityRow']} Row */
/** @typedef {Schemas['EventPage'] | undefined} Page */
/** A line of the table. It stands for `size` rows. @typedef {{ label: string, notes: string[], cells: string[], size: number }} Line */

// The most lines for rounds, and again for values.
const SHOWN_LINES = 6;
const ABSENT = '–';

/** @param {Change} change */
const rowOf = ({ before, after }) => /** @type {Row} */ (after ?? before);

/** @param {Row} [row] */
const quantityCell = (row) => (row?.quantity === undefined ? ABSENT : count(row.quantity));

/** @param {Row} [row] */
const leftCell = (row) => (row ? leftText(row) : ABSENT);

/** @param {Change} change */
const cellsOf = ({ before, after }) =>
  [quantityCell, leftCell].map((text) =>
    !before || text(before) === text(after) ? text(after) : `${text(before)} → ${text(after)}`,
  );

/** @param {string} label @param {string} [before] @param {string} [after] */
function movedTime(label, before, after) {
  if (before === after) return [];

  const isSameDay = before && after && localDate(before) === localDate(after);
  const words = isSameDay ? hourWords : timeWords;
  return [`${label} ${before ? words(before) : ABSENT} → ${after ? words(after) : ABSENT}`];
}

/** @param {Change} change */
function notesOf({ before, after }) {
  const t = previewWords();
  if (!before) return [t.added];
  if (!after) return [t.removed];

  const opening = movedTime(t.opens, before.opens_at, after.opens_at);
  return opening.length ? opening : movedTime(t.closes, before.closes_at, after.closes_at);
}

/** @type {(label: string, change: Change) => Line} */
const lineOf = (label, change) => ({ label, notes: notesOf(change), cells: cellsOf(change), size: 1 });

/** Groups consecutive rounds that change in the same way. @param {Change[]} changes */
function runsOf(changes) {
  /** @type {Change[][]} */
  const runs = [];
  for (const [i, change] of changes.entries()) {
    const previous = changes[i - 1];
    const follows = previous && Number(rowOf(previous).round) + 1 === rowOf(change).round;
    if (follows && isSame(lineOf('', previous), lineOf('', change))) runs[runs.length - 1].push(change);
    else runs.push([change]);
  }
  return runs;
}

/** @param {Change[]} run @param {boolean} isDaily @returns {Line} */
function lineOfRun(run, isDaily) {
  const t = previewWords();
  const [first, last] = [run[0], run[run.length - 1]].map(rowOf).map(({ opens_at: opening, round }) => {
    if (!opening) return `${t.round} ${round}`;
    return isDaily ? dayWords(opening) : timeWords(opening);
  });
  if (run.length === 1) return lineOf(first, run[0]);

  const line = lineOf(`${first} ${t.to} ${last}`, run[0]);
  return { ...line, notes: [t.each(run.length, isDaily), ...line.notes], size: run.length };
}

/** @param {Line} line */
const TableLine = ({ label, notes, cells }) => html`
  <tr>
    <th scope="row">${label}${notes.length > 0 && html` <small class="soft">${notes.join(' · ')}</small>`}</th>
    ${cells.map((text) => html`<td>${text}</td>`)}
  </tr>`;

/** @param {string} title @param {Line[]} lines */
function Section(title, lines) {
  const t = previewWords();
  const omitted = sum(lines.slice(SHOWN_LINES).map(({ size }) => size));
  return html`
    <tbody>
      <tr class="titles">
        ${title ? html`<th scope="col">${title}</th>` : html`<td></td>`}
        <th scope="col">${t.quantity}</th>
        <th scope="col">${t.left}</th>
      </tr>
      ${lines.slice(0, SHOWN_LINES).map(TableLine)}
      ${omitted > 0 && html`<tr><td class="soft" colspan="3">${t.more(omitted)}</td></tr>`}
    </tbody>`;
}

/** @param {Change[]} rounds @param {any} campaign @param {Page} page */
function RoundSection(rounds, campaign, page) {
  const t = previewWords();
  const isDaily = countsInDays(campaign);
  const { value } = rowOf(rounds[0]);
  const title = isDaily ? t.day : t.round;
  const lines = runsOf(rounds).map((run) => lineOfRun(run, isDaily));
  return Section(value === undefined ? title : `${title} (${nameOf(page, value)})`, lines);
}

/**
 * The altered rows with their numbers before and after, and the total. Returns nothing if they all stay.
 * @param {Preview | undefined} preview @param {any} campaign @param {Page} [page]
 */
export function ChangeRows(preview, campaign, page) {
  if (!preview) return undefined;

  const { by, rounds, values, total } = preview;
  const hasParts = rounds.length > 0 || values.length > 0;
  const keepsTotal = [quantityCell, leftCell].every((text) => text(total.before) === text(total.after));
  if (!hasParts && keepsTotal) return undefined;

  const t = previewWords();
  const valueLines = values.map((change) => lineOf(nameOf(page, rowOf(change).value), change));
  return html`
    <table class="change-rows" aria-label="${t.caption}">
      ${rounds.length > 0 && RoundSection(rounds, campaign, page)}
      ${values.length > 0 && Section(keyName(by, page), valueLines)}
      ${!hasParts && Section('', [])}
      <tfoot>${TableLine({ ...lineOf(t.total, total), notes: [] })}</tfoot>
    </table>`;
}

/**
 * A warning of a newer server keeps its English text.
 * @param {Preview | undefined} preview @param {any} campaign @returns {string[]}
 */
export function warningTexts(preview, campaign) {
  const { warnings } = previewWords();
  const isDaily = countsInDays(campaign);
  return (preview?.warnings ?? []).map(
    ({ kind, text, units = 0, at }) => warnings[kind]?.({ units, isDaily, time: at ? timeWords(at) : '' }) ?? text,
  );
}
