/** Checks that a restart would find the files that an open LevelDB appends to. `live-tables.ts` checks its tables. */
import fs from 'node:fs';
import path from 'node:path';
import { PinnedFile, unlessMissing } from '../directory/pinned-file.ts';

export class LevelFiles {
  readonly directory: PinnedFile;
  /** LevelDB starts a manifest only when it opens. */
  readonly #manifest: PinnedFile;
  /** The newest log file that a check has seen. */
  #log: PinnedFile;

  /** Call right after the database has opened, before the first write. */
  constructor(directory: string) {
    this.directory = new PinnedFile(directory);
    const manifest = fs.readFileSync(path.join(directory, 'CURRENT'), 'latin1').trim();
    this.#manifest = new PinnedFile(path.join(directory, manifest));
    this.#log = new PinnedFile(path.join(directory, newestLog(fs.readdirSync(directory)) ?? 'a log file'));
  }

  /** Rejects only with a FileLost. */
  async check(): Promise<void> {
    await this.directory.check();
    await this.#manifest.check();
    const current = path.join(this.directory.path, 'CURRENT');
    await unlessMissing(current, fs.promises.access(current));
    try {
      await this.#log.check();
    } catch (error) {
      // A listing that is not atomic may miss both a log file that is being deleted and its successor.
      if (!(await this.#maybeFollowLog()) && !(await this.#maybeFollowLog())) throw error;
    }
  }

  /** LevelDB deletes a log file only after it has created one with a higher number. False if there is none. */
  async #maybeFollowLog(): Promise<boolean> {
    const directory = this.directory.path;
    const names = await unlessMissing(directory, fs.promises.readdir(directory));
    if (names === undefined) return true;
    const known = path.basename(this.#log.path);
    const newest = newestLog([known, ...names]) ?? known;
    if (newest === known) return false;
    const file = path.join(directory, newest);
    // If this one is gone too, the next check looks for its successor.
    const stats = await fs.promises.stat(file, { bigint: true }).catch(() => undefined);
    if (stats !== undefined) this.#log = new PinnedFile(file, stats);
    return true;
  }
}

function newestLog(names: readonly string[]): string | undefined {
  const logs = names.filter((name) => /^\d+\.log$/.test(name));
  return logs.toSorted((one, other) => Number.parseInt(one) - Number.parseInt(other)).at(-1);
}
