/** A node's part in splits: it runs those of the partitions that it leads, and serves the calls to a child's leader. */
import { ByteRate } from '../../base/byte-rate.ts';
import type { Logger } from '../../base/logger.ts';
import type { Fields } from '../../base/shapes.ts';
import type { Config } from '../../config/config.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { isPartitionId } from '../../network/rpc/shapes.ts';
import type { LiveMap } from '../map/live-map.ts';
import { metadataPartition } from '../map/records.ts';
import { isSplitPhase, type SplitPhase, type SplitRecord } from '../map/split-records.ts';
import type { LeaderCall, LeaderCalls, Unanswered } from '../routing/leader-calls.ts';
import { ChildCalls } from './child-calls.ts';
import { Leaderships, type LeadershipPorts } from './leadership.ts';
import { Parent, type ParentPorts } from './parent.ts';
import { hasChild, hasSplitWork, runSplits } from './splitter.ts';

export interface SplitHostPorts extends LeadershipPorts, Pick<ParentPorts, 'members' | 'clock'> {
  readonly map: LiveMap;
  readonly calls: LeaderCalls;
  readonly config: Pick<Config, 'placement' | 'snapshots' | 'transport'>;
  readonly logger: Logger;
}

/** A split as its parent's leader sees it. */
export type SplitStatus = { readonly phase: SplitPhase; readonly progress: number; readonly blockedBy: string | null };

const entryBytesMax = 256 * 1024;

/** What a peer message adds to an entry. */
const frameOverheadBytes = 1024;

export class SplitHost {
  readonly #ports: SplitHostPorts;
  readonly #leaderships: Leaderships;
  readonly #parentPorts: ParentPorts;
  readonly #status: LeaderCall<{ readonly child: PartitionId }, SplitStatus>;
  readonly #running = new Map<PartitionId, Parent>();

  constructor(ports: SplitHostPorts) {
    const { map, calls, members, clock, config } = ports;
    const { frameBytesMax } = config.transport;
    const { stepTimeoutMs, moveBytesPerSecondMax: bytesPerSecondMax } = config.placement;
    const entryBytes = Math.min(entryBytesMax, frameBytesMax / 4);
    this.#ports = ports;
    this.#leaderships = new Leaderships(ports);
    this.#parentPorts = {
      children: new ChildCalls(calls, this.#leaderships),
      members,
      clock,
      rate: new ByteRate(clock, { bytesPerSecondMax, burstBytes: bytesPerSecondMax / 10 }),
      limits: {
        stepTimeoutMs,
        entryBytes,
        pageBytes: Math.min(entryBytes, config.snapshots.chunkBytes),
        entryBytesMax: frameBytesMax - frameOverheadBytes,
      },
    };
    this.#status = {
      kind: 'split.status',
      decodePayload: ({ child }) => (isPartitionId(child) ? { child } : undefined),
      decodeResponse: decodeStatus,
      handle: (partition, { child }) => this.#statusHere(partition, child),
    };
    map.onChange(() => {
      for (const { parent, phase } of map.splits) if (phase !== 'done') this.review(parent);
    });
  }

  register(server: RpcRegistry): void {
    this.#parentPorts.children.register(server);
    this.#ports.calls.register(server, this.#status);
  }

  stop(): void {
    this.#leaderships.stop();
  }

  status({ parent, child }: SplitRecord, deadlineAt: number): Promise<SplitStatus | Unanswered> {
    return this.#ports.calls.ask(this.#status, { partition: parent, payload: { child }, deadlineAt });
  }

  /** Call it when the local replica's leader or range may have changed. */
  review(partition: PartitionId): void {
    const { map, replicas, onFailure } = this.#ports;
    const replica = replicas.replica(partition);
    if (replica === undefined || partition === metadataPartition || map.splits.length === 0) return;
    try {
      const range = replica.range();
      const isOpenChild = range.isOpen && map.partition(partition)?.parent !== undefined;
      map.learnSplits(isOpenChild ? [{ partition }, ...range.children] : range.children);
      if (replica.leads && !this.#running.has(partition) && hasSplitWork(map, partition, range))
        void this.#run(partition);
    } catch (error) {
      onFailure(error);
    }
  }

  async #run(partition: PartitionId): Promise<void> {
    const { map, clock, logger } = this.#ports;
    await this.#leaderships.run(partition, async (leadership) => {
      const parent = new Parent(leadership, this.#parentPorts);
      this.#running.set(partition, parent);
      // The replica may be in the middle of its turn.
      await parent.wait(0);
      logger.info({ partition }, 'splitting the partition');
      await runSplits(parent, map);
      logger.info({ partition }, 'split finished');
    });
    // This node may have lost the leadership and won it again.
    if (this.#running.delete(partition)) clock.after(0, () => this.review(partition));
  }

  /** No quorum is needed, because a phase that a deposed leader reports has been reached too. */
  #statusHere(partition: PartitionId, child: PartitionId): Promise<SplitStatus | undefined> {
    this.review(partition);
    return this.#leaderships.run(partition, ({ replica }) => {
      const range = replica.range();
      const hasRows = range.moved !== undefined && range.children.at(-1)?.partition === child;
      const phase = !hasChild(range, child) ? 'copy' : hasRows ? 'prune' : 'done';
      const { progress = 0, blockedBy = null } = this.#running.get(partition)?.status ?? {};
      return Promise.resolve({ phase, progress, blockedBy });
    });
  }
}

function decodeStatus({ phase, progress, blockedBy }: Fields): SplitStatus | undefined {
  if (!isSplitPhase(phase) || typeof progress !== 'number') return undefined;
  return { phase, progress, blockedBy: typeof blockedBy === 'string' ? blockedBy : null };
}
