/** The limits of a node's replicas. They follow the number of partitions. */
import { featureLevels } from '../../core/feature-levels.ts';
import type { LiveMap } from '../map/live-map.ts';
import type { Config } from '../../config/config.ts';
import type { ReplicaLimits } from '../replica/limits.ts';
import { autoLimitFactor, withAutoLimits } from './auto-limits.ts';

export interface PartitionLimitsOptions {
  /** As the operator has set it. */
  readonly config: Config;
  /** Whether the cluster was created with `auto`. */
  readonly isAuto: boolean;
  readonly map: Pick<LiveMap, 'partitions' | 'forming' | 'onChange'>;
  readonly activeLevel: number;
}

/**
 * Returns one object for all replicas, which is updated in place, so that running ones follow a split. It also keeps
 * their accesses fast: each object built by spreading can get its own V8 shape.
 */
export function partitionLimits({ config, isAuto, map, activeLevel }: PartitionLimitsOptions): ReplicaLimits {
  const limitFactor = isAuto && activeLevel >= featureLevels.limitFactor ? autoLimitFactor : 1;
  const current = (): ReplicaLimits => {
    const { raft, state } = isAuto ? withAutoLimits(config, map.partitions.length) : config;
    return {
      ...raft,
      ...state,
      // The groups share the log cache. A replica keeps the part that it got when it started.
      logCacheBytesMax: Math.floor(raft.logCacheBytesMax / (1 + map.partitions.length + map.forming.length)),
      pendingBytesMax: config.storage.pendingBytesMax,
      replayedBytesMax: config.snapshots.chunkBytes,
      commandBytesMax: config.limits.commandBytesMax,
      limitFactor,
    };
  };
  const limits = current();
  map.onChange(() => Object.assign(limits, current()));
  return limits;
}
