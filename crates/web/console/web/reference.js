// The API reference, from the OpenAPI document of this server. It needs no key. The document is in English only.
import { find } from './actions.js';
import { api } from './api.js';
import { html } from './html.js';
import { Definition, joined, Members, Prose, referencedName, Type } from './reference-schema.js';
import { mount } from './ui.js';

/** @typedef {import('./reference-schema.js').Schema} Schema */
/** @typedef {{ schema?: Schema, example?: unknown }} Content */
/** @typedef {{ $ref?: string, description?: string, required?: boolean, content?: Record<string, Content> }} Message */
/**
 * @typedef {object} Operation
 * @property {string} operationId
 * @property {string} summary
 * @property {string} [description]
 * @property {string[]} tags
 * @property {Record<string, string[]>[]} security
 * @property {import('./reference-schema.js').Member[]} parameters
 * @property {Message} [requestBody]
 * @property {Record<string, Message>} responses
 */
/** @typedef {{ schemas: Record<string, Schema>, responses: Record<string, Message> }} Components */
/** @typedef {{ paths: Record<string, Record<string, Operation>>, components: Components }} OpenApi */
/** @typedef {{ id: string, group: string, name: string, summary?: string, Details: () => unknown }} Entry */

const words = {
  ko: {
    title: 'API 레퍼런스',
    lead: '이 서버의 모든 엔드포인트입니다. 설명은 영어로 제공합니다.',
    document: 'OpenAPI 문서',
    filter: '엔드포인트·타입 검색',
    none: '검색 결과가 없습니다.',
  },
  en: {
    title: 'API reference',
    lead: 'All routes of this server.',
    document: 'OpenAPI document',
    filter: 'Filter routes and types',
    none: 'No route or type has these words.',
  },
};

/** @param {Operation} operation */
function Access({ security }) {
  if (security.length === 0) return 'Needs no key.';
  const roles = security.flatMap((scheme) => scheme.api_key ?? []).map((role) => html`<code>${role}</code>`);
  const start = security.some((scheme) => scheme.user_token) ? 'For the user, or' : 'For';
  return html`${start} an API key in <code>Authorization: Bearer</code> with one of the roles ${joined(roles, ', ')}.`;
}

/** @param {Message} message */
const Contents = ({ content = {} }) =>
  Object.entries(content).map(
    ([media, { schema = {}, example }]) => html`
      <p>${media.endsWith('json') ? Type(schema) : html`<code>${media}</code>`} ${Prose(schema.description)}</p>
      ${example !== undefined && html`<pre>${JSON.stringify(example, null, 2)}</pre>`}`,
  );

/** @type {(body: Message, components: Components) => unknown} */
function Body(body, { schemas }) {
  const schema = schemas[referencedName(body.content?.['application/json']?.schema ?? {})];
  return html`
    <h3>${body.required ? 'Body' : 'Optional body'}</h3>
    ${Prose(body.description)}${Contents(body)}${schema && Definition(schema)}`;
}

/** @type {(status: string, answer: Message, components: Components) => unknown} */
function Answer(status, answer, { responses }) {
  const problem = responses[referencedName(answer)];
  const lines = (problem ?? answer).description?.split(/ (?=`\w+`: )/) ?? [];
  return html`
    <div>
      <dt><b>${status}</b>${problem && html`<small><a href="#type-Problem">Problem</a></small>`}</dt>
      <dd>${lines.map((line) => html`<p>${Prose(line)}</p>`)}${Contents(answer)}</dd>
    </div>`;
}

/** @type {(operation: Operation, components: Components) => unknown} */
const Route = (operation, components) => html`
  <p>${Prose(operation.description)} ${Access(operation)}</p>
  ${operation.parameters.length > 0 && html`<h3>Parameters</h3>${Members(operation.parameters)}`}
  ${operation.requestBody && Body(operation.requestBody, components)}
  <h3>Answers</h3>
  <dl class="members">
    ${Object.entries(operation.responses).map(([status, answer]) => Answer(status, answer, components))}
  </dl>`;

/** @returns {Promise<Entry[]>} */
async function loadEntries() {
  const { paths, components } = /** @type {OpenApi} */ (/** @type {unknown} */ (await api('openapi.json')));
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({
      id: operation.operationId,
      group: operation.tags[0],
      name: `${method.toUpperCase()} ${path}`,
      summary: operation.summary,
      Details: () => Route(operation, components),
    })),
  );
  const types = Object.entries(components.schemas).map(([name, schema]) => ({
    id: `type-${name}`,
    group: 'types',
    name,
    summary: schema.description,
    Details: () => Definition(schema),
  }));
  return [...routes.sort((a, b) => a.group.localeCompare(b.group)), ...types];
}

/** @param {Entry} entry */
const Entry = ({ id, name, summary }) => html`
  <details id="${id}"><summary><b>${name}</b> <span>${Prose(summary)}</span></summary></details>`;

/** @type {(t: typeof words.en, entries: Entry[]) => unknown} */
const view = (t, entries) => html`
  <main id="main" class="page">
    <h1 tabindex="-1">${t.title}</h1>
    <p class="under">${t.lead} <a href="../v1/openapi.json">${t.document}</a></p>
    <div class="field">
      <label for="filter">${t.filter}</label>
      <input id="filter" type="search" autocomplete="off" autocapitalize="off" spellcheck="false">
      <p id="no-match" class="hint" role="status"></p>
    </div>
    ${[...new Set(entries.map(({ group }) => group))].map(
      (group) => html`
      <section lang="en"><h2>${group}</h2>${entries.filter((entry) => entry.group === group).map(Entry)}</section>`,
    )}
  </main>`;

/** @type {(event: Event, t: typeof words.en) => void} */
function applyFilter(_event, t) {
  const terms = String(find('#filter').value).toLowerCase().split(/\s+/);
  for (const section of document.querySelectorAll('section')) {
    for (const entry of section.querySelectorAll('details')) {
      const text = `${entry.id} ${entry.firstElementChild?.textContent}`.toLowerCase();
      entry.hidden = !terms.every((term) => text.includes(term));
    }
    section.hidden = !section.querySelector('details:not([hidden])');
  }
  find('#no-match').textContent = find('section:not([hidden])') ? '' : t.none;
}

/** @type {(app: HTMLElement, t: typeof words.en, entries: Entry[]) => void} */
function run(_app, _t, entries) {
  for (const { id, Details } of entries) {
    const entry = find(`#${id}`);
    // All entries together have thousands of rows, so each one is drawn when it opens.
    const fill = () => {
      if (entry.children.length > 1) return;
      entry.insertAdjacentHTML('beforeend', html`<div><a class="anchor" href="#${id}">#${id}</a>${Details()}</div>`);
    };
    entry.addEventListener('toggle', fill);
    // The back button then returns from a type to its route.
    entry.addEventListener('click', () => history.replaceState(null, '', `#${id}`));
    if (location.hash === `#${id}`) {
      fill();
      entry.open = true;
      entry.firstElementChild.focus();
      entry.scrollIntoView();
    }
  }
}

/** @type {Entry[] | undefined} */
let loaded;
const load = async () => (loaded ??= await loadEntries());

// Another document comes with another console, which loads the page again.
const refresh = () => undefined;

mount({ words, load, refresh, view, run, on: { input: applyFilter }, needsSession: false });
