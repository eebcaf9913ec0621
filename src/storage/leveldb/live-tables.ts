/**
 * Verifies the tables of an open LevelDB, in place of its options `verify_checksums` and `paranoid_checks`, which
 * classic-level does not expose. Without them a flipped bit can hide a key or bring back an older version, and the
 * checksums in our own records reveal neither.
 *
 * Safety: a result is used only after the blocks it came from have been verified, and they are verified after the
 * read. Corruption stays in a file, so blocks that are intact then were intact during the read. The same holds for a
 * compaction, whose inputs are verified after it (`table-links.ts`). Until then reads verify the inputs as well.
 *
 * Not covered: a table that LevelDB adds to the manifest and deletes again before the event loop gets to link it.
 */
import type { Clock } from '../../base/clock.ts';
import { CompactionInputs } from './compaction-inputs.ts';
import { Manifest, type LiveTable } from './manifest.ts';
import { firstReaching, overlaps, scannedTables, SortedRuns } from './sorted-runs.ts';
import { finish, TableFile } from './table-file.ts';
import { TableIndexCache, type ScannedRange, type Verification } from './table-index.ts';
import type { TableLinks } from './table-links.ts';

/** Tables whose attributes each periodic check reads, at 4 us each. */
const tablesPerCheck = 16;
/** Verified in one turn of the event loop: about half a millisecond. */
const turnBytes = 1024 * 1024;
/** Each turn verifies at least this share of the queued inputs, so a busy node keeps up with its compactions. */
const backlogShare = 1 / 128;

/** How long the periodic check takes to visit every table. */
export function checkRoundMs(tables: number, checkMs: number): number {
  return Math.ceil(tables / tablesPerCheck) * checkMs;
}

export interface LiveTablesOptions {
  readonly databaseDirectory: string;
  readonly links: Pick<TableLinks, 'add' | 'release'>;
  /** The tables from before the database was opened, which it may already have compacted. */
  readonly recovered: readonly LiveTable[];
  readonly checkMs: number;
  readonly after: Clock['after'];
  /** Called once, with a StorageCorruption or with the error that prevents verification. */
  readonly onFailure: (error: unknown) => void;
  /** The maximum number of file descriptors to hold. */
  readonly heldMax: number;
}

export class LiveTables {
  readonly #options: LiveTablesOptions;
  readonly #manifest: Manifest;
  readonly #live = new Map<number, TableFile>();
  readonly #inputs = new CompactionInputs((file) => this.#release(file));
  readonly #indexes = new TableIndexCache();
  readonly #runs = new SortedRuns();
  #descriptorsLeft: number;
  /** The numbers of the tables that this round of the periodic check has yet to visit. */
  #unchecked: number[] = [];
  #nextTurn: NodeJS.Immediate | undefined;
  #cancelCheck: () => void = () => undefined;
  #failure: { readonly error: unknown } | undefined;
  #isReported = false;
  #closed = false;

  /** Call right after the database has opened. Throws a StorageCorruption. */
  constructor(options: LiveTablesOptions) {
    this.#options = options;
    this.#descriptorsLeft = options.heldMax;
    this.#manifest = new Manifest(options.databaseDirectory);
    try {
      this.#manifest.watch(() => this.#inBackground(() => this.#catchUp()));
      for (const table of options.recovered) this.#manifest.changed.push(table);
      this.#catchUp();
    } catch (error) {
      this.#closeFiles();
      throw error;
    }
    this.#planCheck();
  }

  get count(): number {
    return this.#live.size;
  }

  /** The compacted tables that LevelDB has kept because an iterator was using them. */
  get obsoleteCount(): number {
    return this.#inputs.pinnedCount;
  }

  /** Whether LevelDB still keeps a compacted table, even one that was compacted just now. */
  keepsObsolete(): boolean {
    this.#inBackground(() => this.#catchUp());
    return this.#inputs.isAnyKept();
  }

  /** The live tables by number. */
  current(): ReadonlyMap<number, LiveTable> {
    this.#inBackground(() => this.#catchUp());
    return this.#manifest.tables;
  }

  /** Call after a get. Throws a StorageCorruption if its result may be wrong, or if any table was found corrupt before. */
  verifyLookup(key: Buffer, version: 'newest' | 'any'): void {
    this.#guarded(() => {
      this.#catchUp();
      let mayBeStored = false;
      for (const run of this.#runs.all) {
        for (let at = firstReaching(run, key); at < run.length; at += 1) {
          const file = run[at] as TableFile;
          if (file.table.smallest.compare(key) > 0) break;
          if (file.verifyLookup(key, version)) mayBeStored = true;
        }
      }
      if (this.#inputs.unverifiedBytes === 0) return;
      // A get cannot wait for whole inputs, so it verifies the blocks that the compaction read around its key.
      const range = { from: key, to: key, reverse: true };
      const inputs = this.#inputs.unverified().filter((file) => overlaps(file, range));
      if (!mayBeStored && !inputs.some((file) => file.verifyLookup(key, version))) return;
      for (const file of inputs) finish(file.verifyScan(range));
    });
  }

  /** The same for a scan. A long range is verified over several turns of the event loop. */
  async verifyScan(range: ScannedRange): Promise<void> {
    const verification = this.#verifyScan(range);
    while (!this.#guarded(() => advance(verification, turnBytes))) await new Promise(setImmediate);
  }

  /** Call after the database has closed. Verifies the inputs of its last compactions, if its directory is in place. */
  close({ isInPlace } = { isInPlace: true }): void {
    if (this.#closed) return;
    try {
      if (this.#failure !== undefined || !isInPlace) return;
      this.#inBackground(() => {
        this.#catchUp();
        this.#inputs.collectDeleted();
        finish(this.#inputs.verify());
        for (const { table } of this.#inputs.all()) this.#options.links.release(table.number);
      });
    } finally {
      this.#closeFiles();
    }
  }

  *#verifyScan(range: ScannedRange): Verification {
    this.#catchUp();
    const runs = this.#runs.all;
    yield* this.#inputs.verify();
    // The scan's iterator may be older than a compaction.
    for (const file of this.#inputs.all()) if (overlaps(file, range)) yield* file.verifyScan(range);
    for (const run of runs) for (const file of scannedTables(run, range)) yield* file.verifyScan(range);
  }

  /** The first failure is final: a verification that was cut short must never count as passed. */
  #guarded<Result>(work: () => Result): Result {
    if (this.#failure !== undefined) throw this.#failure.error;
    if (this.#closed) throw new Error('the database is closed');
    try {
      return work();
    } catch (error) {
      this.#failure = { error };
      // The next turn calls `onFailure`, even if the reader ignores the error.
      this.#planTurn();
      throw error;
    }
  }

  #inBackground(work: () => void): void {
    if (this.#closed || this.#isReported) return;
    try {
      this.#guarded(work);
    } catch (error) {
      this.#isReported = true;
      this.#options.onFailure(error);
    }
  }

  #planTurn(): void {
    this.#nextTurn ??= setImmediate(() => {
      this.#nextTurn = undefined;
      this.#inBackground(() => {
        const bytes = Math.max(turnBytes, this.#inputs.unverifiedBytes * backlogShare);
        if (!advance(this.#inputs.verify(), bytes)) this.#planTurn();
      });
    });
  }

  #planCheck(): void {
    this.#cancelCheck = this.#options.after(this.#options.checkMs, () => this.#inBackground(() => this.#check()));
  }

  #check(): void {
    this.#catchUp();
    for (let left = Math.min(tablesPerCheck, this.#live.size); left > 0; left -= 1) {
      if (this.#unchecked.length === 0) this.#unchecked = [...this.#live.keys()];
      this.#live.get(this.#unchecked.pop() as number)?.checkAttributes();
    }
    this.#inputs.collectDeleted();
    if (this.#inputs.unverifiedBytes > 0) this.#planTurn();
    this.#planCheck();
  }

  /** Catches up with the manifest: links new tables and queues compacted ones. */
  #catchUp(): void {
    this.#manifest.read();
    const { tables, changed } = this.#manifest;
    if (changed.length === 0) return;
    const files = new Set(changed.splice(0).map((table) => this.#track(tables.get(table.number) ?? table)));
    const compacted = [...files].filter(({ table }) => !tables.has(table.number));
    for (const { table } of compacted) this.#live.delete(table.number);
    this.#inputs.add(compacted);
    this.#planTurn();
    this.#runs.update(files, ({ table }) => this.#live.has(table.number));
    for (const file of compacted) file.checkAttributes();
  }

  #track(table: LiveTable): TableFile {
    const known = this.#live.get(table.number);
    if (known !== undefined) {
      known.table = table;
      return known;
    }
    const file = new TableFile(table, {
      link: this.#options.links.add(table),
      mayHold: this.#descriptorsLeft > 0,
      indexes: this.#indexes,
      isLive: this.#isLive,
    });
    if (file.isHeld) this.#descriptorsLeft -= 1;
    this.#live.set(table.number, file);
    return file;
  }

  readonly #isLive = (number: number): boolean => {
    if (this.#manifest.tables.has(number)) this.#manifest.read();
    return this.#manifest.tables.has(number);
  };

  #release(file: TableFile): void {
    if (file.isHeld) this.#descriptorsLeft += 1;
    file.close();
    this.#options.links.release(file.table.number);
  }

  #closeFiles(): void {
    this.#closed = true;
    this.#cancelCheck();
    clearImmediate(this.#nextTurn);
    for (const file of [...this.#live.values(), ...this.#inputs.all()]) file.close();
    this.#manifest.close();
  }
}

/** Verifies about `bytes` more. Returns whether the verification is complete. */
function advance(verification: Verification, bytes: number): boolean {
  for (let left = bytes; left > 0;) {
    const step = verification.next();
    if (step.done === true) return true;
    left -= step.value;
  }
  return false;
}
