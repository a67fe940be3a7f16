// What the server understands of a partner's file, before anything is imported.
import { api } from './api.js';
import { html, Icon } from './html.js';

// Doubts that a person can overrule.
export const DOUBTS = ['word', 'empty_cell', 'rounded', 'phone_numbers', 'cut_off'];

const words = {
  ko: (code, ids) =>
    `번호 ${code}: 다른 이벤트(${ids})에서 이미 고객에게 나갔습니다. 같은 파일이 아닌지 확인해 주세요.`,
  en: (code, ids) => `Another event (${ids}) has already given out ${code}. Check that this is not the same file.`,
};

// Events give out their codes in order, so the first one tells whether a file was used before.
export async function previewCodes(query, body) {
  const preview = await api(`code-files?${query}`, { method: 'POST', body });
  const usedIn = await api(`coupons/${encodeURIComponent(preview.first[0].code)}`).then(
    ({ campaign }) => [campaign],
    (problem) => problem.more.campaigns ?? [],
  );
  return { ...preview, usedIn };
}

export function UsedElsewhere({ first, usedIn }, id) {
  const others = usedIn.filter((other) => other !== id).join(', ');
  const text = words[document.documentElement.lang](first[0].code, others);
  return others && html`<p class="hint problem">${Icon('alert')}${text}</p>`;
}
