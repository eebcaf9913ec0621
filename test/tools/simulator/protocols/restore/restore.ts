/**
 * Restores a backup into the new cluster, under the seed's faults and before the clients start. At first, restores of
 * several files and aborts overlap, uploads break off or are corrupt, and faults aim at the steps. The operator then
 * does what the manual says after an interruption: it repeats a restore or an abort until one succeeds. The clients
 * use the restored cluster for the rest of the run. `restore-checker.ts` states the guarantee.
 */
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { isRefusal } from '../../../../../src/server/service/refusal.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import { availableWithinMs, settledWithinMs } from '../../recovery-bounds.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { pickReady, sleep } from '../../workload/client.ts';
import type { Protocol } from '../protocol.ts';
import { expectToEnd, runWhile } from '../waiting.ts';
import { RestoreCalls, type Upload } from './calls.ts';
import { EarlyClients } from './early-clients.ts';
import { bulkyValueBytes, drawCorruptFile, drawFile, type BackupFile } from './files.ts';
import { RestoreChecker, type RestoreMoment } from './restore-checker.ts';

/** No call overlaps another after this time. */
const disorderMs = 3000;
/** No further fault begins after this time, because some seeds leave no gap that a restore fits into. */
const faultsMs = 8000;
const getEveryMs = 100;
const retryMs = 200;
/** The chance of a disturbance at each moment of an attempt. The partitions that reach the moment share it. */
const disturbanceChances: Readonly<Record<RestoreMoment, number>> = {
  closed: 0.15,
  loading: 0.15,
  imported: 0.4,
  sealed: 0.4,
  committed: 0.4,
  served: 0.8,
  open: 0.15,
};

export const restore: Protocol = {
  seedShare: 0.25,
  // With `rot`, keys are written as soon as the faults begin. A neighbour needs a cluster without faults.
  suits: ({ rot, neighbours, smallDisks }) => !rot && neighbours === undefined && !smallDisks,
  create: (simulation, random) => new Restore(simulation, random),
};

class Restore implements ProtocolHooks {
  readonly applied: RestoreChecker['applied'];
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #intactFiles: readonly BackupFile[];
  readonly #corruptFile: BackupFile;
  readonly #checker: RestoreChecker;
  readonly #calls: RestoreCalls;
  readonly #clients: EarlyClients;
  /** The calls and writes that have not returned to their callers. */
  #pending = 0;
  #phase: 'disorder' | 'faults' | 'calm' | 'over' = 'disorder';
  #interrupted = 0;

  constructor(simulation: Simulation, random: Random) {
    const { world, swarm } = simulation;
    this.#simulation = simulation;
    this.#random = random;
    this.#intactFiles = ['one file', 'another file'].map((name) => drawFile(random, name));
    // A follower may need the large values in a snapshot.
    this.#corruptFile = drawCorruptFile(random, swarm.snapshotBytesPerSecondMax > 2 * bulkyValueBytes);
    this.#checker = new RestoreChecker(world.map, this.#intactFiles);
    this.#checker.onMoment = (partition, moment) => this.#maybeDisturb(partition, moment);
    this.applied = (partition, state, writes) => this.#checker.applied(partition, state, writes);
    this.#calls = new RestoreCalls(world, random);
    this.#clients = new EarlyClients(simulation, random, this.#checker);
  }

  async prologue(): Promise<void> {
    const simulation = this.#simulation;
    const { world, injector } = simulation;
    const calmAt = world.scheduler.now() + faultsMs;
    this.#read().catch(world.violated);
    const operating = this.#operate();
    operating.catch(world.violated);
    await runWhile(simulation, () => this.#phase !== 'over' && world.scheduler.now() < calmAt);
    if (this.#phase === 'over') return;
    this.#phase = 'calm';
    injector.rest();
    await expectToEnd(simulation, operating, settledWithinMs, 'no restore or abort succeeds after the faults');
  }

  async check(): Promise<void> {
    const simulation = this.#simulation;
    const timeoutMs = availableWithinMs(simulation);
    const scan = async (): Promise<void> => {
      while (!(await this.#clients.scan(timeoutMs))) await sleep(simulation.world.scheduler, retryMs);
    };
    await expectToEnd(simulation, scan(), settledWithinMs, 'the restored keys cannot be read after the faults');
  }

  counters(): Partial<Happened> {
    return { restores: this.#checker.served === undefined ? 0 : 1, interruptedRestores: this.#interrupted };
  }

  async #read(): Promise<void> {
    const { scheduler, violated } = this.#simulation.world;
    while (this.#phase !== 'over') {
      this.#clients.get().catch(violated);
      await sleep(scheduler, this.#random.exponential(getEveryMs));
    }
  }

  async #operate(): Promise<void> {
    const { scheduler } = this.#simulation.world;
    const random = this.#random;
    const endsAt = scheduler.now() + disorderMs;
    if (random.chance(0.2)) this.#begin(this.#clients.putAndDelete());
    while (scheduler.now() < endsAt && this.#checker.served === undefined) {
      if (this.#pending === 0 || random.chance(0.1)) this.#begin(this.#callAtRandom());
      await sleep(scheduler, random.exponential(retryMs));
    }
    if (this.#phase === 'disorder') this.#phase = 'faults';
    const wantsData = random.chance(0.7);
    do {
      // A call that is still running could close the cluster again.
      while (this.#pending > 0 || this.#calls.running.length > 0) await sleep(scheduler, retryMs);
    } while (!(await this.#tryToEnd(wantsData)));
    this.#checker.ended();
    this.#phase = 'over';
  }

  /** An abort also finishes a restore that has committed, and leaves a cluster that serves as it is. */
  async #tryToEnd(wantsData: boolean): Promise<boolean> {
    const upload = { file: this.#random.pick(this.#intactFiles), pauseMsMax: 10, leavesAfterMs: Infinity };
    const hasEnded = await (wantsData && !this.#checker.holdsData() ? this.#restore(upload) : this.#abort());
    if (!hasEnded) await sleep(this.#simulation.world.scheduler, retryMs);
    return hasEnded;
  }

  #callAtRandom(): Promise<boolean> {
    const random = this.#random;
    if (random.chance(0.2)) return this.#abort();
    return this.#restore({
      file: random.chance(0.25) ? this.#corruptFile : random.pick(this.#intactFiles),
      pauseMsMax: random.magnitude(1, 500),
      leavesAfterMs: random.chance(0.25) ? random.magnitude(10, 1000) : Infinity,
    });
  }

  async #restore(upload: Upload): Promise<boolean> {
    const outcome = await this.#calls.restore(pickReady(this.#random, this.#simulation.nodes), upload);
    const isDone = outcome !== undefined && !isRefusal(outcome);
    if (isDone) this.#checker.acknowledged(upload.file);
    else this.#interrupted += 1;
    return isDone;
  }

  async #abort(): Promise<boolean> {
    const outcome = await this.#calls.abort(pickReady(this.#random, this.#simulation.nodes));
    return outcome !== undefined && !isRefusal(outcome);
  }

  #begin(work: Promise<unknown>): void {
    this.#pending += 1;
    work.then(() => (this.#pending -= 1), this.#simulation.world.violated);
  }

  /** The steps of a restore take milliseconds, so random faults would rarely fall between two of them. */
  #maybeDisturb(partition: PartitionId, moment: RestoreMoment): void {
    const { scheduler, map } = this.#simulation.world;
    const partitions = moment === 'committed' || moment === 'served' ? 1 : map.partitions.length;
    if (!this.#random.chance(disturbanceChances[moment] / partitions)) return;
    scheduler.after(this.#random.magnitude(0.05, 10), () => {
      if (this.#phase === 'disorder' || this.#phase === 'faults') this.#disturb(partition);
    });
  }

  #disturb(partition: PartitionId): void {
    const { nodes, injector } = this.#simulation;
    const random = this.#random;
    const leader = nodes.find((node) => node.replica(partition)?.leads === true);
    const [caller] = random.shuffle(this.#calls.running);
    const durationMs = random.magnitude(50, 2000);
    const what = random.pick(['kill', 'kill', 'pause', 'leader', 'rival'] as const);
    if (what === 'kill' && caller !== undefined) {
      caller.kill();
      injector.actingAs('kill').hold(durationMs, () => caller.start());
    } else if (what === 'pause' && caller?.isPaused() === false) {
      caller.pause();
      injector.actingAs('pause').hold(durationMs, () => caller.resume());
    } else if (what === 'leader' && leader !== undefined) injector.actingAs('kill').injectAt(leader);
    // The next call takes over from a paused one, whose steps then arrive late.
    if ((what === 'rival' || what === 'pause') && this.#phase === 'disorder') this.#begin(this.#callAtRandom());
  }
}
