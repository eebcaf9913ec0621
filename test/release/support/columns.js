/**
 * The columns of the tables that a build's `flotilla` command prints into a pipe, as one fact for each table. A fact
 * holds the whole heading, so it is lost if a column is renamed, moved, removed or appended.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { patchableCopy } from './builds.js';

const printer = fileURLToPath(new URL('print-tables.js', import.meta.url));
const tableModule = join('terminal', 'table.js');

/**
 * `unprinted` has the calls of `table` in the build that no command of `print-tables.js` has reached.
 * @param {string} build
 * @returns {Promise<{ facts: string[], unprinted: string[] }>}
 */
export async function describeColumns(build) {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'flotilla-columns-')));
  try {
    const copy = patchableCopy(build, directory);
    const cli = join(copy, 'dist/cli');
    const log = join(directory, 'tables.jsonl');
    logTables(join(cli, tableModule), log);
    const environment = Object.entries(process.env).filter(([name]) => !name.startsWith('FLOTILLA_'));
    const options = { cwd: directory, env: Object.fromEntries(environment) };
    const { stdout } = await promisify(execFile)(process.execPath, [printer, copy, log], options);
    const stacks = existsSync(log) ? readFileSync(log, 'utf8') : '';
    const unprinted = tableCalls(cli).filter((place) => !stacks.includes(`/cli/${place}:`));
    return { facts: [...new Set(stdout.trimEnd().split('\n'))].sort(), unprinted };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The step of `record.js` that writes `columns.txt`. */
export async function recordColumns(build, out) {
  const { facts, unprinted } = await describeColumns(build);
  if (unprinted.length > 0) throw new Error(`Add commands to print-tables.js that reach ${unprinted.join(', ')}.`);
  writeFileSync(join(out, 'columns.txt'), `${facts.join('\n')}\n`);
}

/** Makes every call of `table` log its lines and its stack. */
function logTables(file, log) {
  const source = readFileSync(file, 'utf8');
  if (!source.includes('export function table(')) throw new Error(`${file} no longer declares the function "table".`);
  const wrapper = `
    import { appendFileSync } from 'node:fs';
    export function table(...given) {
      const lines = unloggedTable(...given);
      appendFileSync(${JSON.stringify(log)}, JSON.stringify({ lines, stack: new Error().stack }) + '\\n');
      return lines;
    }`;
  writeFileSync(file, source.replace('export function table(', 'function unloggedTable(') + wrapper);
}

/** Each as `file:line`. */
function tableCalls(cli) {
  const files = readdirSync(cli, { recursive: true, encoding: 'utf8' });
  return files
    .filter((file) => file.endsWith('.js') && file !== tableModule)
    .flatMap((file) =>
      readFileSync(join(cli, file), 'utf8')
        .split('\n')
        .flatMap((line, at) => (/\btable\(/.test(line) ? `${file.replaceAll('\\', '/')}:${at + 1}` : [])),
    );
}
