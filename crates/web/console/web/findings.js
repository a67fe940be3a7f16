// Words a finding of the server in the language of the page.
/** @import { Schemas } from './api-types.js' */
/** @import { Unit } from './plan-words.js' */
import { timeWords } from './dates.js';
import { ADVICE } from './finding-advice.js';
import { koreanWords } from './finding-words.js';
import { html, Icon } from './html.js';

/** @typedef {Schemas['Finding']} Finding */

/** The server marks commands as in Markdown. @param {string} text */
const withQuotes = (text) => text.replace(/`([^`]*)`/g, '“$1”');

/** @param {Finding} finding */
function englishWords({ kind, message, value }) {
  const what = withQuotes(value.at ? message.replace(value.at, timeWords(value.at)) : message);
  const [advice] = ADVICE[kind] ?? [];
  return { what, fix: advice ?? 'Pass this on to your developers.', forDevelopers: advice === undefined };
}

/** `cause` has what the server tells developers, if only they can help. @param {Finding} finding @param {Unit} [unit] */
export function wordsOf(finding, unit) {
  const { kind, message, fix, value, accepted } = finding;
  const isKorean = document.documentElement.lang === 'ko';
  const { forDevelopers, ...words } = isKorean ? koreanWords(kind, value, unit) : englishWords(finding);
  if (accepted) {
    return { what: words.what, fix: isKorean ? '확인하고 허용한 항목입니다.' : 'This was accepted.', cause: undefined };
  }
  return { ...words, cause: forDevelopers ? withQuotes(isKorean ? `${message} ${fix}` : fix) : undefined };
}

/** @param {Finding} finding @param {Unit} [unit] */
export function findingText(finding, unit) {
  const { what, fix } = wordsOf(finding, unit);
  return `${what} ${fix}`.trim();
}

/** A finding as a line of a list for developers. @param {Finding} finding */
export function FindingLine(finding) {
  const { what, fix } = wordsOf(finding);
  const isKorean = document.documentElement.lang === 'ko';
  const advice = finding.accepted ? '' : withQuotes(finding.fix);
  const Original = html`<br><small class="soft" lang="en">${withQuotes(finding.message)} ${advice}</small>`;
  return html`
    <li class="${finding.severity === 'critical' && 'bad'}">
      ${Icon('alert')}<code>${finding.kind}</code>
      <span>${finding.subject && html`<b>${finding.subject}</b>: `}${what} ${isKorean ? Original : advice || fix}</span>
    </li>`;
}
