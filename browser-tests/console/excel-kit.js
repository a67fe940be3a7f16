// Reads a download as a spreadsheet program does.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

// Commas, quotes and UTF-8, with cells as they are shown, and a file for each sheet.
const ALL_SHEETS = 'csv:Text - txt - csv (StarCalc):44,34,76,1,,0,false,true,true,false,false,-1';

function readCells(path) {
  const lines = readFileSync(path, 'utf8').trim().split('\n');
  return lines.map((line) => line.replaceAll('"', '').split(','));
}

// Follows the link with this name, and returns the cells of each sheet by its name, in the workbook's order.
export async function readInLibreOffice(page, name) {
  const folder = mkdtempSync(join(tmpdir(), 'dibs-sheet-'));
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name }).click()]);
  await file.saveAs(join(folder, 'book.xlsx'));

  const profile = `-env:UserInstallation=file://${folder}/profile`;
  const command = [profile, '--headless', '--convert-to', ALL_SHEETS, 'book.xlsx'];
  const { stdout } = await promisify(execFile)('soffice', command, { cwd: folder });
  const written = [...stdout.matchAll(/^Writing sheet (.*) -> (.*)$/gm)];
  const sheets = Object.fromEntries(written.map(([, sheet, path]) => [sheet, readCells(path)]));
  rmSync(folder, { recursive: true });
  return sheets;
}
