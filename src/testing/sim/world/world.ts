/** The state that all parts of one simulation share. */
import type { Config } from '../../../config/config.ts';
import type { PartitionMap } from '../../../cluster/map/partition-map.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { DigestJudge } from '../checkers/digest-judge.ts';
import type { Network } from './network.ts';
import type { RaftJudge } from '../checkers/raft-judge.ts';
import type { Scheduler } from './scheduler.ts';
import type { Trace } from '../trace.ts';
import type { WatchJudge } from '../checkers/watch-judge.ts';

export interface World {
  readonly seed: number;
  readonly config: Omit<Config, 'nodeId'>;
  readonly map: PartitionMap;
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly judge: RaftJudge;
  readonly trace: Trace;
  /** A key of this partition. */
  readonly keyIn: (partition: PartitionId) => string;
  /** Called when a node has submitted a snapshot installation to its disk. */
  readonly installing: (nodeId: NodeId) => void;
  readonly digests: DigestJudge;
  readonly watches: WatchJudge;
  /** Reports a violation. The first one ends the run. */
  readonly violated: (violation: unknown) => void;
}
