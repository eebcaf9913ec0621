/** Flag parsing and reporting for all benchmarks. */
import { writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { parseArgs } from 'node:util';
import { version } from '../../dist/base/version.js';
import { faultsOf, hostText } from './host-faults.js';
import { page } from './page.js';
import { resultFile } from './published.js';

export { median } from './median.js';

/**
 * Parses `--name value` for each name in `defaults`. The default determines the type: number, string, or a switch if it
 * is `false`. `--out FILE` is always accepted. Throws on an invalid number.
 */
export function parseFlags(args, defaults) {
  const options = Object.fromEntries(
    Object.entries(defaults).map(([name, value]) => [
      name,
      value === false ? { type: 'boolean', default: false } : { type: 'string', default: String(value) },
    ]),
  );
  const { values } = parseArgs({ args, options: { ...options, out: { type: 'string' } } });
  const flags = { ...values };
  for (const [name, value] of Object.entries(defaults)) {
    if (typeof value !== 'number') continue;
    flags[name] = Number(values[name]);
    if (!Number.isFinite(flags[name])) throw new Error(`--${name} must be a number, not "${values[name]}"`);
  }
  return flags;
}

/** Parses a flag that lists some of the `known` names. */
export function namesIn(flags, flag, known) {
  const names = flags[flag].split(',');
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`--${flag} has no "${unknown}". Choose from: ${known.join(', ')}`);
  return names;
}

/** The printed tables, kept for the HTML report. */
const printed = [];

/** Prints rows as they are added. A column is [title, minimum width]. Numbers are aligned right and text left. */
export class Table {
  #columns;
  #caption;

  constructor(columns, caption) {
    this.#columns = columns.map(([title, width = 0]) => ({ title, width: Math.max(width, title.length) }));
    this.#numeric = this.#columns.map(() => true);
    this.#caption = caption;
  }

  #numeric;
  #rows;

  row(cells) {
    if (this.#rows === undefined) {
      this.#numeric = cells.map((cell) => typeof cell === 'number' || /^[-\d]/.test(cell));
      const columns = this.#columns.map(({ title }) => title);
      this.#rows = [];
      printed.push({ caption: this.#caption, columns, numeric: this.#numeric, rows: this.#rows });
      if (this.#caption !== undefined) console.log(`\n${this.#caption}`);
      this.#print(columns);
    }
    this.#rows.push(cells.map(String));
    this.#print(this.#rows.at(-1));
  }

  #print(texts) {
    const aligned = texts.map((text, i) =>
      this.#numeric[i] ? text.padStart(this.#columns[i].width) : text.padEnd(this.#columns[i].width),
    );
    console.log(aligned.join('  ').trimEnd());
  }
}

/** Prints each figure with its target. `kept` is true while all targets are met. */
export class Bars {
  kept = true;
  results = [];
  #rows = [];

  check(what, value, most, unit = '') {
    const kept = value <= most;
    this.#note(
      { what, value, most, kept },
      `${figure(value)}${unit} (${kept ? 'ok, limit' : 'MISSED, limit'} ${most}${unit})`,
    );
  }

  /** Like `check`, for a lower bound. */
  least(what, value, least, unit = '') {
    const kept = value >= least;
    this.#note(
      { what, value, least, kept },
      `${figure(value)}${unit} (${kept ? 'ok, minimum' : 'MISSED, minimum'} ${least}${unit})`,
    );
  }

  #note(result, text) {
    if (this.results.length === 0) {
      printed.push({ caption: 'Targets', columns: ['', 'measured'], numeric: [false, false], rows: this.#rows });
    }
    this.kept &&= result.kept;
    this.results.push(result);
    this.#rows.push([result.what, text]);
    console.log(`  ${result.what.padEnd(52)} ${text}`);
  }
}

function figure(value) {
  return Number.isInteger(value) ? String(value) : value.toFixed(Math.abs(value) < 10 ? 2 : 0);
}

export function machine() {
  return { cores: cpus().length, model: cpus()[0]?.model, memoryGiB: totalmem() / 2 ** 30, node: process.version };
}

let pending;

/**
 * Has `report` written to the `--out` file, if one was given, once the host check has ended. An HTML page next to it
 * gets `title`, `sections` (see page.js) and all printed tables.
 */
export function writeReport({ out, ...flags }, report, { title = `Bench: ${benchName()}`, sections = [] } = {}) {
  if (out !== undefined) pending = { out, flags, report, title, sections };
}

/** Writes the report with the date, command, version, machine and flags, and with the measurements of the `host`. */
export function saveReport(host) {
  if (pending === undefined) return;
  const { out, flags, report, title, sections } = pending;
  const file = resultFile(out, host);
  if (file !== out) console.log(`${out} is unchanged. The figures are in ${file}.`);
  const about = { date: new Date().toISOString(), command: commandLine(), version: version(), machine: machine() };
  writeFileSync(file, `${JSON.stringify({ ...about, host, flags, ...report }, undefined, 1)}\n`);
  const faults = faultsOf(host).map((fault) => ` Host check failed: ${fault}.`);
  const note = `Host at the start: ${hostText(host.before)}. At the end: ${hostText(host.after)}.${faults.join('')}`;
  const whole = { title, ...about, sections: [{ note }, ...sections, { tables: printed }] };
  writeFileSync(`${file.replace(/\.json$/, '')}.html`, page(whole));
}

function benchName() {
  const [name] = process.argv.slice(2);
  return name === undefined || name.startsWith('-') ? 'compare' : name;
}

/** The command that started this run, without `--out`. */
function commandLine() {
  const args = process.argv.slice(2).filter((arg, i, all) => !/^--out(=|$)/.test(arg) && all[i - 1] !== '--out');
  const quoted = args.map((arg) => (/^[\w,.:=/-]+$/.test(arg) ? arg : `'${arg}'`));
  return ['npm run bench', ...(quoted.length === 0 ? [] : ['--', ...quoted])].join(' ');
}

export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

export function randomText(bytes) {
  let text = '';
  while (text.length < bytes) text += Math.random().toString(36).slice(2);
  return text.slice(0, bytes);
}
