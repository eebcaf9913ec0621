/**
 * Pages, scans of many pages, streams, counts and explicit snapshots race with writes, through changing nodes. What must
 * hold:
 *
 * - All results of one read equal a single state between its call and its first response (`checkers/instant-checker.ts`).
 * - A snapshot of keys that do not change outlives its views and their nodes (`quiet-checker.ts`).
 * - Readers never pause the writes of a cluster that has one partition.
 * - No view stays open for more than its idle time after the readers have stopped.
 *
 * The rounds differ in how often the keys change, so that the nodes need every way of finding an instant.
 */
import { snapshotLimits } from '../../../../../src/api/limits.ts';
import type { MachineState, StateWrite } from '../../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import { availableWithinMs } from '../../recovery-bounds.ts';
import type { ProtocolHooks, Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import { sleep } from '../../workload/client.ts';
import type { Protocol } from '../protocol.ts';
import { runWhile } from '../waiting.ts';
import { ReaderCalls } from './calls.ts';
import { InstantChecker } from '../../checkers/instant-checker.ts';
import { QuietChecker } from './quiet-checker.ts';
import { SnapshotReaders } from './readers.ts';
import { isFollowed, prefixes, SnapshotWriters, type WriteSpell } from './writers.ts';

export const snapshots: Protocol = {
  seedShare: 0.25,
  // Each read asks every partition, which makes a run with more of them slow.
  suits: ({ partitions }) => partitions <= 16,
  create: (simulation, random) => new SnapshotClients(simulation, random),
};

const readers = 4;
const readPauseMs = 250;
const roundMs = 1200;
/** The writers of a round. */
const paces: readonly (readonly Omit<WriteSpell, 'isWanted'>[])[] = [
  [],
  [{ writesMax: 2, pauseMs: 400 }],
  [{ writesMax: 4, pauseMs: 250 }],
  [{ writesMax: 10, pauseMs: 60 }],
  Array.from({ length: 3 }, () => ({ writesMax: 12, pauseMs: 10 })),
];
/** Covers a coordinator that stalls, and resolver steps that time out. */
const finishedWithinMs = 60_000;
/** Waiting for idle views to be closed takes a minute, so only this share of the runs does it. */
const waitingShare = 0.25;

class SnapshotClients implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #checker = new InstantChecker(isFollowed);
  readonly #quiet = new QuietChecker(prefixes.quiet);
  readonly #calls: ReaderCalls;
  readonly #readers: SnapshotReaders;
  readonly #writers: SnapshotWriters;
  #round: { readonly prefix: string } = { prefix: prefixes.spread };
  #running = 0;

  constructor(simulation: Simulation, random: Random) {
    const { world, swarm, nodes } = simulation;
    const options = { ...world, random, nodes, timeoutMs: swarm.requestTimeoutMs };
    this.#simulation = simulation;
    this.#random = random;
    this.#calls = new ReaderCalls(options, this.#quiet);
    this.#readers = new SnapshotReaders(options, this.#calls, this.#checker);
    this.#writers = new SnapshotWriters(options, this.#checker);
  }

  appliedToKeys(partition: PartitionId, state: MachineState, writes: readonly StateWrite[]): void {
    this.#quiet.applied(partition, state, writes);
    try {
      this.#checker.applied(partition, state, writes);
    } catch (error) {
      // The node that applies the entry is not at fault.
      this.#simulation.world.violated(error);
    }
  }

  compacted(partition: PartitionId, through: number): void {
    this.#quiet.compacted(partition, through);
  }

  start(): void {
    this.#spawn(this.#runRounds());
    for (let count = 0; count < readers; count += 1) this.#spawn(this.#keepReading());
  }

  stop(): void {
    this.#calls.isStopped = true;
  }

  async check(): Promise<void> {
    const withinMs = availableWithinMs(this.#simulation) + finishedWithinMs;
    await this.#waitFor(withinMs, () => {
      if (this.#running > 0) return 'the clients of snapshots do not end';
      return this.#checker.unchecked > 0 ? 'a committed transaction stays unfinished' : undefined;
    });
  }

  /** By now the other clients have stopped too, whose scans also open views. */
  async epilogue(): Promise<void> {
    if (!this.#random.chance(waitingShare)) return;
    await this.#waitFor(1.5 * snapshotLimits.idleMsMax, () => {
      const holder = this.#simulation.nodes.find((node) => (node.readings()?.instantReads.openViews ?? 0) > 0);
      return holder && `${holder.nodeId} keeps a view open that no client reads`;
    });
  }

  counters(): Partial<Happened> {
    return { instantReads: this.#checker.checked, ...this.#calls.counts };
  }

  /** Does not wait for a round's calls, because one that meets a fault takes seconds. */
  async #runRounds(): Promise<void> {
    const random = this.#random;
    const { spread, tagged, quiet } = prefixes;
    while (!this.#calls.isStopped) {
      const round = { prefix: random.pick([spread, spread, spread, tagged, tagged, quiet]) };
      this.#round = round;
      if (round.prefix === quiet) this.#spawn(this.#writers.fill(quiet));
      // The quiet range is read beside writes to other keys.
      const written = round.prefix === quiet ? spread : round.prefix;
      const isWanted = (): boolean => this.#round === round && !this.#calls.isStopped;
      for (const pace of random.pick(paces)) this.#spawn(this.#writers.keepWriting(written, { ...pace, isWanted }));
      await sleep(this.#simulation.world.scheduler, random.between(0.5, 1.5) * roundMs);
      this.#checkPauses();
    }
  }

  async #keepReading(): Promise<void> {
    while (!this.#calls.isStopped) {
      await sleep(this.#simulation.world.scheduler, this.#random.exponential(readPauseMs));
      await this.#readers.read(this.#round.prefix);
    }
  }

  #spawn(work: Promise<void>): void {
    this.#running += 1;
    work.then(() => (this.#running -= 1), this.#simulation.world.violated);
  }

  #checkPauses(): void {
    const { world, nodes } = this.#simulation;
    if (world.map.partitions.length > 1) return;
    for (const node of nodes) {
      const { taken = 0, failed = 0 } = node.readings()?.instantReads.cuts ?? {};
      if (taken + failed > 0) throw new Violation('pauses', `${node.nodeId} paused the only partition for a reader`);
    }
  }

  /** `pending` describes what is still missing. */
  async #waitFor(withinMs: number, pending: () => string | undefined): Promise<void> {
    const { scheduler } = this.#simulation.world;
    const endsAt = scheduler.now() + withinMs;
    await runWhile(this.#simulation, () => {
      const missing = pending();
      if (missing !== undefined && scheduler.now() > endsAt) throw new Violation('liveness', missing);
      return missing !== undefined;
    });
  }
}
