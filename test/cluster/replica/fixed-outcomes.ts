import { Outcomes } from '../../../src/cluster/replica/outcomes.ts';
import { neverSplit } from '../../../src/core/kv/range-record.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';

/** For a part of a replica that is tested alone: partition 1 on n1 in term 1, which knows no leader. */
export const fixedOutcomes = new Outcomes({
  partition: 1 as PartitionId,
  nodeId: 'n1' as NodeId,
  term: () => 1,
  leader: () => undefined,
  range: () => neverSplit,
  diskWaitMs: () => 119.2,
});
