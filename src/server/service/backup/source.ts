/** A node's side of a cut: it holds views of the partitions that it leads, until they are released or expire. */
import { backupLimits } from '../../../api/limits.ts';
import type { Config } from '../../../config/config.ts';
import { sleep, type Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { PauseBudget } from '../snapshots/pause-budget.ts';
import type { ViewRegistry } from '../snapshots/view-registry.ts';
import { HeldPartition, type CutReaders, type CutReplica } from './held-partition.ts';
import {
  changesRpc,
  confirmRpc,
  failed,
  holdRpc,
  pageRpc,
  readersHoldRpc,
  releaseRpc,
  renewRpc,
  type ChangeCount,
  type BackupChangesRequest,
  type BackupChangesResponse,
  type CommittedShare,
  type ConfirmCutRequest,
  type ConfirmResponse,
  type CutReader,
  type HoldRequest,
  type HoldResponse,
  type BackupPage,
  type BackupPageLimits,
  type BackupPageRequest,
  type PartitionCut,
  type SourceFailure,
} from './messages.ts';
import { sliceBytes, type ChangeBudget } from './partition-changes.ts';

export interface CutSourcePorts {
  readonly replica: (partition: PartitionId) => CutReplica | undefined;
  readonly views: Pick<ViewRegistry, 'add'>;
  readonly clock: Clock;
  readonly config: Pick<Config, 'limits' | 'transport'>;
  /** Called if a record is corrupt. */
  readonly onCorruption: (error: unknown) => void;
}

/** How long a round may take beyond the pause. A partition without writes can still be confirmed then. */
export const roundMarginMs = 1000;
/** A confirmed cut is closed if its coordinator has not renewed it for this long. */
export const cutExpiryMs = 15_000;

interface OpenCut {
  readonly partitions: ReadonlyMap<PartitionId, HeldPartition>;
  readonly confirmByMs: number;
  readonly cancelPause: () => void;
  cancelExpiry: () => void;
  /** Set in a cut for readers, which ends with its confirmation: when its pause began, and its limit. */
  readonly readersPause: { readonly beganAt: number; readonly msMax: number } | undefined;
}

export class CutSource {
  readonly #ports: CutSourcePorts;
  readonly #pageLimits: BackupPageLimits;
  readonly #cuts = new Map<string, OpenCut>();
  readonly #readersBudget: PauseBudget;
  #stopped = false;

  constructor(ports: CutSourcePorts) {
    this.#ports = ports;
    // The coordinator keeps to the same budget. The slack is for two that alternate after a change of leader.
    this.#readersBudget = new PauseBudget(ports.clock, { slack: 2 });
    // A page must fit in a frame: half of it is for keys and values, and a quarter for everything else.
    const { frameBytesMax } = ports.config.transport;
    const overheadBytes = ports.config.limits.contentTypeBytesMax + 32;
    this.#pageLimits = {
      limit: Math.min(1000, Math.floor(frameBytesMax / 4 / overheadBytes)),
      bytesMax: Math.min(512 * 1024, frameBytesMax / 2),
    };
  }

  get openCuts(): number {
    return this.#cuts
      .values()
      .filter(({ readersPause }) => readersPause === undefined)
      .toArray().length;
  }

  register(server: RpcRegistry): void {
    server.register(holdRpc, (request) => this.#hold(request));
    server.register(readersHoldRpc, (request) => this.#hold(request, request.readers));
    server.register(confirmRpc, (request) => this.#confirm(request));
    server.register(changesRpc, (request) => this.#reading(request.cut, this.#findChanges(request)));
    server.register(pageRpc, (request) => this.#reading(request.cut, this.#page(request)));
    server.register(renewRpc, ({ cut }) => this.#renew(cut));
    server.register(releaseRpc, ({ cut }) => this.#release(cut));
  }

  stop(): void {
    this.#stopped = true;
    for (const id of this.#cuts.keys()) this.#release(id);
  }

  async #hold(
    { cut: id, partitions: wanted, pauseMs: askedMs }: HoldRequest,
    readers?: readonly CutReader[],
  ): Promise<HoldResponse> {
    const { clock, replica } = this.#ports;
    if (this.#stopped || this.#cuts.has(id)) return failed('gone');
    if (readers === undefined && this.openCuts >= backupLimits.concurrentMax) return failed('busy');
    if (readers !== undefined && this.#readersBudget.waitMs() > 0) return failed('contended');
    const replicas = [...new Set(wanted)].map(replica);
    if (!replicas.every((one) => one !== undefined)) return failed('not_leader');
    const partitions = new Map(
      replicas.map((one) => [one.partition, new HeldPartition(one, readers && this.#viewsFor(readers))]),
    );
    const pauseMs = Math.min(askedMs, backupLimits.pauseMsMax);
    const roundsMs = 2 * (pauseMs + roundMarginMs);
    this.#cuts.set(id, {
      partitions,
      confirmByMs: clock.monotonicMs() + roundsMs,
      cancelPause: clock.after(pauseMs, () => partitions.forEach((partition) => partition.resumeWrites())),
      cancelExpiry: clock.after(roundsMs, () => this.#release(id)),
      readersPause: readers && { beganAt: clock.monotonicMs(), msMax: pauseMs },
    });
    const held: CommittedShare[][] = [];
    for (const partition of partitions.values()) {
      const result = await partition.held;
      if ('reason' in result) return this.#fail(id, result);
      held.push(result);
    }
    return { type: 'held', shares: held.flat() };
  }

  #viewsFor(readers: readonly CutReader[]): CutReaders {
    return {
      openViews: (held, amendments) => {
        const position = held.position();
        for (const { id, owner, from, to } of readers) {
          const bounds = { from, to: to ?? undefined };
          this.#ports.views.add({ id, owner, bounds, position, ...held.openRangeView(bounds, amendments) });
        }
      },
    };
  }

  async #confirm({ cut: id, shares }: ConfirmCutRequest): Promise<ConfirmResponse> {
    const cut = this.#cuts.get(id);
    if (cut === undefined) return failed('gone');
    const results = await Promise.all([...cut.partitions.values()].map((one) => one.confirm(shares, cut.confirmByMs)));
    const failure = results.find((result) => 'reason' in result);
    if (failure !== undefined) return this.#fail(id, failure);
    if (!this.#cuts.has(id)) return failed('gone');
    if (cut.readersPause === undefined) this.#renew(id);
    else this.#release(id);
    return { type: 'confirmed', partitions: results as PartitionCut[] };
  }

  async #findChanges({ cut: id, since }: BackupChangesRequest): Promise<BackupChangesResponse> {
    let decodedBytes = 0;
    const budget: ChangeBudget = {
      keyBytes: backupLimits.changedKeyBytesMax,
      pause: async (logBytes) => {
        decodedBytes += logBytes;
        if (decodedBytes < sliceBytes / 2) return;
        decodedBytes = 0;
        await sleep(this.#ports.clock, 0);
      },
    };
    const counts: ChangeCount[] = [];
    for (const { partition, ...mark } of since) {
      const keys = (await this.#cuts.get(id)?.partitions.get(partition)?.findChanges(mark, budget)) ?? failed('gone');
      if (typeof keys !== 'number') return keys.type === 'unknown' ? { ...keys, partition } : keys;
      counts.push({ partition, keys });
    }
    return { type: 'changes', counts };
  }

  async #page({ cut: id, partition, from, changes }: BackupPageRequest): Promise<BackupPage | SourceFailure> {
    const held = this.#cuts.get(id)?.partitions.get(partition);
    if (held === undefined) return failed('gone');
    return changes ? held.changesPage(from, this.#pageLimits) : held.page(from, this.#pageLimits);
  }

  async #reading<Response>(id: string, response: Promise<Response>): Promise<Response | SourceFailure> {
    try {
      return await response;
    } catch (error) {
      // Any other error means that storage has failed or is closing, which the node knows already.
      if (error instanceof Error && error.name === 'StorageCorruption') this.#ports.onCorruption(error);
      return this.#fail(id, failed('gone'));
    }
  }

  #renew(id: string): null {
    const cut = this.#cuts.get(id);
    if (cut === undefined) return null;
    cut.cancelExpiry();
    cut.cancelExpiry = this.#ports.clock.after(cutExpiryMs, () => this.#release(id));
    return null;
  }

  #fail(id: string, failure: SourceFailure): SourceFailure {
    this.#release(id);
    return failure;
  }

  #release(id: string): null {
    const cut = this.#cuts.get(id);
    if (cut === undefined) return null;
    this.#cuts.delete(id);
    cut.cancelPause();
    cut.cancelExpiry();
    for (const partition of cut.partitions.values()) partition.close();
    const pause = cut.readersPause;
    if (pause) this.#readersBudget.charge(Math.min(pause.msMax, this.#ports.clock.monotonicMs() - pause.beganAt));
    return null;
  }
}
