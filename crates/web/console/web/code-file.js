// What the server understands of a partner's file, before anything is imported.
/** @import { Schemas } from './api-types.js' */
import { api } from './api.js';
import { count, html, Icon } from './html.js';

const fileKo = {
  /** @param {Schemas['FileDoubt']} doubt */
  place: ({ line, cell, count: rows }) => `${count(line)}행 ‘${cell}’${rows > 1 ? ` 등 ${count(rows)}개 행` : ''}`,
  lead: (/** @type {number} */ n) => `확인할 것이 ${n}가지 있습니다.`,
  drop: '빼기',
  keep: '번호가 맞습니다',
  encoding: (/** @type {string} */ name) => `${name} 인코딩으로 읽었습니다.`,
  separator: '열을 나누는 문자를 골라 주세요. 금액에 쓰인 쉼표는 해당하지 않습니다.',
  /** @type {Record<string, string>} */
  separators: { tab: '탭', semicolon: '세미콜론(;)', comma: '쉼표(,)', pipe: '세로줄(|)' },
  /** @type {Record<string, string>} */
  reasons: {
    hidden_column: '번호가 숨긴 열에 있습니다.',
    hidden_rows: '숨겼거나 필터로 가린 행입니다. 이미 쓴 번호일 수 있습니다.',
    open_quote: '따옴표 때문에 다른 칸에 합쳐진 값입니다. 번호라면 파일에서 따옴표를 지워 주세요.',
    empty_cell: '번호 칸이 비어 있습니다.',
    not_a_code: '쿠폰 번호로 쓸 수 없는 값입니다. 번호는 영문, 숫자, -, _로 64자까지 가능합니다.',
    changed_by_excel: '엑셀이 바꾼 값으로 보입니다. 제휴사가 보낸 원본 파일을 올려 주세요.',
    duplicate: '앞에 나온 번호와 대소문자나 하이픈만 다릅니다.',
    shape: '다른 번호와 길이나 하이픈 위치가 다릅니다. 제목, 합계, 잘린 번호일 수 있습니다.',
    columns: '다른 행과 채워진 열이 다릅니다. 제목, 메모, 이미 쓴 번호일 수 있습니다.',
    outer_row: '다른 번호와 글자 종류가 다릅니다. 제목이나 합계일 수 있습니다.',
    placeholder: '제목이나 빈 값으로 보입니다.',
    rounded: '16번째 자리부터 모두 0입니다. 엑셀이 반올림했을 수 있으니 원본 파일을 확인해 주세요.',
    phone_numbers: '전화번호로 보입니다. 파일과 열을 확인해 주세요.',
    lost_zeros: '다른 번호보다 짧습니다. 엑셀이 앞자리 0을 지웠을 수 있으니 원본 파일을 확인해 주세요.',
  },
};

/** @type {typeof fileKo} */
const fileEn = {
  place: ({ line, cell, count: rows }) =>
    `Row ${count(line)} “${cell}”${rows > 1 ? ` and ${count(rows - 1)} more` : ''}`,
  lead: (n) => (n === 1 ? 'One question is open.' : `${n} questions are open.`),
  drop: 'Leave out',
  keep: 'Keep as codes',
  encoding: (name) => `The file was read in the encoding ${name}.`,
  separator: 'Choose what separates the columns. The comma in an amount does not.',
  separators: { tab: 'Tab', semicolon: 'Semicolon (;)', comma: 'Comma (,)', pipe: 'Vertical bar (|)' },
  reasons: {
    hidden_column: 'The codes are in a hidden column.',
    hidden_rows: 'The row is hidden or filtered out. Its code may be used.',
    open_quote: 'A quotation mark has joined this to another cell. If it is a code, remove the mark from the file.',
    empty_cell: 'The row has no code.',
    not_a_code: 'This cannot be a code. A code has up to 64 letters, digits, - and _.',
    changed_by_excel: 'Excel seems to have changed this value. Use the partner’s original file.',
    duplicate: 'An earlier code differs only in capitals or hyphens.',
    shape: 'Its length or its hyphens differ from other codes. It can be a title, a total or a cut-off code.',
    columns: 'The row fills other columns than the rest. It can be a title, a note or a used code.',
    outer_row: 'It has other kinds of characters than the codes. It can be a header or a total.',
    placeholder: 'This looks like a header or a missing value.',
    rounded: 'Only zeros follow the first 15 digits. Excel may have rounded them, so check the original file.',
    phone_numbers: 'These look like phone numbers. Check the file and the column.',
    lost_zeros: 'It is shorter than other codes. Excel may have removed leading zeros, so check the original file.',
  },
};

export const fileWords = () => (document.documentElement.lang === 'ko' ? fileKo : fileEn);

/**
 * The open doubts about a file, each with its answers. `Button` gets a label, and a parameter with its new value.
 * @param {Schemas['FileDoubt'][]} doubts @param {Record<string, string>} query
 * @param {(label: string, name: string, value: string) => unknown} Button
 */
export function Doubts(doubts, query, Button) {
  const t = fileWords();
  /** @param {'keep' | 'drop'} answer @param {string} name */
  const Answer = (answer, name) => Button(t[answer], answer, [query[answer], name].filter(Boolean).join(','));
  /** @param {Schemas['FileDoubt']} doubt */
  const Doubt = (doubt) => html`
    <div class="doubt" role="group" aria-label="${t.place(doubt)}">
      <p><b>${t.place(doubt)}</b>: ${t.reasons[doubt.reason]}</p>
      ${doubt.row && html`<p class="hint">${doubt.row}</p>`}
      <p class="row">${Answer('drop', doubt.name)}${doubt.can_keep && Answer('keep', doubt.name)}</p>
    </div>`;
  return doubts.map(Doubt);
}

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
