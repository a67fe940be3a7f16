// Texts of the form that adds a partner's codes.
import { count } from './html.js';

const ko = {
  title: '제휴사 쿠폰 번호',
  lead: (imported, stock) => `총수량 ${stock}장에 번호 ${imported}개가 등록되어 있습니다.`,
  file: '번호 파일 (엑셀, CSV)',
  list: '또는 한 줄에 하나씩 붙여 넣기',
  read: '번호 확인',
  question: (n) => `쿠폰 번호 ${n}개를 등록하시겠습니까?`,
  import: '번호 등록',
  readColumn: '읽은 열',
  first: '첫 번호',
  last: '마지막 번호',
  column: (number, name) => `${number}열 ${name}`,
  place: (line, cell) => `${count(line)}행${cell ? ` ‘${cell}’` : ''}: `,
  leftOut: (n) => `제외한 행 ${n}개`,
  leftOutWhy: { header: '제목', dropped: '직접 뺌', empty: '번호 없음', repeated: '중복' },
  effect: '이미 등록된 번호는 건너뜁니다. 번호를 등록해도 총수량은 늘지 않습니다.',
  done: ({ imported }, read) =>
    `번호 ${count(imported)}개를 등록했습니다.${read > imported ? ` ${count(read - imported)}개는 이미 등록한 번호입니다.` : ''}`,
  unclear: {
    no_codes: '쿠폰 번호가 없습니다. 파일을 고르거나 번호를 붙여 넣어 주세요.',
    unreadable: '파일을 읽을 수 없습니다. 암호 없이 xlsx나 CSV로 다시 저장해 주세요.',
    too_large: '파일이 너무 큽니다. 번호만 새 파일에 복사해 주세요.',
    sheet: '번호가 있는 시트를 골라 주세요.',
    column: '번호가 있는 열을 골라 주세요.',
    open_quote: '따옴표가 닫히지 않았습니다. 파일을 고쳐 주세요.',
  },
};

const en = {
  title: 'Partner codes',
  lead: (imported, stock) => `Codes: ${imported}, for a stock of ${stock}.`,
  file: 'File with codes (Excel, CSV)',
  list: 'Or paste one on each line',
  read: 'Check codes',
  question: (n) => (n === '1' ? 'Import this code?' : `Import ${n} codes?`),
  import: 'Import codes',
  readColumn: 'Read from',
  first: 'First code',
  last: 'Last code',
  column: (number, name) => `Column ${number} ${name}`,
  place: (line, cell) => `Line ${count(line)}${cell ? ` “${cell}”` : ''}: `,
  leftOut: (n) => `Rows left out: ${n}`,
  leftOutWhy: { header: 'header', dropped: 'left out by you', empty: 'no code', repeated: 'repeated' },
  effect: 'Codes that the event has already are skipped. New codes do not raise the stock.',
  done: ({ imported }, read) =>
    `Codes imported: ${count(imported)}.${read > imported ? ` Known already: ${count(read - imported)}.` : ''}`,
  unclear: {
    no_codes: 'There are no codes. Choose a file, or paste them.',
    unreadable: 'The file cannot be read. Save it as xlsx or CSV, without a password.',
    too_large: 'The file is too large. Copy only the codes into a new file.',
    sheet: 'Choose the sheet with the codes.',
    column: 'Choose the column with the codes.',
    open_quote: 'A quotation mark is not closed. Correct the file.',
  },
};

export const words = { ko, en };
