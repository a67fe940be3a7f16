// Adds a partner's codes to an event. People see what was understood before anything is imported.
import { ask, find, redraw } from './actions.js';
import { api, campaignPath, randomKey } from './api.js';
import { words } from './campaigns-codes-words.js';
import { Doubts, fileWords, previewCodes, reuseWords, UsedElsewhere, usedElsewhere } from './code-file.js';
import { problemText } from './common-words.js';
import { count, html, Icon } from './html.js';

// Rows that were left out, of which the question shows the first ones.
const SHOWN_ROWS = 5;

const own = () => words[document.documentElement.lang];

export function Codes(_, { checks, campaign }) {
  const t = own();
  return html`
    <section>
      <h2>${t.title}</h2>
      <p class="soft">${t.lead(count(checks.codes), count(campaign.stock))}</p>
      <form class="form codes" name="codes" id="codes-form" data-keep>
        <div class="field">
          <label for="file">${t.file}</label>
          <input id="file" name="file" type="file" accept=".csv,.tsv,.txt,.xlsx">
        </div>
        <div class="field">
          <label for="list">${t.list}</label>
          <textarea id="list" name="list" rows="3" spellcheck="false"></textarea>
        </div>
        <div class="row"><button class="button quiet">${t.read}</button></div>
        <div id="codes-answer" role="status" tabindex="-1"></div>
      </form>
    </section>`;
}

// The codes come from the file or from the text, whichever was given last.
export function forgetCodes({ name, form }) {
  form.elements[name === 'file' ? 'list' : 'file'].value = '';
  redraw('#codes-answer', '');
}

/**
 * The ways on after a refusal, as pairs of a label and what it adds to the query.
 * @returns {any[]}
 */
function answersTo(t, { reason, choices = [] }) {
  if (reason === 'sheet') return choices.map((sheet) => [sheet, { sheet }]);
  if (reason === 'column') return choices.map((name, index) => [t.column(index + 1, name), { column: index + 1 }]);
  if (reason === 'separator') return choices.map((separator) => [fileWords().separators[separator], { separator }]);
  return [];
}

const Answer = (query, [label, option]) => html`
  <button type="button" class="button quiet" data-do="readCodes"
    value="${new URLSearchParams({ ...Object.fromEntries(query), ...option })}">${label}</button>`;

function Unclear(t, problem, query) {
  const { reason, line, cell, doubts } = problem.more;
  if (doubts) {
    const Button = (label, name, value) => Answer(query, [label, { [name]: value }]);
    return html`
      <p class="hint problem">${Icon('alert')}${fileWords().lead(doubts.length)}</p>
      ${Doubts(doubts, Object.fromEntries(query), Button)}`;
  }
  const text = reason === 'separator' ? fileWords().separator : t.unclear[reason];
  return html`
    <p class="hint problem">${Icon('alert')}${line && t.place(line, cell)}${text ?? problemText(problem)}</p>
    <p class="row">${answersTo(t, problem.more).map((answer) => Answer(query, answer))}</p>`;
}

function Preview(t, { first, last, columns, column, encoding = '', left_out: rows, left_out_count: leftOut }) {
  const Fact = (name, text) => html`<div><dt>${name}</dt><dd>${text}</dd></div>`;
  const Row = ({ line, text, reason }) => html`<li>${t.place(line, text)}${t.leftOutWhy[reason]}</li>`;
  return html`
    <dl class="quote preview">
      ${columns.length > 1 && Fact(t.readColumn, t.column(column, columns[column - 1]))}
      ${Fact(t.first, first[0].code)}${Fact(t.last, last.code)}
    </dl>
    ${encoding && html`<p class="soft">${fileWords().encoding(encoding)}</p>`}
    ${
      leftOut > 0 &&
      html`<div><b>${t.leftOut(count(leftOut))}</b><ul class="effects">${rows.slice(0, SHOWN_ROWS).map(Row)}</ul></div>`
    }
    <p>${t.effect}</p>`;
}

// The value of the button is the query, with all answers so far.
export async function readCodes(button, _, page) {
  const t = own();
  const { file, list } = button.form.elements;
  const body = file.files[0] ?? list.value;
  const query = new URLSearchParams(button.value);
  const path = `${campaignPath(page.data.campaign.id)}/codes?${query}`;
  const show = (markup) => {
    if (!find('#codes-answer')) return;
    redraw('#codes-answer', markup);
    find('#codes-answer').focus();
  };
  button.disabled = true;
  const preview = await previewCodes(query, body).catch((problem) => show(Unclear(t, problem, query)));
  button.disabled = false;
  if (!preview || !button.isConnected) return;
  if (usedElsewhere(preview, page.data.campaign.id) && !query.has('allow_reuse')) {
    const allow = Answer(query, [reuseWords().allow, { allow_reuse: true }]);
    return show(html`${UsedElsewhere(preview, page.data.campaign.id)}<p class="row">${allow}</p>`);
  }
  const key = randomKey();
  let answer;
  const isImported = await ask({
    title: t.question(count(preview.count)),
    yes: t.import,
    body: html`${Preview(t, preview)}${UsedElsewhere(preview, page.data.campaign.id)}`,
    async send() {
      answer = await api(path, { method: 'POST', body, key });
    },
  });
  if (!isImported) return button.focus();
  find('form.codes')?.reset();
  await page.load();
  show(html`<p class="hint problem">${Icon('check')}${t.done(answer, preview.count)}</p>`);
}
