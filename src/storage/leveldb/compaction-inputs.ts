/**
 * Tables that compactions have consumed. Their outputs are correct only if these were intact, so each is verified in
 * full after the compaction. An open iterator can keep reading an input; LevelDB then deletes it later, and it is
 * verified once more.
 */
import fs from 'node:fs';
import type { TableFile } from './table-file.ts';
import type { Verification } from './table-index.ts';

export class CompactionInputs {
  /** Oldest first. Tables that were added together share a verification. */
  readonly #unverified = new Map<TableFile, Verification>();
  /** Verified, but not yet deleted by LevelDB. */
  readonly #pinned = new Set<TableFile>();
  readonly #release: (file: TableFile) => void;
  #unverifiedBytes = 0;

  /** `release` is called for each table that was found intact after LevelDB deleted it. */
  constructor(release: (file: TableFile) => void) {
    this.#release = release;
  }

  get unverifiedBytes(): number {
    return this.#unverifiedBytes;
  }

  get pinnedCount(): number {
    return this.#pinned.size;
  }

  /** Unlike `pinnedCount`, this includes the tables whose verification has not ended. */
  isAnyKept(): boolean {
    return this.all().some(({ table }) => fs.existsSync(table.file));
  }

  unverified(): readonly TableFile[] {
    return [...this.#unverified.keys()];
  }

  all(): readonly TableFile[] {
    return [...this.#unverified.keys(), ...this.#pinned];
  }

  /** They count as unverified until all of them have passed: corruption in one can drop a record of another. */
  add(files: readonly TableFile[]): void {
    const verification = this.#verifyTogether(files);
    for (const file of files) {
      this.#pinned.delete(file);
      this.#unverified.set(file, verification);
      this.#unverifiedBytes += file.table.bytes;
    }
  }

  /** Queues the pinned tables that LevelDB has deleted since the last call. */
  collectDeleted(): void {
    this.add([...this.#pinned].filter(({ table }) => !fs.existsSync(table.file)));
  }

  /** Verifies the tables that are queued now. Concurrent callers share the work, and any of them may stop early. */
  *verify(): Verification {
    for (const shared of new Set(this.#unverified.values())) {
      for (let step = shared.next(); step.done !== true; step = shared.next()) yield step.value;
    }
  }

  *#verifyTogether(files: readonly TableFile[]): Verification {
    const deleted = new Set<TableFile>();
    for (const file of files) {
      if (!fs.existsSync(file.table.file)) deleted.add(file);
      yield* file.verifyAll();
    }
    for (const file of files) {
      this.#unverified.delete(file);
      this.#unverifiedBytes -= file.table.bytes;
      if (deleted.has(file)) this.#release(file);
      else this.#pinned.add(file);
    }
  }
}
