/**
 * Which tables a start may use before it has checked them. To go through gigabytes of them takes seconds, and minutes when the disk has to be read,
 * and a node that was only replaced by a newer version, or killed, is to be back at once.
 *
 * Three things damage a table at rest. A crash of the system or a power cut takes what the disk had not stored, though it said so. Somebody
 * writes to the file. And it rots. The first two can be told, and the third is rare enough to be looked for right behind the start, as it is for
 * whatever rots while the node runs.
 *
 * **Safety**: a table is trusted when both hold.
 * - The system has not been started anew since all tables were checked, by the last run of the node. So what was written since is what the kernel has.
 * - Its modification time precedes the node's last activity by more than one round of the periodic check in
 *   `live-tables.ts`, which would have noticed an earlier write. (The change time is of no use: linking sets it.)
 *
 * Trusting a corrupt table only delays its detection. Reads and compactions are verified in any case.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { readChecked, writeChecked } from '../directory/checked-file.ts';
import { syncDirectory } from '../directory/data-directory.ts';
import { lookRoundMs } from './live-tables.ts';
import type { LiveTable } from './manifest.ts';
import { Pauses } from '../pauses.ts';
import { checkLater } from './table-check.ts';

const bootIdFile = '/proc/sys/kernel/random/boot_id';
/** So much later than planned may `live-tables.ts` look, in a process that is held up. */
const lateMsMax = 10_000;
/** Between two pieces of a table, up to a megabyte each, that are checked behind the start. */
const pauseMs = 10;

/** What a run of the node leaves for the next one. */
interface Remembered {
  /** The kernel's name for the time since the system was started. */
  readonly bootId: string;
  /** Which file the node writes to with each batch of its log: in a copy of the directory it is another one, and its time says nothing. */
  readonly highWaterInode: number;
  /** `storage.tableCheckMs` of that run. */
  readonly tableCheckMs: number;
}

export interface TableTrustOptions {
  /** The node's. */
  readonly directory: string;
  /** Written to with each batch of the log. */
  readonly highWaterFile: string;
  readonly tableCheckMs: number;
  readonly after: Clock['after'];
  /** Told of a StorageDamage. */
  readonly onFailure: (error: unknown) => void;
}

/** One start's. */
export class TableTrust {
  /** Of so many tables of a database those are trusted whose files were changed before this, in ms since 1970; -Infinity: none. */
  readonly before: (tables: number) => number;
  readonly #options: TableTrustOptions;
  readonly #pauses: Pauses;
  #checked: Promise<void> = Promise.resolve();

  /** What the last run left counts once: should a damaged table end this one, nothing is trusted by the next. */
  constructor(options: TableTrustOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
    const remembered = takeRemembered(options.directory);
    const { ino, mtimeMs } = fs.statSync(options.highWaterFile);
    const counts = remembered?.bootId === currentBootId() && remembered?.highWaterInode === ino;
    this.before = (tables) => (counts ? mtimeMs - lookRoundMs(tables, remembered.tableCheckMs) - lateMsMax : -Infinity);
  }

  /** Checks those that were trusted, in the background. All others are whole. */
  check(trusted: readonly LiveTable[]): void {
    this.#checked = this.#check(trusted).catch(this.#options.onFailure);
  }

  /** Resolves once nothing is read any more. */
  stop(): Promise<void> {
    this.#pauses.stop();
    return this.#checked;
  }

  async #check(trusted: readonly LiveTable[]): Promise<void> {
    const all = await checkLater(trusted, () => this.#pauses.pause(pauseMs));
    const bootId = currentBootId();
    if (!all || bootId === undefined) return;
    const { directory, highWaterFile, tableCheckMs } = this.#options;
    const remembered: Remembered = { bootId, highWaterInode: fs.statSync(highWaterFile).ino, tableCheckMs };
    writeChecked(fileIn(directory), remembered);
  }
}

/** Undefined when there is nothing, or it can't be believed. */
function takeRemembered(directory: string): Remembered | undefined {
  const file = fileIn(directory);
  if (!fs.existsSync(file)) return undefined;
  const remembered = readChecked(file) as Remembered | undefined;
  fs.rmSync(file);
  syncDirectory(directory);
  return remembered;
}

/** Undefined where the system does not say. */
function currentBootId(): string | undefined {
  try {
    return fs.readFileSync(bootIdFile, 'latin1').trim();
  } catch {
    return undefined;
  }
}

function fileIn(directory: string): string {
  return path.join(directory, 'boot.json');
}
