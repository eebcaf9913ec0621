/**
 * Hard links that keep a compaction's input tables until they are verified.
 *
 * LevelDB verifies no checksum when it compacts. It copies corruption into new tables with valid checksums and deletes
 * the evidence. So every table gets a second name, `links/NNNNNN.link`, which LevelDB does not know.
 *
 * Safety: the link of a deleted table is removed only after the table has been verified. A link that outlives a crash
 * is verified before the database opens again, and a corrupt one stays, so every later open fails as well.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { canSyncDirectories } from '../../base/platform.ts';
import { StorageCorruption } from '../corruption.ts';
import { liveTables, tableName, type LiveTable } from './manifest.ts';
import { checkTableFile } from './table-check.ts';
import { giveToOwner } from '../directory/ownership.ts';

/** How file systems refuse hard links. */
const unsupportedCodes: readonly unknown[] = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EXDEV', 'EMLINK', 'EISDIR', 'EINVAL'];
const descriptorRetryMs = 100;

export interface TableLinksOptions {
  /** Called if the links cannot be synced. */
  readonly onFailure: (error: unknown) => void;
  /** Called once if the file system refuses a link. */
  readonly onLinksUnsupported?: (error: unknown) => void;
}

export class TableLinks {
  readonly #databaseDirectory: string;
  readonly #directory: string;
  readonly #linked = new Set<number>();
  readonly #onFailure: (error: unknown) => void;
  #onUnsupported: ((error: unknown) => void) | undefined;
  #background: Promise<void> = Promise.resolve();
  #isSyncQueued = false;
  #isClosing = false;

  constructor(databaseDirectory: string, { onFailure, onLinksUnsupported }: TableLinksOptions) {
    this.#databaseDirectory = databaseDirectory;
    this.#directory = path.join(databaseDirectory, 'links');
    this.#onFailure = onFailure;
    this.#onUnsupported = onLinksUnsupported;
  }

  /**
   * Verifies the compaction inputs that the last run left, then links the live tables and returns them. Must finish
   * before LevelDB opens, because it may compact at once. Rejects with a StorageCorruption.
   */
  async recover(): Promise<readonly LiveTable[]> {
    // A new database, or a broken one that must stay untouched.
    if (!fs.existsSync(path.join(this.#databaseDirectory, 'CURRENT'))) return [];
    const tables = liveTables(this.#databaseDirectory);
    const live = new Set(tables.map(({ number }) => number));
    const names = fs.existsSync(this.#directory) ? fs.readdirSync(this.#directory) : [];
    for (const name of names.filter((one) => /^\d+\.link$/.test(one))) {
      const [number, file] = [Number.parseInt(name), path.join(this.#directory, name)];
      if (!live.has(number)) {
        await checkTableFile({ number, file }).catch((error: unknown) => {
          if (!(error instanceof StorageCorruption)) throw error;
          throw new StorageCorruption(`${error.message}; it was compacted into other tables and is kept as ${file}`);
        });
      }
      // A live table is linked again: in a copied directory the old link is a separate file.
      fs.rmSync(file);
    }
    for (const table of tables) this.add(table);
    await this.#background;
    return tables;
  }

  /** Returns the link's path, or undefined if the table is already gone or the file system has no hard links. */
  add({ number, file }: LiveTable): string | undefined {
    const link = this.#pathOf(number);
    if (this.#linked.has(number)) return link;
    if (!fs.existsSync(this.#directory)) {
      fs.mkdirSync(this.#directory, { mode: 0o700 });
      giveToOwner(this.#directory);
    }
    try {
      fs.linkSync(file, link);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOENT') return undefined;
      if (!unsupportedCodes.includes(code)) throw error;
      this.#onUnsupported?.(error);
      this.#onUnsupported = undefined;
      return undefined;
    }
    this.#linked.add(number);
    this.#queueSync();
    return link;
  }

  /** Removes the link of a verified table. Freeing its blocks can take 17 ms, too long for the event loop. */
  release(number: number): void {
    if (this.#linked.delete(number)) this.#inBackground(() => fs.promises.unlink(this.#pathOf(number)));
  }

  /**
   * Call when LevelDB is closed. Removes the links of the tables that are still live, so that a copy of a stopped
   * node's directory does not hold each table twice.
   */
  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#linked.size > 0) {
      this.#inBackground(() => {
        for (const { number, file } of liveTables(this.#databaseDirectory)) {
          if (this.#linked.delete(number) && fs.existsSync(file)) fs.unlinkSync(this.#pathOf(number));
        }
      });
    }
    this.#inBackground(() => fs.promises.rmdir(this.#directory));
    await this.#background;
  }

  #queueSync(): void {
    if (this.#isSyncQueued || !canSyncDirectories) return;
    this.#isSyncQueued = true;
    this.#inBackground(async () => {
      this.#isSyncQueued = false;
      const handle = await this.#openDirectory().catch(this.#onFailure);
      await handle?.sync().catch(this.#onFailure);
      await handle?.close();
    });
  }

  /** Waits for a free file descriptor, until `close`. Returns undefined if the folder is gone, and the links with it. */
  async #openDirectory(): Promise<fs.promises.FileHandle | undefined> {
    for (;;) {
      try {
        return await fs.promises.open(this.#directory);
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === 'ENOENT') return undefined;
        if ((code !== 'EMFILE' && code !== 'ENFILE') || this.#isClosing) throw error;
      }
      // Unlike the node's clock, this timer keeps the process alive while `recover` or `close` waits for it.
      await sleep(descriptorRetryMs);
    }
  }

  /** Errors are ignored, because the next open handles a link that stays. */
  #inBackground(work: () => Promise<void> | void): void {
    this.#background = this.#background.then(work).catch(() => undefined);
  }

  #pathOf(number: number): string {
    return path.join(this.#directory, tableName(number).replace('.ldb', '.link'));
  }
}
