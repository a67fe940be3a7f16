// A partner's file of coupon codes: what the server has understood, and what it has left out.
import { Doubts, fileWords, previewCodes, reuseWords, UsedElsewhere, usedElsewhere } from './code-file.js';
import { problemText } from './common-words.js';
import { Compound, Upload } from './editor-controls.js';
import { count, html, Icon, Select } from './html.js';

const LISTED = 5;

// Imports nothing. `query` has the sheet and the column, and the import sends the same.
export async function readFile(file) {
  Object.assign(file, { found: undefined, problem: undefined });
  const query = String(new URLSearchParams(file.query));
  const result = await previewCodes(query, file.bytes).then(
    (found) => ({ found, columns: found.columns }),
    (problem) => {
      const { reason, choices } = problem.more;
      return {
        problem,
        ...(reason === 'sheet' && { sheets: choices }),
        ...(reason === 'column' && { columns: choices }),
      };
    },
  );
  // The person may have chosen another column meanwhile.
  if (query === String(new URLSearchParams(file.query))) Object.assign(file, result);
}

const Row = (t, line, text, reason = '') =>
  html`<li>
    <span>${t.line(count(line))}</span><code>${text || '–'}</code>${reason && html`<span>${reason}</span>`}
  </li>`;

function Found(t, { count: total, first, last, encoding, left_out: leftOut, left_out_count: leftOutCount }) {
  return html`
    <div>
      <h3>${Icon('check')}${t.read(count(total))}</h3>
      <ul>
        ${first.map(({ line, code }) => Row(t, line, code))}
        ${total > first.length + 1 && html`<li aria-hidden="true"><span>⋯</span></li>`}
        ${total > first.length && Row(t, last.line, last.code)}
      </ul>
      ${encoding && html`<small class="soft">${fileWords().encoding(encoding)}</small>`}
    </div>
    <div>
      <h3>${Icon('minus')}${t.leftOut(count(leftOutCount))}</h3>
      <ul>${leftOut.slice(0, LISTED).map(({ line, text, reason }) => Row(t, line, text, t.omissions[reason]))}</ul>
      ${leftOutCount > LISTED && html`<small class="soft">${t.others(count(leftOutCount - LISTED))}</small>`}
    </div>`;
}

// What keeps a file from being imported, in one sentence.
export function obstacleText(t, problem) {
  const { reason, doubts } = problem.more;
  if (doubts) return fileWords().lead(doubts.length);
  return reason === 'separator' ? fileWords().separator : (t.reasons[reason] ?? problemText(problem));
}

function Unclear(t, problem, query) {
  const { reason, line, cell, choices = [], doubts } = problem.more;
  const Retry = (text, name, value) => html`
    <button type="button" class="button quiet" data-do="reread" data-name="${name}" data-value="${value}">
      ${text}
    </button>`;
  const Separator = (name) => Retry(fileWords().separators[name], 'separator', name);
  return html`
    <div class="unclear">
      <h3>${Icon('alert')}${obstacleText(t, problem)}</h3>
      ${doubts ? Doubts(doubts, query, Retry) : line && html`<ul>${Row(t, line, cell)}</ul>`}
      ${reason === 'separator' && html`<div class="row">${choices.map(Separator)}</div>`}
    </div>`;
}

function File(t, { name, query, found, problem, sheets, columns }) {
  const Pick = (id, options, chosen) => html`
    <label for="${id}">${t[id]}</label>
    ${Select(id, t[id], chosen ? options : [['', t.choose], ...options], chosen ?? '')}`;
  const numbered = columns?.map((title, i) => [String(i + 1), title || t.nthColumn(i + 1)]);
  return html`
    <div class="codes">
      <div class="codes-file">
        <b>${name}</b>
        ${
          sheets?.length > 0 &&
          Pick(
            'sheet',
            sheets.map((sheet) => [sheet, sheet]),
            query.sheet,
          )
        }
        ${columns?.length > 1 && Pick('column', numbered, found ? String(found.column) : query.column)}
      </div>
      ${found ? Found(t, found) : problem ? Unclear(t, problem, query) : html`<p>${t.reading}</p>`}
    </div>`;
}

export const missingCodes = (work) =>
  work.answers.codes === 'file' ? Math.max(0, work.preliminary.stock - work.codeCount) : 0;

// Whether the server would refuse the file, because another event uses its codes.
export const reusesCodes = ({ newFile: file, answers }) =>
  Boolean(file?.found && !file.query.allow_reuse && usedElsewhere(file.found, answers.id));

export function Codes(form) {
  const { work } = form;
  const t = form.t.file;
  const stored = work.storedCodes;
  const missing = missingCodes(work);
  const effect = work.isPublished ? t.adds : stored?.total ? t.replaces : t.imports;
  const content = html`
    ${stored?.total > 0 && html`<p>${t.stored(count(stored.total), stored.codes[0])}</p>`}
    ${work.file && File(t, work.file)}
    ${work.file?.found && UsedElsewhere(work.file.found, work.answers.id)}
    <div class="row">
      ${
        reusesCodes(work) &&
        html`<button type="button" class="button quiet" data-do="reread" data-name="allow_reuse" data-value="true">
          ${reuseWords().allow}
        </button>`
      }
      ${Upload(form, 'file-input', '.csv,.tsv,.txt,.xlsx', work.file ? t.another : t.upload)}
      ${work.file && html`<button type="button" class="plain" data-do="removeFile">${t.remove}</button>`}
    </div>`;
  const hint = [missing && t.missing(count(missing)), work.file?.found && effect].filter(Boolean).join(' ');
  return Compound(form, 'file', content, { hint });
}
