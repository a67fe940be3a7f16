// Sends a definition to the server, which rejects its new hazards until the request accepts them.
/** @import { Answer, Schemas } from './api-types.js' */
import { ask } from './actions.js';
import { api, Problem } from './api.js';
import { findingText } from './findings.js';
import { html, Icon } from './html.js';

/** @typedef {{ body: object, key?: string, unchangedSince?: object }} Options */
/** The hazards that a write must accept, their findings, and the server's explanation.
 * @typedef {{ names: string[], findings: Schemas['Finding'][], detail: string }} Hazards */

/** @type {Record<string, Record<string, string>>} */
const words = {
  ko: {
    title: '위험한 설정이 있습니다',
    lead: '위험한 설정은 돌아가서 고쳐 주세요. 의도한 설정이라면 항목마다 체크하고 진행할 수 있습니다.',
    details: '개발팀용 내용',
    yes: '감수하고 진행',
    no: '돌아가기',
  },
  en: {
    title: 'These settings are risky',
    lead: 'Go back and correct the risky settings. If you intend them, tick each one to continue.',
    details: 'Details for developers',
    yes: 'Accept and continue',
    no: 'Go back',
  },
};

/** The setting or question that removes a hazard. @type {Record<string, string>} */
const REMEDIES = {
  no_rows: 'data',
  key_shared: 'data',
  rows_exist: 'data',
  rows_unknown: 'data',
  stock_in_first_round: 'share',
  periods_shifted: 'rounds',
  never_erased: 'closes_at',
};

/** A box for each hazard. The dialog's form cannot be sent until all are ticked. @param {Hazards | undefined} hazards */
export function HazardChecks(hazards) {
  if (!hazards) return undefined;

  const { lead, details } = words[document.documentElement.lang];
  return html`
    <p class="hint problem">${Icon('alert')}${lead}</p>
    ${hazards.findings.map((finding) => html`<label class="check"><input type="checkbox" required>${findingText(finding)}</label>`)}
    <details><summary>${details}</summary><p class="soft" lang="en">${hazards.detail}</p></details>`;
}

/**
 * The rejection for hazards that the user has not accepted. It names the first one that the editor can correct.
 * @param {Hazards} hazards
 */
export function declined({ findings }) {
  /** @param {Schemas['Finding']} finding */
  const fieldOf = ({ kind, value }) => REMEDIES[kind] ?? value.field;
  const first = findings.find(fieldOf) ?? findings[0];
  return new Problem(422, { type: 'hazardous', field: fieldOf(first), detail: findingText(first) });
}

/** Asks about hazards that have appeared since the dry run. Throws unless the user accepts all. @param {Hazards} hazards */
async function askToAccept(hazards) {
  const { title, yes, no } = words[document.documentElement.lang];
  if (!(await ask({ title, body: HazardChecks(hazards), yes, no }))) throw declined(hazards);
}

/**
 * @template {string} Path
 * @param {Path} path @param {Options} options @param {string[]} accept @param {(hazards: Hazards) => unknown} [approve]
 * @returns {Promise<Answer<Path, 'POST'>>}
 */
function send(path, options, accept, approve) {
  const body = accept.length ? { ...options.body, accept } : options.body;
  return api(path, { ...options, method: 'POST', body }).catch(async (problem) => {
    if (problem.name !== 'hazardous') throw problem;
    await approve?.({ names: problem.more.hazards, findings: problem.more.findings, detail: problem.message });
    accept.push(...problem.more.hazards);
    return send(path, options, accept, approve);
  });
}

/** Returns the sender of one write. It remembers what the user accepts, because a retry with the same key needs the same body.
 * @param {Hazards} [accepted] in the confirmation of the write */
export function acceptingSender(accepted) {
  const accept = [...(accepted?.names ?? [])];
  /** @template {string} Path @param {Path} path @param {Options} options */
  return (path, options) => send(path, options, accept, askToAccept);
}

/**
 * A dry run changes nothing, so it accepts without a question. `hazards` are those that the real write must accept.
 * @template {string} Path @param {Path} path @param {object} body
 * @param {object} [unchangedSince] the campaign as it was read, without which a list cannot lose a limit or a holiday
 */
export async function dryRun(path, body, unchangedSince) {
  /** @type {Hazards[]} */
  const found = [];
  const answer = await send(/** @type {const} */ (`${path}?dry_run=true`), { body, unchangedSince }, [], (one) =>
    found.push(one),
  );
  return { ...answer, hazards: found.at(0) };
}
