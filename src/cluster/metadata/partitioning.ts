/**
 * Starts the splits that bring the cluster to the number of partitions that it should have: the count that an operator
 * has set, and with `auto` what its nodes and the size of its data call for. Partitions are never merged.
 */
import { featureLevels } from '../../base/feature-levels.ts';
import { partitionsMax } from '../../base/replication.ts';
import type { Config } from '../../config/config.ts';
import type {
  ChangeOptions,
  ClusterChangeOutcome,
  PartitioningChange,
  PartitioningStatus,
} from '../admin/change-types.ts';
import { parseBootstrapList } from '../bootstrap/bootstrap-list.ts';
import type { LevelRaiser } from '../features/level-raiser.ts';
import type { NodeLevels } from '../features/node-levels.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { PartitioningRecord } from '../map/split-records.ts';
import { notWritten, withSplits } from './outcomes.ts';
import type { Cluster } from './placements.ts';
import { countForNodes, oversizedPartitions, partitionCount, planSplits, widestPartitions } from './split-plan.ts';
import type { Splits, SplitsPorts } from './splits.ts';

export interface PartitioningPorts extends SplitsPorts {
  readonly config: Pick<Config, 'placement' | 'storage'>;
  readonly levels: Pick<NodeLevels, 'active'>;
  readonly levelRaiser: Pick<LevelRaiser, 'begin'>;
  readonly cluster: { readonly founding: string };
}

/** With `auto`, a partition is split once its replica would take longer than this to rebuild. */
const rebuildSecondsMax = 180;
/** A check costs one status request per node, and wakes no partition. */
const sizeCheckMs = 10_000;

export class Partitioning {
  readonly #ports: PartitioningPorts;
  readonly #splits: Splits;
  /** In force until an operator changes it. */
  readonly #initial: PartitioningRecord;
  #sizeCheckAt = 0;
  /** Why the last pass started no split although one was due. */
  #blockedBy: string | undefined;

  constructor(ports: PartitioningPorts, splits: Splits) {
    const parsed = parseBootstrapList(ports.cluster.founding);
    this.#ports = ports;
    this.#splits = splits;
    this.#initial = { count: 1, auto: parsed.type === 'founding' && parsed.bootstrap.partitions === 'auto' };
  }

  get isAuto(): boolean {
    return this.#record().auto;
  }

  status(cluster: Cluster): PartitioningStatus {
    const count = cluster.map.partitions.length;
    const { auto } = this.#record();
    return { count, target: this.#target(cluster), auto, blockedBy: this.#blockedBy, splits: this.#splits.status() };
  }

  /** Only records the wish. `grow` does the rest. */
  async set(change: PartitioningChange, cluster: Cluster, options: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { state, writer, logger } = this.#ports;
    const { count = this.#record().count, auto = this.#record().auto } = change;
    const present = partitionCount(cluster);
    if (change.count !== undefined && count < present) {
      return { type: 'refused', detail: `the cluster has ${present} partitions, and partitions cannot be merged` };
    }
    const survey = await this.#splits.survey(cluster);
    const splits = planSplits(survey.cluster, this.#target(cluster, { count, auto }));
    const parents = cluster.map.partitions.filter(({ id }) => splits.some(({ partition }) => partition === id));
    const shortage = parents.map(survey.shortage).find((detail) => detail !== undefined);
    if (shortage !== undefined) return { type: 'refused', detail: shortage, mayPass: true };
    if (options.dryRun) return withSplits(splits);
    const record = { type: 'partitioning', record: { count, auto } } as const;
    const put = { type: 'put', record, revision: state.partitioning?.revision ?? 0 } as const;
    if ((await writer.write([put], options.deadlineAt)) !== 'written') return notWritten;
    logger.info({ count, auto }, 'partition count set');
    return withSplits(splits);
  }

  /** The warning for an operator who adds a node, if that causes splits. */
  risksOfJoining(cluster: Cluster): readonly string[] {
    const count = Math.min(partitionsMax, countForNodes(cluster, 1));
    if (!this.isAuto || count <= this.#target(cluster)) return [];
    const advice = 'to replace a node without that, first run "flotilla partition auto off"';
    return [`the cluster splits into ${count} partitions, which cannot be merged again: ${advice}`];
  }

  /** Starts one split if one is due. They count against `placement.movesMax`, apart from the moves. */
  async grow(cluster: Cluster, deadlineAt: number): Promise<void> {
    const { map, config, clock } = this.#ports;
    const { movesMax, moveBytesPerSecondMax } = config.placement;
    const inFlight = this.#splits.status().length;
    if (inFlight >= movesMax) return;
    if (partitionCount(cluster) < this.#target(cluster)) {
      this.#blockedBy = await this.#splitOneOf(widestPartitions(cluster), cluster, deadlineAt);
      // The widest partitions may only be waiting for their own splits.
      if (inFlight > 0) this.#blockedBy = undefined;
    } else if (!this.isAuto || inFlight > 0) {
      this.#blockedBy = undefined;
    } else if (clock.monotonicMs() >= this.#sizeCheckAt) {
      this.#sizeCheckAt = clock.monotonicMs() + sizeCheckMs;
      const sized = await this.#splits.withSizes(cluster);
      const oversized = oversizedPartitions(sized, map.splits, rebuildSecondsMax * moveBytesPerSecondMax);
      this.#blockedBy = await this.#splitOneOf(oversized, cluster, deadlineAt);
    }
  }

  /** Returns the reason if none of them can be split now. */
  async #splitOneOf(
    candidates: readonly PartitionDescriptor[],
    cluster: Cluster,
    deadlineAt: number,
  ): Promise<string | undefined> {
    const obstacles = candidates.map((candidate) => this.#splits.obstacle(candidate, cluster));
    const free = candidates[obstacles.indexOf(undefined)];
    if (free === undefined) return obstacles[0];
    // Only a shared embedded store has `auto` below this level. No earlier version created it, so none is rolled back to.
    if (this.#ports.levels.active() < featureLevels.splits) {
      await this.#ports.levelRaiser.begin(featureLevels.splits, deadlineAt);
      return `feature level ${featureLevels.splits} is not active yet`;
    }
    const outcome = await this.#splits.begin(free.id, cluster, { dryRun: false, deadlineAt });
    return outcome.type === 'refused' ? outcome.detail : undefined;
  }

  #target(cluster: Cluster, { count, auto } = this.#record()): number {
    return Math.max(partitionCount(cluster), count, auto ? Math.min(partitionsMax, countForNodes(cluster)) : 1);
  }

  #record(): PartitioningRecord {
    return this.#ports.state.partitioning?.record ?? this.#initial;
  }
}
