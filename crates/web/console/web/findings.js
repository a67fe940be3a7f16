// Words a finding of the server in the language of the page.
/** @import { Schemas } from './api-types.js' */
/** @import { Unit } from './plan-words.js' */
import { timeWords } from './dates.js';
import { koreanWords } from './finding-words.js';
import { html, Icon } from './html.js';

/** @typedef {Schemas['Finding']} Finding */

/** `cause` is the server's message, where the words lack it. @param {Finding} finding @param {Unit} [unit] */
export function wordsOf({ kind, message, fix, value, accepted }, unit) {
  if (document.documentElement.lang !== 'ko') {
    const what = value.at ? message.replace(value.at, timeWords(value.at)) : message;
    return { what, fix: accepted ? 'This was accepted.' : fix, cause: undefined };
  }
  const { forDevelopers, ...words } = koreanWords(kind, value, unit);
  if (accepted) return { what: words.what, fix: '확인하고 허용한 항목입니다.', cause: undefined };
  return { ...words, cause: forDevelopers ? `${message} ${fix}` : undefined };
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
  const Original = html`<br><small class="soft" lang="en">${finding.message} ${!finding.accepted && finding.fix}</small>`;
  return html`
    <li class="${finding.severity === 'critical' && 'bad'}">
      ${Icon('alert')}<code>${finding.kind}</code>
      <span>${finding.subject && html`<b>${finding.subject}</b>: `}${what} ${isKorean ? Original : fix}</span>
    </li>`;
}
