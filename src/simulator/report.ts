import type { Operation } from '../history/types.ts';
import type { Simulation } from './build-world.ts';
import type { FaultKind } from './faults/faults.ts';
import type { NeighbourFigures } from './neighbours/neighbours.ts';
import type { Swarm } from './swarm.ts';
import type { Violation } from './violation.ts';

export interface SimulationReport {
  readonly seed: number;
  readonly swarm: Swarm;
  readonly violation: Violation | undefined;
  /** Covers messages, disk writes, faults and the client history. Equal runs have equal hashes. */
  readonly traceHash: string;
  /** Without the prologues, and the epilogues of a run that passed. */
  readonly simulatedMs: number;
  readonly events: number;
  readonly messages: number;
  readonly operations: number;
  /** The operations in fault-free periods, and how many of them had an unknown outcome. */
  readonly calm: { readonly operations: number; readonly unknown: number };
  readonly unknown: number;
  readonly failed: number;
  readonly elections: number;
  readonly happened: Happened;
  readonly entries: number;
  readonly starts: number;
  /** Quarantined nodes. */
  readonly quarantined: number;
  readonly faults: ReadonlyMap<FaultKind, number>;
  readonly pairs: ReadonlySet<string>;
  /** All 0 unless the seed runs a load beside a neighbour. */
  readonly neighbours: NeighbourFigures;
  readonly history: readonly Operation[];
}

/** The events that a run counts besides elections, each with its label, in the order in which they are printed. */
export const counterLabels = {
  compactions: 'log compactions',
  installs: 'snapshots installed',
  memberChanges: 'membership changes',
  destructions: 'replicas destroyed',
  returns: 'replicas re-added',
  emptied: 'nodes wiped',
  wipedTogether: 'nodes wiped together',
  lostMajorities: 'majorities wiped',
  zoneLosses: 'zones lost',
  splits: 'partitions split',
  cancelledSplits: 'splits cancelled',
  lateCancels: 'cancels overtaken by their split',
  yieldedSplits: 'splits abandoned for disk space',
  lowDisks: 'disks low on space',
  blockedChanges: 'changes that waited for disk space',
  shrunkDisks: 'disks shrunk during a copy',
  transfers: 'leadership transfers',
  silences: 'groups quiesced',
  digests: 'state digests',
  rotten: 'corrupted values',
  watchEvents: 'watch events',
  listings: 'initial listings',
  leases: 'leases granted',
  backups: 'backups',
  increments: 'increments',
  locks: 'locks granted',
  transactions: 'multi-key transactions',
  rangeCommits: 'transactions with ranges',
  snapshotPages: 'snapshot pages',
  metadataReads: 'reads of changing metadata',
  expiredSessions: 'requests of expired sessions',
  heldSteps: 'steps held',
  lostResponses: 'responses lost',
  heavyCalls: 'calls of heavy loads',
  restores: 'backups restored',
  interruptedRestores: 'restores interrupted or refused',
  allowedStops: 'stops allowed',
  delayedStops: 'stops told to wait',
  upgrades: 'nodes upgraded',
  rollbacks: 'nodes rolled back',
  refusedFinalizations: 'finalizations refused',
  finalizations: 'upgrades finalized under faults',
  staleReads: 'stale reads',
  outdatedReads: 'stale reads of overwritten values',
  tooStale: 'reads refused as too stale',
  accessWithdrawals: 'tokens and grants withdrawn',
  tokensAccepted: 'tokens accepted',
  tokensRefused: 'tokens refused',
  stalePolicies: 'refusals for a stale policy',
  listedChanges: 'changes listed',
  sizeReports: 'reports of sizes',
  loadReports: 'reports of load',
  leaseListings: 'listings of leases and locks',
  ownersRevoked: 'revocations by owner',
  statusReports: 'reports of status',
  dryRuns: 'dry runs',
  cancelledDrains: 'drains cancelled',
} as const;

export type Counter = keyof typeof counterLabels;
export type Happened = Readonly<Record<Counter, number>>;

export const counters = Object.keys(counterLabels) as readonly Counter[];

export function sumCounters(parts: readonly Partial<Happened>[]): Happened {
  const total = (counter: Counter): number => parts.reduce((sum, part) => sum + (part[counter] ?? 0), 0);
  return Object.fromEntries(counters.map((counter) => [counter, total(counter)])) as Happened;
}

export function buildReport(
  simulation: Simulation,
  calm: SimulationReport['calm'],
  withoutClientsMs: number,
): SimulationReport {
  const { world, swarm, nodes, injector, workload, watchers } = simulation;
  const { seed, scheduler, network, trace, raftChecker, digests } = world;
  const count = (outcome: Operation['outcome']): number =>
    workload.operations.filter((operation) => operation.outcome === outcome).length;
  return {
    seed,
    swarm,
    violation: simulation.violation(),
    traceHash: trace.hash(),
    simulatedMs: scheduler.now() - withoutClientsMs,
    events: scheduler.events(),
    messages: network.counts.messages,
    operations: workload.operations.length,
    calm,
    unknown: count('unknown'),
    failed: count('failed'),
    elections: raftChecker.counts.elections,
    happened: sumCounters([
      raftChecker.counts,
      injector.counters(),
      ...simulation.protocols.map((protocol) => protocol.counters?.() ?? {}),
      {
        digests: digests.count,
        rotten: digests.corruptions,
        watchEvents: watchers.events,
        listings: watchers.listings,
        leases: simulation.leases.granted,
        backups: simulation.backups.count,
        increments: simulation.increments.count,
        locks: simulation.locks.checker.grants,
        transactions: simulation.transactionClients.counts.transactions + simulation.groups.transactions,
        rangeCommits: simulation.rangeClients.counts.commits,
        snapshotPages: simulation.rangeClients.counts.snapshots,
        metadataReads: simulation.metadata.reads,
        expiredSessions: simulation.sessions.expired,
      },
    ]),
    entries: raftChecker.counts.committed,
    starts: nodes.reduce((sum, node) => sum + node.starts, 0),
    quarantined: nodes.filter((node) => node.state() === 'quarantined').length,
    faults: injector.counts,
    pairs: injector.pairs,
    neighbours: simulation.neighbours,
    history: workload.operations,
  };
}
