import type { Operation } from '../history/types.ts';
import { sumCounters, type Happened } from './counters.ts';
import type { FaultKind } from './faults/faults.ts';
import type { Simulation, NeighbourFigures } from './simulation-parts.ts';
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
