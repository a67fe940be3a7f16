// Reads and writes lists of values as text. Cells from a spreadsheet are separated by tabs.
/** @import { Times } from './editor-choice-times.js' */
import { cellText, parseTime, TIME_FIELDS } from './editor-choice-times.js';
import { questionWords } from './editor-question-words.js';

/** @typedef {{ name: string, max: string }} Entry */
/** @typedef {Entry & { times: Times }} Row */
/** @typedef {(typeof COLUMNS)[number]} Column */

const COLUMNS = /** @type {const} */ (['name', 'max', ...TIME_FIELDS]);
const QUANTITY = /^(\d[\d,]*)\s*(?:장|개|매|명|ea|pcs|coupons?)?$/i;
const HEADER = /^(?:(?:매장|지점|상품)\s*(?:명|이름)?|이름|(?:store|item)(?: name)?|name)(?:,\D*)?$/i;
const TOTAL = /^(?:(?:총?\s*합|총|소)?\s*계|총\s*합|총\s*수량|(?:sub|grand )?total|sum)$/i;

export class CellError extends Error {
  /** @param {'name' | 'quantity' | 'time' | 'header' | 'extra'} reason @param {number} line @param {number} index @param {string} cell */
  constructor(reason, line, index, cell) {
    super(reason);
    this.line = line;
    this.column = index + 1;
    this.cell = cell;
  }
}

/** A line is `name`, `name, 20`, or cells with tabs. @param {string} line */
const cellsOf = (line) =>
  line.split(line.includes('\t') ? '\t' : /,\s*(\d[\d,]*\s*[장개매명]?)\s*$/).map((cell) => cell.trim());
/** @param {string} cell */
const parseQuantity = (cell) => QUANTITY.exec(cell)?.[1].replaceAll(',', '');

/** Reads names and quantities. A quantity that is no number stays as it is. @param {string} text */
export const parseList = (text) =>
  text
    .split('\n')
    .map(cellsOf)
    .flatMap(([name, max = '']) => (name ? [{ name, max: parseQuantity(max) ?? max }] : []));
/** @param {Entry} entry */
export const hasQuantity = ({ max }) => /^\d+$/.test(max);

/** The column that has this title in any language. @param {string} title */
function columnOf(title) {
  const plain = (/** @type {string} */ text) => text.replace(/\s/g, '').toLowerCase();
  if (/^\D*(수량|개수|quantity|qty)/i.test(title)) return 'max';
  return TIME_FIELDS.find((field) =>
    Object.values(questionWords).some(({ columns }) => plain(columns[field]) === plain(title)),
  );
}

/** @param {string[]} cells */
const isHeader = ([name, ...others]) =>
  !others.some((cell) => /^\d/.test(cell)) && (HEADER.test(name) || others.some(columnOf));

/** An unknown title is an error, because its times could be those of claims or of use. @param {string[]} titles @param {number} line */
function declaredColumns([, second = '', ...others], line) {
  /** @type {(Column | undefined)[]} */
  const columns = ['name', columnOf(second) ?? 'max'];
  for (const title of others) {
    const column = columnOf(title);
    if (title && (!column || columns.includes(column))) throw new CellError('header', line, columns.length, title);
    columns.push(column);
  }
  return columns;
}

/** @param {string[]} cells @param {(Column | undefined)[]} columns @param {number} line */
function parseRow(cells, columns, line) {
  /** @type {Row} */
  const row = { name: cells[0], max: '', times: {} };
  // A spreadsheet quotes a cell that has a line break.
  if (/^("[^"]*)?$/.test(row.name)) throw new CellError('name', line, 0, row.name);
  for (let i = 1; i < Math.max(cells.length, columns.length); i++) {
    const [column, cell] = [columns[i], cells[i] ?? ''];
    if (column === 'max') {
      row.max = parseQuantity(cell) ?? '';
      if (cell && !row.max) throw new CellError('quantity', line, i, cell);
    } else if (column && column !== 'name') {
      row.times[column] = cellText(parseTime(cell));
      if (cell && !row.times[column]) throw new CellError('time', line, i, cell);
    } else if (cell) throw new CellError('extra', line, i, cell);
  }
  return row;
}

/**
 * Reads a pasted table, or throws a `CellError`. A header declares the columns. Without one, they have the form's order.
 * Rows have only the times that the table has columns for. `skipped` names the header and the totals.
 * @param {string} text @param {boolean} hasQuantities
 */
export function parseTable(text, hasQuantities) {
  const lines = text
    .split('\n')
    .map((line, i) => ({ cells: cellsOf(line), line: i + 1 }))
    .filter(({ cells }) => cells.some(Boolean));
  const header = lines.length && isHeader(lines[0].cells) ? lines[0] : undefined;
  const usual = lines.some(({ cells }) => cells.slice(2).some(Boolean)) ? COLUMNS : COLUMNS.slice(0, 2);
  const declared = header ? declaredColumns(header.cells, header.line) : usual;
  const columns = declared.map((column) => (column === 'max' && !hasQuantities ? undefined : column));
  const skipped = lines.filter((one) => one === header || TOTAL.test(one.cells[0]));
  return {
    rows: lines.filter((one) => !skipped.includes(one)).map(({ cells, line }) => parseRow(cells, columns, line)),
    skipped: skipped.map(({ cells }) => cells.find(Boolean)),
  };
}

/** @param {Entry[]} rows */
export const listText = (rows) =>
  rows.map(({ name, max }) => (name.includes(',') ? `${name}\t${max}` : max ? `${name}, ${max}` : name)).join('\n');

/** @param {Row[]} rows @param {Record<Column, string>} titles */
export const tableText = (rows, titles) =>
  [titles, ...rows.map((row) => ({ ...row, ...row.times }))]
    .map((row) => COLUMNS.map((column) => row[column]).join('\t'))
    .join('\n');
