/** What the checks under a lasting fault share, and the time that they allow. */
import type { PartitionMap } from '../../../../src/cluster/map/partition-map.ts';
import type { Random } from '../random.ts';
import { slowestTransferMs } from '../recovery-bounds.ts';
import type { Simulation } from '../simulation-parts.ts';
import type { LivenessPlan } from '../swarm-parameters.ts';
import { Violation } from '../violation.ts';
import type { SimNode } from '../world/sim-node.ts';

export interface Trouble {
  readonly simulation: Simulation;
  readonly plan: LivenessPlan;
  readonly random: Random;
  /** The node outside the core, once there is one. */
  sick: SimNode | undefined;
}

const pollMs = 20;
const askEveryMs = 500;

/** A thin link needs this long for the large value, which is more than the transport's timeout for silence. */
const largeValueSeconds = 5;

export function largeValueBytes({ lasting, thinBytesPerSecond }: LivenessPlan): number {
  return lasting === 'thin' ? largeValueSeconds * thinBytesPerSecond : 0;
}

/** The data of all partitions, without the few small keys of the ordinary clients. */
export function storedBytes(plan: LivenessPlan): number {
  return plan.keys * plan.valueBytes + largeValueBytes(plan);
}

/** The time for one snapshot of every partition. */
export function transferMs({ simulation, plan }: Pick<Trouble, 'simulation' | 'plan'>): number {
  return slowestTransferMs(simulation) + (1000 * storedBytes(plan)) / simulation.swarm.snapshotBytesPerSecondMax;
}

/** The nodes of the core that run and belong to the cluster, as the newest map has it. */
export function coreOf({ simulation, sick }: Pick<Trouble, 'simulation' | 'sick'>): readonly SimNode[] {
  const newest = newestMap(simulation);
  return simulation.nodes.filter((node) => {
    const standing = newest?.node(node.nodeId)?.standing;
    return node !== sick && node.state() === 'up' && (standing === 'up' || standing === 'draining');
  });
}

/** A removed node may have the epoch of its removal without the changes before it. */
export function newestMap({ nodes }: Simulation): PartitionMap | undefined {
  const members = nodes.filter((node) => node.map()?.node(node.nodeId)?.standing !== 'removed');
  return members.flatMap((node) => node.map() ?? []).toSorted((one, other) => other.epoch - one.epoch)[0];
}

/** Advances time until `pending` has nothing to describe. */
export async function expectToEnd(
  simulation: Simulation,
  boundMs: number,
  failure: string,
  pending: () => Promise<string | undefined>,
): Promise<void> {
  const { world, hasFailed, run } = simulation;
  const endsAt = world.scheduler.now() + boundMs;
  while (!hasFailed()) {
    const what = await settle(simulation, pending());
    if (what === undefined) return;
    world.trace.note(() => `pending: ${what}`);
    if (world.scheduler.now() > endsAt)
      throw new Violation('liveness', `${failure}, after ${Math.round(boundMs)} ms: ${what}`);
    await run(askEveryMs);
  }
}

/** Advances time until `work` ends. Resolves with undefined if the run fails first. */
export async function settle<Result>(
  { world, hasFailed, run }: Simulation,
  work: Promise<Result>,
): Promise<Result | undefined> {
  const results: Result[] = [];
  work.then((result) => results.push(result), world.violated);
  while (results.length === 0 && !hasFailed()) await run(pollMs);
  return results[0];
}
