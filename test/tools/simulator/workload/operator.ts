import type { ClusterChange, ClusterChangeOutcome } from '../../../../src/cluster/admin/change-types.ts';
import type { Random } from '../random.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';
import { call, pickReady } from './client.ts';

export interface Operator {
  readonly world: World;
  readonly random: Random;
  readonly nodes: readonly SimNode[];
}

const timeoutMs = 5000;

/** Asks a random node for a change of the cluster. Resolves with undefined if there is no response. */
export async function requestChange(
  { world, random, nodes }: Operator,
  change: ClusterChange,
): Promise<ClusterChangeOutcome | undefined> {
  const { scheduler, trace, violated } = world;
  const node = pickReady(random, nodes);
  const run = async (): Promise<ClusterChangeOutcome | undefined> => {
    const admin = node.admin();
    return admin?.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + timeoutMs });
  };
  const outcome = await call({ scheduler, random, violated }, { node, waitMs: 2 * timeoutMs, run });
  trace.text(`${change.type} ${outcome?.type}`);
  trace.note(() => `${JSON.stringify(change)} at ${node.nodeId}: ${JSON.stringify(outcome)}`);
  return outcome;
}
