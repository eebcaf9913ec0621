/** Decides which files of an archive are no longer needed, and deletes them. */
import type { Clock } from '../../base/clock.ts';
import { ifUnreadable } from '../archive-error.ts';
import type { ArchiveFolder, Marker } from '../archive-folder.ts';
import { Catalog } from '../catalog.ts';
import type { ArchiveFile } from '../names.ts';
import { BaseAges } from './base-ages.ts';
import { PacedTask } from './paced-task.ts';

export interface ArchiveRetentionOptions {
  readonly folder: ArchiveFolder;
  readonly clock: Clock;
  readonly keepMs: number;
  readonly signal: AbortSignal;
  readonly onError: (error: unknown) => void;
}

export interface RetentionRequest {
  readonly marker: Marker | undefined;
  /** The time of a recent cut. */
  readonly nodeMs: number;
  /** No marker could be written. The store may be full, so files are deleted without an announcement. */
  readonly isStalled: boolean;
}

const restMsMin = 60_000;

export class ArchiveRetention {
  /** The next marker announces this. Files are deleted only afterwards, so that readers do not report them as lost. */
  keptFrom = 0;
  removedFiles = 0;
  readonly task: PacedTask;
  readonly #options: ArchiveRetentionOptions;
  readonly #ages: BaseAges;
  readonly #corrupt = new Set<string>();
  /** A write has lacked space since the last run. */
  #isFull = false;
  /** The last run could delete nothing in a full store, so the next one has no hurry. */
  #isExhausted = false;

  constructor(options: ArchiveRetentionOptions) {
    this.#options = options;
    this.#ages = new BaseAges(options.clock);
    this.task = new PacedTask(options, Math.min(restMsMin, options.keepMs));
  }

  noteFull(): void {
    this.#isFull = true;
    if (!this.#isExhausted) this.task.hasten();
  }

  maybeStart(request: RetentionRequest): boolean {
    return this.task.maybeStart(() => this.#run(request));
  }

  async #run({ marker, nodeMs, isStalled }: RetentionRequest): Promise<void> {
    const { folder, keepMs, onError } = this.#options;
    const isFull = this.#isFull;
    this.#isFull = false;
    this.#isExhausted = isFull;
    await folder.store.removeLeftovers(folder.clusterId).catch(onError);
    const catalog = Catalog.of(await folder.list(), marker?.file);
    this.#ages.update(catalog.files, nodeMs);
    const usable = catalog.without(this.#corrupt);
    const forSpace = isFull ? this.#baseThatFreesSpace(usable, nodeMs) : undefined;
    const expiredBase = usable.files.findLast((file) => file === forSpace || this.#ages.hasReached(file, keepMs));
    if (expiredBase === undefined) return;
    const horizon = retentionHorizonOf(usable, expiredBase);
    const expired = catalog.files.filter((file) => file.order < horizon.order && file !== marker?.file);
    const announced = marker?.chain.keptFrom ?? 0;
    const needsCheck = expired.length > 0 && horizon.order > Math.max(announced, this.keptFrom);
    if (needsCheck && !(await this.#canStandAlone(horizon, usable))) return;
    this.keptFrom = Math.max(this.keptFrom, horizon.order);
    const removable = isStalled || isFull ? expired : expired.filter(({ order }) => order < announced);
    if (!isStalled && expired.some(({ order }) => order >= announced)) this.task.hasten();
    await this.#remove(removable);
    if (removable.length > 0) this.#isExhausted = false;
  }

  /**
   * A full archive gets no new points, so its last interval would never count, and it would stay full. Only then are the
   * two wall clocks believed, for one chain at a time.
   */
  #baseThatFreesSpace(catalog: Catalog, nodeMs: number): ArchiveFile | undefined {
    const { clock, keepMs } = this.#options;
    const cutoffMs = Math.min(nodeMs, clock.wallMs()) - keepMs;
    // Unlike its time, the order of a base is not set back by a slow clock.
    const expired = catalog.files.filter(({ kind, order }) => kind === 'base' && order <= cutoffMs);
    return expired.find((base) => retentionHorizonOf(catalog, base) !== catalog.files[0]);
  }

  /** Safety: if the oldest base that stays is corrupt, its points need the chain before it. */
  async #canStandAlone(base: ArchiveFile, catalog: Catalog): Promise<boolean> {
    const { folder, signal, onError } = this.#options;
    const error = await folder.check(base, signal).catch(ifUnreadable);
    if (error === undefined) return true;
    // Old bases may be in cold storage, which must not keep all files for good.
    const newest = catalog.files.findLast(({ kind }) => kind === 'base') ?? base;
    if (error.code === 'refused' && newest !== base) return this.#canStandAlone(newest, catalog);
    if (error.code === 'corrupt') {
      this.#corrupt.add(base.name);
      this.task.hasten();
    }
    onError(error);
    return false;
  }

  /**
   * Deletes each chain from its end, so that an interruption leaves points that can be restored. A chain that the store
   * protects does not keep the others.
   */
  async #remove(files: readonly ArchiveFile[]): Promise<void> {
    const { folder, signal } = this.#options;
    const errors: unknown[] = [];
    for (const chain of chainsOf(files)) {
      try {
        while (chain.length > 0 && !signal.aborted) {
          const batch = chain.splice(-folder.store.concurrency);
          await Promise.all(batch.map(({ name }) => folder.remove(name)));
          this.removedFiles += batch.length;
        }
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}

/**
 * The oldest file to keep, which is a base.
 *
 * Safety: `base` stays with everything after it, and so does the route to every point that stays.
 */
export function retentionHorizonOf(catalog: Catalog, base: ArchiveFile): ArchiveFile {
  let horizon = base;
  for (const file of catalog.files.toReversed()) {
    if (file.order < horizon.order) break;
    const root = catalog.rootOf(file);
    if (root !== undefined && root.order < horizon.order) horizon = root;
  }
  return horizon;
}

function chainsOf(files: readonly ArchiveFile[]): ArchiveFile[][] {
  const chains: ArchiveFile[][] = [];
  for (const file of files) {
    if (file.kind === 'base' || chains.length === 0) chains.push([]);
    chains.at(-1)?.push(file);
  }
  return chains;
}
