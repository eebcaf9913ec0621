/** What must hold once the faults have ended. A check advances time as needed and throws a `Violation` if it fails. */
import { removalAdvice } from '../../../src/network/transport/removal-notice.ts';
import { keyHash } from '../../../src/core/kv/key-hash.ts';
import { checkHistory } from '../history/check.ts';
import { describeViolation } from '../history/describe.ts';
import type { Operation } from '../history/types.ts';
import { sessionUseMsMax } from '../../../src/core/kv/sessions.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { findImbalance } from './checkers/balance-check.ts';
import { livenessMs } from './checkers/liveness-bound.ts';
import { findUnsettled, membersOf } from './checkers/settled-check.ts';
import { Random } from './random.ts';
import { availableWithinMs, awaitedTransfersMs, settledWithinMs, slowestTransferMs } from './recovery-bounds.ts';
import type { Simulation } from './simulation-parts.ts';
import {
  checkAbandonedChildrenVanish,
  checkSplitOutrunsWriters,
  checkSplitsFinish,
  checkSplitYieldsDisk,
} from './split-checks.ts';
import { Violation } from './violation.ts';
import { readyNodes } from './workload/client.ts';
import { ProgressProbe } from './workload/progress.ts';
import type { SimNode } from './world/sim-node.ts';

/** In the order in which they run. */
export type Checks = readonly ((simulation: Simulation) => Promise<void> | void)[];

/** These run first. The clients may continue meanwhile if a split is unfinished. */
export const recoveryChecks: Checks = [checkLiveness, checkSplitsFinish];

export const finalChecks: Checks = [
  checkClusterSettles,
  checkProtocols,
  checkLeasesEnd,
  checkTransactionsResolve,
  checkSerializability,
  checkGroupsExpire,
  readEveryKey,
  checkLockIsFreed,
  checkReplicasAgree,
  checkWatchersCatchUp,
  checkRemovedDataIsDeleted,
  checkAbandonedChildrenVanish,
  checkCorruptionIsFound,
  checkLinearizability,
];

/** These run last, with their own clients. Their time does not count when a run's activity is measured. */
export const epilogues: Checks = [
  checkSessionExpires,
  checkSplitOutrunsWriters,
  checkSplitYieldsDisk,
  checkProgress,
  runProtocolEpilogues,
];

const pollMs = 100;
/** A removed replica that missed its removal has to ask for it, and then deletes its data in steps. */
const deletedWithinMs = 30_000;
/** Covers a TTL, the grace period and cleanups that time out, but not the periodic check of stubs against leases. */
const leasesEndWithinMs = 20_000;
/** Each abandoned contender keeps its place for its TTL and the grace period, and an attempt can time out. */
const lockFreedWithinMs = 60_000;
/** Covers a client's last retries, the doubled timeout of its last attempt, and resolver steps that time out. */
const resolvedWithinMs = 60_000;
/** A request of several steps starts again if one of them meets a lost or late message. */
const progressWithinMs = 60_000;
const restartEveryMs = 3000;
/** In a scrub, nodes wait for each other, messages are late, and each state is read at a limited rate. */
const foundWithinMs = 120_000;
/** Enough for two requests of `findUnsettled` to time out. */
const statusMsMax = 15_000;

export async function runChecks(simulation: Simulation, checks: Checks): Promise<void> {
  for (const check of checks) {
    if (!simulation.hasFailed()) await check(simulation);
  }
}

/** Every partition accepts a write in time. This takes at least `livenessMs`, so that late messages arrive too. */
async function checkLiveness(simulation: Simulation): Promise<void> {
  const { world, workload, hasFailed, run } = simulation;
  const { partitions } = world.map;
  const waiting = new Set<PartitionId>();
  for (const { id } of partitions) {
    waiting.add(id);
    const probe = (): void => {
      workload.once(`probe ${id}`, { op: 'put', key: world.keyIn(id) }, ({ outcome }) => {
        if (outcome === 'ok') waiting.delete(id);
        else if (!hasFailed()) probe();
      });
    };
    probe();
  }
  const boundMs = availableWithinMs(simulation);
  let transfersUntilMs = 0;
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    if (hasFailed() || (waitedMs >= livenessMs && waiting.size === 0)) return;
    const transfersMs = Math.max(0, ...[...waiting].map((id) => awaitedTransfersMs(simulation, id)));
    if (waitedMs < transfersMs) transfersUntilMs = waitedMs;
    if (waitedMs >= boundMs + transfersUntilMs) break;
    await run(pollMs);
  }
  const [id] = waiting;
  throw new Violation(
    'liveness',
    `${waiting.size} of ${partitions.length} partitions took no write within ${boundMs} ms after all faults had ended, partition ${id} among them`,
    id,
  );
}

async function checkProtocols({ protocols, hasFailed }: Simulation): Promise<void> {
  for (const protocol of protocols) if (!hasFailed()) await protocol.check?.();
}

async function runProtocolEpilogues({ protocols, hasFailed }: Simulation): Promise<void> {
  for (const protocol of protocols) if (!hasFailed()) await protocol.epilogue?.();
}

/** No abandoned contender blocks the lock for good. The last holder also reads the fenced counter. */
async function checkLockIsFreed(simulation: Simulation): Promise<void> {
  const { world, swarm, locks, hasFailed, run } = simulation;
  const endsAt = world.scheduler.now() + availableWithinMs(simulation) + lockFreedWithinMs;
  while (swarm.leased && !hasFailed()) {
    if (world.scheduler.now() > endsAt)
      throw new Violation('locks', 'the lock is not freed after all faults have ended');
    const outcomes: boolean[] = [];
    locks.contendOnce().then((granted) => outcomes.push(granted), world.violated);
    while (outcomes.length === 0 && !hasFailed()) await run(pollMs);
    if (outcomes[0] === true) return;
  }
}

/** Joins and drains have finished, the directory matches the groups, and replicas and leaders are balanced. */
export async function checkClusterSettles(simulation: Simulation): Promise<void> {
  const { world, swarm, nodes, hasFailed, run } = simulation;
  if (swarm.clusterChangeEveryMs === 0) return;
  const { scheduler, map } = world;
  // A step may wait for a transfer that shares its rate with another and has to be sent twice.
  const stuckMs = settledWithinMs + 4 * slowestTransferMs(simulation);
  const endsAt = scheduler.now() + settledWithinMs + nodes.length * (map.partitions.length + 1) * stuckMs;
  let last = { pending: '', sinceMs: scheduler.now() };
  for (;;) {
    const pending = await pendingChange(simulation);
    if (hasFailed() || pending === undefined) return;
    if (pending !== last.pending) last = { pending, sinceMs: scheduler.now() };
    if (scheduler.now() > Math.min(endsAt, last.sinceMs + stuckMs)) {
      throw new Violation('liveness', `the cluster does not settle: ${pending}`);
    }
    await run(200);
  }
}

async function pendingChange({ world, nodes, injector, hasFailed, run }: Simulation): Promise<string | undefined> {
  const [absent] = injector.absentNodes();
  if (absent !== undefined) return `${absent} was wiped and has not rejoined`;
  const results: (string | undefined)[] = [];
  findUnsettled(world, nodes).then((found) => void results.push(found ?? findImbalance(world, nodes)), world.violated);
  // The node that was asked never responds if it has just been removed and stops.
  for (let waitedMs = 0; results.length === 0 && waitedMs < statusMsMax && !hasFailed(); waitedMs += 50) await run(50);
  return results.length === 0 ? 'no answer' : results[0];
}

/** Adds a last read of each key to the history, so that a lost write breaks linearizability. */
export async function readEveryKey(simulation: Simulation): Promise<void> {
  const { nodes, workload, transactions, hasFailed } = simulation;
  // The clients may have stopped only now, and a counter's bounds cover only the increments that have ended.
  await untilOperationsEnd(simulation, 'operations');
  for (const key of usedKeys(simulation)) {
    const read = (through: readonly SimNode[]): void => {
      const done = ({ outcome, output }: Operation): void => {
        if (outcome === 'ok') transactions.ended(key, output !== null && 'value' in output ? output.value : undefined);
        // Most nodes may have been removed, and each attempt at one of those lasts until its deadline.
        else if (!hasFailed()) read(readyNodes(nodes));
      };
      workload.once('last', { op: 'get', key }, done, through);
    };
    read(nodes);
  }
  await untilOperationsEnd(simulation, 'reads');
}

async function untilOperationsEnd(simulation: Simulation, what: 'operations' | 'reads'): Promise<void> {
  const { workload, hasFailed, run } = simulation;
  for (let waitedMs = 0; workload.waiting() > 0 && !hasFailed(); waitedMs += pollMs) {
    if (waitedMs > 2 * availableWithinMs(simulation)) {
      throw new Violation('liveness', `${what} do not end after all faults have ended`);
    }
    await run(pollMs);
  }
}

/** No key outlives its lease, and no key that was written without the lease is deleted with it. */
async function checkLeasesEnd(simulation: Simulation): Promise<void> {
  const { world, swarm, leases, hasFailed, run } = simulation;
  const endsAt = world.scheduler.now() + availableWithinMs(simulation) + leasesEndWithinMs;
  while (swarm.leased && !hasFailed()) {
    const isLate = world.scheduler.now() > endsAt;
    const found: (string | undefined)[] = [];
    leases.leftover().then((key) => found.push(key), world.violated);
    while (found.length === 0 && !hasFailed()) await run(pollMs);
    if (found[0] === undefined) return;
    if (isLate) throw new Violation('leases', `${found[0]} outlives its lease`);
  }
}

/** No intent or commit record remains. This runs before the final reads, so that it does not depend on their help. */
async function checkTransactionsResolve(simulation: Simulation): Promise<void> {
  const { world, swarm, nodes, hasFailed, run } = simulation;
  const endsAt = world.scheduler.now() + availableWithinMs(simulation) + resolvedWithinMs;
  const isResolved = (id: PartitionId): boolean => {
    const leaders = nodes.flatMap((node) => node.replica(id) ?? []).filter(({ leads }) => leads);
    return leaders.length > 0 && leaders.every((leader) => leader.unresolvedTransactions().length === 0);
  };
  while (swarm.transactional && !hasFailed()) {
    const pending = world.map.partitions.find(({ id }) => !isResolved(id));
    if (pending === undefined) return;
    if (world.scheduler.now() > endsAt) {
      throw new Violation('transactions', 'a transaction stays unresolved after all faults have ended', pending.id);
    }
    await run(pollMs);
  }
}

/** The histories of the lists have no anomaly, and the bank and the ranges kept their rules in every atomic read. */
async function checkSerializability(simulation: Simulation): Promise<void> {
  const { world, swarm, transactionClients, rangeClients, hasFailed, run } = simulation;
  if (!swarm.transactional) return;
  for (const clients of [transactionClients, rangeClients]) {
    const endsAt = world.scheduler.now() + availableWithinMs(simulation) + resolvedWithinMs;
    for (let isRead = false; !isRead && !hasFailed();) {
      if (world.scheduler.now() > endsAt) {
        throw new Violation('transactions', 'their keys cannot be read after all faults have ended');
      }
      const outcomes: boolean[] = [];
      clients.readBack().then((complete) => outcomes.push(complete), world.violated);
      while (outcomes.length === 0 && !hasFailed()) await run(pollMs);
      isRead = outcomes[0] === true;
    }
    const lines = clients.anomalies();
    if (lines.length > 0) throw new Violation('serializability', lines.join('\n'));
  }
}

/** The keys that transactions wrote with a TTL or a lease vanish, and the others stay. */
async function checkGroupsExpire(simulation: Simulation): Promise<void> {
  const { world, swarm, groups, metadata, hasFailed, run } = simulation;
  const endsAt = world.scheduler.now() + availableWithinMs(simulation) + resolvedWithinMs;
  const leftover = async (): Promise<string | undefined> => (await groups.leftover()) ?? metadata.leftover();
  while (swarm.transactional && !hasFailed()) {
    const isLate = world.scheduler.now() > endsAt;
    const found: (string | undefined)[] = [];
    leftover().then((what) => found.push(what), world.violated);
    while (found.length === 0 && !hasFailed()) await run(pollMs);
    if (found[0] === undefined) return;
    if (isLate) throw new Violation('transactions', found[0]);
  }
}

/** A session's result is kept for the retention time, and then removed, even from an idle partition. */
async function checkSessionExpires(simulation: Simulation): Promise<void> {
  const { world, swarm, sessions } = simulation;
  if (!swarm.outlivesSession) return;
  const { idempotencyRetentionMs } = world.config.state;
  const keptMs = (idempotencyRetentionMs + 2 * sessionUseMsMax) * (1 + 2 * swarm.clockDrift);
  const boundMs = keptMs + 3 * availableWithinMs(simulation) + resolvedWithinMs;
  if (await completesWithin(simulation, sessions.outlive(idempotencyRetentionMs), boundMs)) return;
  throw new Violation('sessions', `an unused session has not expired after ${Math.round(boundMs)} ms`);
}

/** Requests for keys that no stalled transaction names complete while their partition has a quorum. */
async function checkProgress(simulation: Simulation): Promise<void> {
  const { world, swarm, nodes } = simulation;
  // A corrupt replica may still be a voter, which does not count towards a quorum.
  const probe = new ProgressProbe({ world, nodes, random: new Random(world.seed, 'progress'), mayKill: !swarm.rot });
  const boundMs = 3 * availableWithinMs(simulation) + 2 * slowestTransferMs(simulation) + progressWithinMs;
  if (await completesWithin(simulation, probe.run(), boundMs)) return;
  throw new Violation('progress', `after ${Math.round(boundMs)} ms, ${probe.describePending()}`, probe.partition);
}

/** Also true if the run fails meanwhile. */
async function completesWithin(
  { world, hasFailed, run }: Simulation,
  work: Promise<void>,
  boundMs: number,
): Promise<boolean> {
  const state = { isDone: false };
  work.then(() => (state.isDone = true), world.violated);
  for (let waitedMs = 0; !state.isDone && !hasFailed(); waitedMs += pollMs) {
    if (waitedMs > boundMs) return false;
    await run(pollMs);
  }
  return true;
}

/** All replicas of a partition have stored the same value under each key. */
export async function checkReplicasAgree(simulation: Simulation): Promise<void> {
  const { nodes, hasFailed, run } = simulation;
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const difference = firstDifference(simulation);
    if (difference === undefined || hasFailed()) return;
    // Each follower in turn may need a snapshot, and a second one if the log was compacted meanwhile.
    const transfersMs = 2 * (nodes.length - 1) * slowestTransferMs(simulation);
    if (waitedMs > availableWithinMs(simulation) + transfersMs) throw difference;
    await run(pollMs);
  }
}

function firstDifference(simulation: Simulation): Violation | undefined {
  const { world, nodes } = simulation;
  for (const name of usedKeys(simulation)) {
    const key = Buffer.from(name);
    const partition = world.map.partitionOf(keyHash(key));
    // A node outside the leader's configuration may hold anything.
    const members = membersOf(nodes, partition.id) ?? [];
    const held = nodes.flatMap((node) => {
      const value = members.includes(node.nodeId) ? node.holds(partition, key) : undefined;
      return value === undefined ? [] : [{ nodeId: node.nodeId, value }];
    });
    if (new Set(held.map(({ value }) => value)).size <= 1) continue;
    const values = held.map(({ nodeId, value }) => `${nodeId} holds ${value}`).join(', ');
    return new Violation('replicas agree', `under key ${JSON.stringify(name)} ${values}`, partition.id);
  }
  return undefined;
}

async function checkWatchersCatchUp(simulation: Simulation): Promise<void> {
  const { world, watchers, hasFailed, run } = simulation;
  const boundMs = availableWithinMs(simulation) + 2 * world.config.watch.contactMs;
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const missing = watchers.missing();
    if (missing === undefined || hasFailed()) return;
    if (waitedMs > boundMs)
      throw new Violation('watches', `not all events are delivered within ${boundMs} ms: ${missing}`);
    await run(pollMs);
  }
}

/**
 * A removed replica learns of its removal and deletes its data. A quiesced replica that missed the message asks again
 * only when a broken connection or a restart wakes it, so this check restarts its node.
 */
export async function checkRemovedDataIsDeleted(simulation: Simulation): Promise<void> {
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const found = firstLeftover(simulation);
    if (found === undefined || simulation.hasFailed()) return;
    if (waitedMs > deletedWithinMs) throw found.violation;
    if (waitedMs % restartEveryMs === 0 && waitedMs > 0) {
      found.node?.kill();
      found.node?.start();
    }
    await simulation.run(pollMs);
  }
}

function firstLeftover({ world, nodes }: Simulation): { violation: Violation; node?: SimNode } | undefined {
  for (const { id } of world.map.partitions) {
    const members = membersOf(nodes, id);
    if (members === undefined)
      return { violation: new Violation('liveness', 'a partition has no leader at the end', id) };
    for (const node of nodes) {
      if (node.state() !== 'up' || members.includes(node.nodeId)) continue;
      const stored = node.disk.recordsOf(id);
      // A node that was removed while it was unreachable stops with its data.
      if (stored.length === 0 || node.admin()?.readiness().reasons[0] === removalAdvice(node.nodeId)) continue;
      const what = `${node.nodeId}, which has no replica any more, still stores ${stored.length} records`;
      return { violation: new Violation('destruction', `${what}, ${stored[0] ?? ''} the first`, id), node };
    }
  }
  return undefined;
}

/** Scrubbing finds every corrupted value once all replicas can be compared. */
async function checkCorruptionIsFound({ world, swarm, hasFailed, run }: Simulation): Promise<void> {
  const boundMs = foundWithinMs + 4 * swarm.scrubEveryMs;
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const undetected = world.digests.undetected();
    if (undetected === undefined || hasFailed()) return;
    if (waitedMs > boundMs)
      throw new Violation('digests', `corruption is not detected within ${boundMs} ms: ${undetected}`);
    await run(pollMs);
  }
}

export function checkLinearizability({ workload }: Simulation): void {
  const verdict = checkHistory(workload.operations);
  if (verdict.type === 'linearizable') return;
  const lines =
    verdict.type === 'violation'
      ? describeViolation(verdict)
      : [`not decided after ${verdict.steps} steps for the keys ${verdict.keys.join(', ')}`];
  throw new Violation('linearizability', lines.join('\n'));
}

function usedKeys({ workload }: Simulation): ReadonlySet<string> {
  return new Set(workload.operations.map(({ key }) => key));
}
