/** The final checks of a run whose partitions are split. `final-checks.ts` gives their order. */
import { removalAdvice } from '../../../src/network/transport/removal-notice.ts';
import type { SplitRecord } from '../../../src/cluster/map/split-records.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import type { SplitChecker } from './checkers/split-checker.ts';
import { splitsMax } from './faults/cluster/partition-splits.ts';
import { fillDiskOf } from './faults/disk/split-disks.ts';
import { Random } from './random.ts';
import { availableWithinMs, settledWithinMs, slowestTransferMs } from './recovery-bounds.ts';
import type { Simulation } from './simulation-parts.ts';
import { Violation } from './violation.ts';
import { HeavyWriters } from './workload/heavy-writers.ts';
import { requestChange } from './workload/operator.ts';
import { steadyLinks } from './world/network.ts';

const pollMs = 20;
const requestEveryMs = 1000;

/** On steady links, the split of an idle partition takes a second or two. */
const outrunsWithinMs = 30_000;
/** On steady links, the parent's leader learns of a node's free space within this time, and its last loads arrive. */
const noticesWithinMs = 2000;
/** The controller records the outcome, and a node that misses the change of the map has to ask for it. */
const vanishesWithinMs = 60_000;

/** The splits that the faults have left unfinished end, on most seeds while all clients continue. */
export async function checkSplitsFinish(simulation: Simulation): Promise<void> {
  const { splits } = simulation.world;
  if (splits === undefined) return;
  // A quarantined node stays a voter of the child for good, so the parent keeps the moved rows.
  const pending = () => splits.unfinished({ isPruned: !hasQuarantinedNode(simulation) });
  await expectWithin(simulation, allSplitsMs(simulation), 'a split does not finish', pending);
}

/** One more split ends although its partition is written as fast as it accepts writes. */
export async function checkSplitOutrunsWriters(simulation: Simulation): Promise<void> {
  const { world, swarm, nodes, hasFailed } = simulation;
  const { splits, network } = world;
  if (splits === undefined || swarm.heavyWriters === 0 || !canSplit(simulation)) return;
  const random = new Random(world.seed, 'last split');
  network.quality = steadyLinks;
  const split = await beginSplit(simulation, splits, random);
  if (split === undefined) return;
  const writers = new HeavyWriters({ world, random, nodes, writers: swarm.heavyWriters, imports: swarm.imports });
  let isOver = false;
  writers.start(split, () => isOver);
  const pending = () => splits.pendingStep(split);
  await expectWithin(simulation, outrunsWithinMs, 'a split does not outrun its writers', pending);
  isOver = true;
  world.trace.note(() => `the split has outrun ${writers.acknowledged} writes`);
  if (writers.acknowledged === 0 && !hasFailed()) {
    throw new Violation('progress', 'no write was accepted during a split', split.parent);
  }
  // The request has also resumed the splits that were paused.
  await checkSplitsFinish(simulation);
  network.quality = swarm.quality;
}

/** No member keeps a replica or any data of an abandoned child, and none needs a restart for that. */
export async function checkAbandonedChildrenVanish(simulation: Simulation): Promise<void> {
  const { world } = simulation;
  for (const child of world.splits?.abandoned.keys() ?? []) {
    const pending = () => remainsOf(simulation, child);
    await expectWithin(simulation, vanishesWithinMs, 'an abandoned child is not removed', pending);
  }
}

/**
 * A disk fills during one more split, and stays full. The split must stop growing and give up its second copy: it
 * finishes or is abandoned. Writes must then need no more free space than the reserve.
 */
export async function checkSplitYieldsDisk(simulation: Simulation): Promise<void> {
  const { world, swarm, nodes, run } = simulation;
  const { splits, network, config } = world;
  if (splits === undefined || !swarm.fillsSplitDisks || !canSplit(simulation)) return;
  const random = new Random(world.seed, 'last full disk');
  network.quality = steadyLinks;
  const split = await beginSplit(simulation, splits, random);
  if (split === undefined) return;
  await run(random.magnitude(10, 500));
  const { disk } = fillDiskOf(split, { world, random, nodes });
  await run(noticesWithinMs);
  const keysMax = splits.keysIn(split.child);
  await expectWithin(simulation, allSplitsMs(simulation), 'a split does not free a full disk', () => {
    if (!splits.copying.includes(split)) return splits.pendingStep(split);
    const keys = splits.keysIn(split.child);
    if (keys > keysMax) throw new Violation('splits', 'a copy continues on a disk without spare space', split.child);
    return `partition ${split.child} holds ${keys} keys`;
  });
  await checkAbandonedChildrenVanish(simulation);
  disk.setFreeBytes(config.storage.diskFreeBytesMin);
  await expectWrite(simulation, split.parent);
  disk.setFreeBytes();
  await checkSplitsFinish(simulation);
  network.quality = swarm.quality;
}

function remainsOf({ nodes }: Simulation, child: PartitionId): string | undefined {
  for (const node of nodes) {
    // A node that was removed while it was unreachable stops with its data.
    if (node.state() !== 'up' || node.admin()?.readiness().reasons[0] === removalAdvice(node.nodeId)) continue;
    if (node.replica(child) !== undefined) return `${node.nodeId} runs a replica of partition ${child}`;
    const [record] = node.disk.recordsOf(child);
    if (record !== undefined) return `${node.nodeId} stores the record ${record} of partition ${child}`;
  }
  return undefined;
}

async function expectWrite(simulation: Simulation, partition: PartitionId): Promise<void> {
  const { world, workload } = simulation;
  let pending: string | undefined = `partition ${partition} has accepted none`;
  const probe = (): void =>
    workload.once('probe', { op: 'put', key: world.keyIn(partition) }, ({ outcome }) => {
      if (outcome === 'ok') pending = undefined;
      else world.scheduler.after(pollMs, probe);
    });
  probe();
  await expectWithin(simulation, availableWithinMs(simulation), 'writes do not resume after a split', () => pending);
}

/** Resolves once the split is recorded, or with undefined if the run has failed. */
async function beginSplit(
  simulation: Simulation,
  splits: SplitChecker,
  random: Random,
): Promise<SplitRecord | undefined> {
  const { world, nodes } = simulation;
  const change = { type: 'split_partition', partition: random.pick(world.map.partitions).id } as const;
  let refusal = 'no response';
  let requestAt = 0;
  await expectWithin(simulation, allSplitsMs(simulation), 'a split does not begin', () => {
    if (splits.copying.length > 0) return undefined;
    if (world.scheduler.now() < requestAt) return refusal;
    requestAt = Infinity;
    requestChange({ world, random, nodes }, change).then((outcome) => {
      requestAt = world.scheduler.now() + requestEveryMs;
      if (outcome !== undefined && 'detail' in outcome) refusal = outcome.detail;
    }, world.violated);
    return refusal;
  });
  return splits.copying[0];
}

/** Advances time until `pending` has nothing to describe. */
async function expectWithin(
  { hasFailed, run }: Simulation,
  boundMs: number,
  failure: string,
  pending: () => string | undefined,
): Promise<void> {
  for (let waitedMs = 0; !hasFailed(); waitedMs += pollMs) {
    const what = pending();
    if (what === undefined) return;
    if (waitedMs > boundMs) throw new Violation('progress', `${failure} within ${Math.round(boundMs)} ms: ${what}`);
    await run(pollMs);
  }
}

function allSplitsMs(simulation: Simulation): number {
  return settledWithinMs + 4 * splitsMax * slowestTransferMs(simulation);
}

/** A split begins only while all nodes of its partition are up, and must not copy a corrupt value. */
function canSplit(simulation: Simulation): boolean {
  return !hasQuarantinedNode(simulation) && !simulation.swarm.rot;
}

function hasQuarantinedNode({ nodes }: Simulation): boolean {
  return nodes.some((node) => node.state() === 'quarantined');
}
