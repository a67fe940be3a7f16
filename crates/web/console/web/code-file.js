// What the server understands of a partner's file, before anything is imported.
/** @import { Schemas } from './api-types.js' */
import { api } from './api.js';
import { count, html, Icon } from './html.js';

// Doubts that a person can overrule.
export const DOUBTS = [
  'word',
  'empty_cell',
  'rounded',
  'lost_zeros',
  'phone_numbers',
  'cut_off',
  'hidden_rows',
  'hidden_column',
];

/** @type {Record<string, { inUse: (used: Schemas['CodesInUse']) => string, allow: string }>} */
const words = {
  ko: {
    inUse: ({ campaign, won, unused, first }) =>
      `${count(first.line)}행 번호 ${first.code}: 다른 이벤트(${campaign})에서 ` +
      (won
        ? `이미 고객에게 나갔습니다(모두 ${count(won)}개). 같은 파일이 아닌지 확인해 주세요.`
        : `아직 나갈 수 있습니다(모두 ${count(unused)}개). 그 이벤트를 먼저 종료하거나 다른 파일을 올려 주세요.`),
    allow: '같은 번호를 두 고객에게 주어도 됩니다',
  },
  en: {
    inUse: ({ campaign, won, unused, first }) =>
      `Line ${count(first.line)}: another event (${campaign}) ` +
      (won
        ? `has already given out ${first.code} (${count(won)} in all). Check that this is not the same file.`
        : `can still give out ${first.code} (${count(unused)} in all). End that event first, or use another file.`),
    allow: 'Two customers may get the same code',
  },
};

export const reuseWords = () => words[document.documentElement.lang];

/** `query` is that of the import.
 * @param {string | URLSearchParams} query @param {Blob | string} body */
export function previewCodes(query, body) {
  const options = new URLSearchParams(query);
  options.delete('allow_reuse');
  return api(`code-files?${String(options)}`, { method: 'POST', body });
}

/** @param {Schemas['CodeFile']} preview @param {string} id */
export const usedElsewhere = ({ in_use: all = [] }, id) => all.find(({ campaign }) => campaign !== id);

/** @param {Schemas['CodeFile']} preview @param {string} id */
export function UsedElsewhere(preview, id) {
  const used = usedElsewhere(preview, id);
  return used && html`<p class="hint problem">${Icon('alert')}${reuseWords().inUse(used)}</p>`;
}
