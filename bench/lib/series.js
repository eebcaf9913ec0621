/**
 * A series is one run of `publish`: the attempts at each benchmark, as files `NAME.ATTEMPT.json` in a directory. Those
 * files are its only state, so it can be resumed after any interruption.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { faultsOf } from './host-faults.js';

const read = (file) => JSON.parse(readFileSync(file, 'utf8'));
const write = (file, value) => writeFileSync(file, `${JSON.stringify(value, undefined, 1)}\n`);

export class Series {
  /** The first measurement of the host in the first accepted attempt. Its second measurement has confirmed it. */
  first;
  #results;
  #directory;
  #id;
  #accepted = new Map();

  /** `conditions` describe the machine, the build and the method. A series resumes only under equal ones. */
  constructor(results, conditions, { resume }) {
    this.#results = results;
    this.#directory = join(results, 'attempts');
    const file = join(this.#directory, 'series.json');
    if (!resume) {
      rmSync(this.#directory, { recursive: true, force: true });
      mkdirSync(this.#directory, { recursive: true });
      write(file, { id: randomUUID(), conditions });
    }
    if (!existsSync(file)) throw new Error(`${this.#directory} holds no run to resume: start one without --resume`);
    const saved = read(file);
    const changed = Object.keys(conditions).find(
      (name) => !isDeepStrictEqual(conditions[name], saved.conditions[name]),
    );
    if (changed !== undefined) throw new Error(`the ${changed} has changed since the run began: omit --resume`);
    this.#id = saved.id;
  }

  /**
   * Runs each benchmark that has no accepted attempt, at most `attempts` times. `attempt(name, file)` writes the file
   * unless the benchmark fails. Only the host check decides, never a figure. Resolves to the names that are missing.
   */
  async complete(names, attempts, attempt) {
    // Earlier attempts come first, so that a resumed series keeps its first measurement.
    for (const { name, file } of this.#attempts()) if (!this.#accepted.has(name)) this.#judge(name, file);
    for (const name of names) {
      for (let left = attempts; left > 0 && !this.#accepted.has(name); left -= 1) {
        const file = join(this.#directory, `${name}.${(this.#attempts().at(-1)?.number ?? 0) + 1}.json`);
        await attempt(name, file);
        const faults = this.#judge(name, file);
        if (faults.length > 0) console.log(`\nThis attempt at ${name} is not published: ${faults.join('; ')}.`);
      }
    }
    return names.filter((name) => !this.#accepted.has(name));
  }

  /** Replaces the saved results with the accepted attempts, and returns those by name. */
  publish() {
    for (const [name, result] of this.#accepted)
      write(join(this.#results, `${name}.json`), { run: this.#id, ...result });
    return this.#accepted;
  }

  /** In the order in which they were made. */
  #attempts() {
    return readdirSync(this.#directory)
      .map((file) => /^([a-z]+)\.(\d+)\.json$/.exec(file))
      .filter((match) => match !== null)
      .map(([file, name, number]) => ({ name, number: Number(number), file: join(this.#directory, file) }))
      .toSorted((one, other) => one.number - other.number);
  }

  /** Accepts the attempt, or returns its faults. */
  #judge(name, file) {
    if (!existsSync(file)) return ['it ended without results'];
    const result = read(file);
    const faults = faultsOf(result.host, this.first);
    if (faults.length > 0) return faults;
    this.first ??= result.host.before;
    this.#accepted.set(name, result);
    return [];
  }
}
