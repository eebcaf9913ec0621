/**
 * Decides which tables a start may use before it has verified them. Verifying gigabytes takes seconds, or minutes with
 * a cold cache, and a node that was only upgraded or killed should return at once.
 *
 * A table at rest can be corrupted by a system crash that loses writes the disk had acknowledged, by a write to the
 * file, or by bit rot. The first two can be ruled out cheaply. Bit rot is rare enough to check for in the background.
 *
 * Safety: a table is trusted only if both of these hold.
 * - The previous run verified all tables, and the system has not rebooted since, so the kernel has lost no write.
 * - Its modification time precedes the node's last activity by more than one round of the periodic check in
 *   `live-tables.ts`, which would have noticed an earlier write. (The change time is of no use: linking sets it.)
 *
 * Trusting a corrupt table only delays its detection. Reads and compactions are verified in any case.
 */
import fs from 'node:fs';
import path from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { readChecked, writeChecked } from '../directory/checked-file.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { currentBootId } from '../directory/boot-id.ts';
import { PinnedFile } from '../directory/pinned-file.ts';
import { checkRoundMs } from './live-tables.ts';
import type { LiveTable } from './manifest.ts';
import { Pauses } from '../pauses.ts';
import { checkLater } from './table-check.ts';

/** Allowance for a stalled process that runs the periodic check late. */
const lateMsMax = 10_000;
/** The pause between two chunks of the background verification, which have up to 1 MiB each. */
const pauseMs = 10;

/** The content of `boot.json`, which a run leaves for the next one. */
interface BootRecord {
  /** The kernel's id for the current boot. */
  readonly bootId: string;
  /** Detects a copied directory, in which the high-water file's modification time is meaningless. */
  readonly highWaterInode: number;
  /** That run's `storage.tableCheckMs`. */
  readonly tableCheckMs: number;
}

export interface TableTrustOptions {
  /** The node's data directory. */
  readonly directory: string;
  /** Written with each log batch, so its modification time shows the node's last activity. */
  readonly highWaterFile: string;
  readonly tableCheckMs: number;
  readonly after: Clock['after'];
  /** Called if the background verification fails, typically with a StorageCorruption. */
  readonly onFailure: (error: unknown) => void;
}

export class TableTrust {
  /** For a database of `tables` tables: those modified before this time, in ms since 1970, are trusted. */
  readonly before: (tables: number) => number;
  readonly #options: TableTrustOptions;
  readonly #pauses: Pauses;
  #checked: Promise<void> = Promise.resolve();

  /** Consumes `boot.json`. If a corrupt table ends this run, the next one therefore trusts nothing. */
  constructor(options: TableTrustOptions) {
    this.#options = options;
    this.#pauses = new Pauses(options.after);
    const record = takeBootRecord(options.directory);
    const { ino, mtimeMs } = fs.statSync(options.highWaterFile);
    const isValid = record?.bootId === currentBootId() && record?.highWaterInode === ino;
    this.before = (tables) => (isValid ? mtimeMs - checkRoundMs(tables, record.tableCheckMs) - lateMsMax : -Infinity);
  }

  /** Verifies the trusted tables in the background. The caller has verified all others. */
  check(trusted: readonly LiveTable[]): void {
    this.#checked = this.#check(trusted).catch(this.#options.onFailure);
  }

  /** Resolves once the background verification has stopped. */
  stop(): Promise<void> {
    this.#pauses.stop();
    return this.#checked;
  }

  async #check(trusted: readonly LiveTable[]): Promise<void> {
    const { directory, highWaterFile, tableCheckMs } = this.#options;
    const pinned = new PinnedFile(directory);
    const all = await checkLater(trusted, () => this.#pauses.pause(pauseMs));
    const bootId = currentBootId();
    if (!all || bootId === undefined) return;
    pinned.checkSync();
    const record: BootRecord = { bootId, highWaterInode: fs.statSync(highWaterFile).ino, tableCheckMs };
    writeChecked(fileIn(directory), record);
  }
}

/** Reads and durably deletes the record. Undefined if it is missing or corrupt. */
function takeBootRecord(directory: string): BootRecord | undefined {
  const file = fileIn(directory);
  if (!fs.existsSync(file)) return undefined;
  const record = readChecked(file) as BootRecord | undefined;
  fs.rmSync(file);
  syncDirectory(directory);
  return record;
}

function fileIn(directory: string): string {
  return path.join(directory, 'boot.json');
}
