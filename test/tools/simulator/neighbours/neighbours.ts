/**
 * A heavy load beside a light caller, the neighbour, on healthy nodes. The neighbour gets, sets and renews a lease. The
 * heavy callers, and the medium ones that run beside every load, retry at once. The checks are:
 *
 * - No leadership changes, not even by a transfer.
 * - No call of the neighbour fails, or takes longer than `loadedMsMax`.
 * - No caller starves. Within `loadMsMax`, every heavy and medium caller completes a task that it began while the
 *   queues were full, or its part of a burst.
 * - Within `recoveryMsMax` after the load, the queues are empty, and the neighbour's calls take at most `normalMsMax`.
 */
import { assert } from '../../../../src/base/assert.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { LeaseId } from '../../../../src/core/kv/leases.ts';
import { settle } from '../liveness/trouble.ts';
import { Random } from '../random.ts';
import type { Simulation, NeighbourFigures } from '../simulation-parts.ts';
import type { LoadPlan } from '../swarm-parameters.ts';
import type { Swarm } from '../swarm.ts';
import { Violation } from '../violation.ts';
import { sleep } from '../workload/client.ts';
import { requestChange } from '../workload/operator.ts';
import type { SimNode } from '../world/sim-node.ts';
import { longestRoundTripMs } from '../zones.ts';
import { calls, type Call } from './calls.ts';
import { anyItem, fill, itemsOf, leaseEach, loads, mediumLoad, type Load, type Send } from './loads.ts';
import { accountOf, sendCall, type Caller } from './send.ts';

const callEveryMs = 20;
const leaseTtlMs = 2000;
const leasedKey = 'neighbour/alive';
/** The neighbour's latency beside a load, and once that has stopped. Each is extended by `roundTripsMax`. */
const loadedMsMax = 300;
const normalMsMax = 10;
const roundTripsMax = 3;
/** A steady load lasts until each caller has finished a task that it began after this time, when the queues are full. */
const warmUpMs = 500;
const loadMsMin = 1000;
const loadMsMax = 20_000;
const recoveryMsMax = 3000;
const normalForMs = 500;
/** Leaders have settled once there was no election for this long. */
const settledAfterMs = 3000;

export async function runBesideNeighbour(simulation: Simulation): Promise<void> {
  const { load } = simulation.swarm;
  assert(load !== undefined, 'a neighbour has a load beside it');
  await settle(simulation, new NeighboursRun(simulation, load).run());
}

/** Between the two nodes that are farthest apart. */
export function roundTripMs(swarm: Swarm): number {
  return 2 * swarm.quality.delayMsMax + longestRoundTripMs(swarm);
}

class NeighboursRun {
  readonly #simulation: Simulation;
  readonly #plan: LoadPlan;
  readonly #figures: NeighbourFigures;
  readonly #random: Random;
  readonly #members: readonly SimNode[];
  /** The time that the distance adds to each bound on the neighbour's latency. */
  readonly #distanceMs: number;
  /** The heavy and medium callers that have not made their progress yet, each with its last failure. */
  readonly #unserved = new Map<string, string>();
  /** Each closes a watch. */
  readonly #watches: (() => void)[] = [];
  /** The heavy and medium callers that have not stopped, and the calls that the neighbour began beside them. */
  #activeCallers = 0;
  #isLoaded = true;
  #isOver = false;
  /** When a call of the neighbour last took longer than normal. */
  #slowAt = 0;

  constructor(simulation: Simulation, plan: LoadPlan) {
    const { world, swarm, nodes, neighbours } = simulation;
    this.#simulation = simulation;
    this.#plan = plan;
    this.#figures = neighbours;
    this.#random = new Random(world.seed, 'callers');
    this.#members = nodes.slice(0, swarm.nodes);
    this.#distanceMs = roundTripsMax * roundTripMs(swarm);
  }

  async run(): Promise<void> {
    const elections = await this.#settleLeaders();
    const checkLeaders = (): void => check(this.#elections() === elections, 'election', 'the load caused an election');
    this.#every(100, async () => checkLeaders());
    await this.#runLoad(await this.#prepare());
    await this.#awaitRecovery();
    await this.#callAsNeighbour('get of its leased key', 0, calls.get(leasedKey));
    checkLeaders();
    // This comes last, so that a run reports the worst harm.
    const { slowestMs } = this.#figures;
    check(slowestMs <= loadedMsMax + this.#distanceMs, 'latency', `a call of the neighbour took ${slowestMs} ms`);
    this.#isOver = true;
    for (const close of this.#watches) close();
    // The neighbour's last calls must end before the faults begin.
    await this.#sleep(normalForMs + this.#distanceMs);
  }

  /** Moves the leaders to where the controller wants them, and resolves with the number of elections so far. */
  async #settleLeaders(): Promise<number> {
    const { world } = this.#simulation;
    await requestChange({ world, random: this.#random, nodes: this.#members }, { type: 'rebalance' });
    for (let before = -1; before !== this.#elections(); await this.#sleep(settledAfterMs)) before = this.#elections();
    return this.#elections();
  }

  async #prepare(): Promise<Load> {
    const { scheduler } = this.#simulation.world;
    const random = this.#random;
    const send = this.#sender('preparation', 0, 0);
    await fill(send, itemsOf(1));
    const onWatch = (close: () => void): void => void this.#watches.push(close);
    const load = await loads[this.#plan.name]({ random, scheduler, send, scale: 1, onWatch });
    const [lease] = (await leaseEach(send, [leasedKey], () => leaseTtlMs)) as [LeaseId];
    this.#every(leaseTtlMs / 3, (turn) => this.#callAsNeighbour('renewal', turn, calls.renew(lease)));
    this.#every(callEveryMs, (turn) => this.#callAsNeighbour('get', turn, calls.get(anyItem(random, 1))));
    this.#every(callEveryMs, (turn) => this.#callAsNeighbour('set', turn, calls.set(`neighbour/${turn % 50}`)));
    this.#figures.succeeded = 0;
    return load;
  }

  async #runLoad(load: Load): Promise<void> {
    const figures = this.#figures;
    const startedAt = this.#now();
    this.#startCallers('medium', mediumLoad);
    this.#startCallers('heavy', load);
    while (figures.loadMs < loadMsMin || this.#unserved.size > 0) {
      await this.#sleep(50);
      figures.loadMs = Math.round(this.#now() - startedAt);
      if (figures.loadMs <= loadMsMax) continue;
      const [name, failure] = [...this.#unserved][0] ?? [];
      const message = `${this.#unserved.size} callers made no progress in ${loadMsMax} ms, such as ${name}: ${failure}`;
      check(name === undefined, 'starvation', message);
    }
    this.#isLoaded = false;
  }

  async #awaitRecovery(): Promise<void> {
    const stoppedAt = this.#now();
    for (let busyAt = stoppedAt; this.#now() - busyAt < normalForMs; await this.#sleep(50)) {
      const queues = this.#members.flatMap((node) => Object.values(node.readings()?.scheduler ?? {}));
      const waiting = queues.reduce((sum, queue) => sum + queue.waiting, 0);
      const isBusy = waiting + this.#activeCallers > 0;
      busyAt = isBusy ? this.#now() : Math.max(busyAt, this.#slowAt);
      const cause = isBusy ? `${waiting} steps and ${this.#activeCallers} callers wait` : 'the neighbour is slow';
      check(busyAt - stoppedAt <= recoveryMsMax, 'recovery', `${cause} ${recoveryMsMax} ms after the load`);
    }
  }

  #startCallers(kind: string, load: Load): void {
    const countsFrom = this.#now() + warmUpMs;
    const runCaller = async (caller: number): Promise<void> => {
      const name = `${kind} ${caller}`;
      const send = this.#sender(kind, caller % load.clients, caller, load.isOnOneNode === true ? 0 : caller);
      this.#unserved.set(name, 'no call has failed');
      this.#activeCallers += 1;
      do {
        const counts = load.isBurst === true || this.#now() >= countsFrom;
        await load.task(send, caller);
        if (counts) this.#unserved.delete(name);
      } while (this.#isLoaded && load.isBurst !== true);
      this.#activeCallers -= 1;
    };
    for (let caller = 0; caller < load.callers; caller += 1) runCaller(caller).catch(this.#simulation.world.violated);
  }

  #sender(kind: string, client: number, connection: number, node = 0): Send {
    const account = accountOf(this.#plan, kind, client, connection);
    const caller: Caller = { account, node: this.#member(node), timeoutMs: defaults.limits.requestTimeoutMsMax };
    return async (call) => {
      for (;;) {
        const outcome = await sendCall(this.#simulation.world, caller, call);
        this.#figures[outcome.type === call.success ? 'succeeded' : 'failed'] += 1;
        if (outcome.type === call.success) return outcome;
        if (this.#unserved.has(account.connection)) this.#unserved.set(account.connection, JSON.stringify(outcome));
      }
    };
  }

  async #callAsNeighbour(name: string, node: number, call: Call): Promise<void> {
    const account = { owner: 'shared', client: 'neighbour', connection: 'neighbour' };
    const caller = { account, node: this.#member(node), timeoutMs: defaults.limits.requestTimeoutMsDefault };
    const startedAt = this.#now();
    const counted = this.#isLoaded ? 1 : 0;
    this.#activeCallers += counted;
    const outcome = await sendCall(this.#simulation.world, caller, call);
    this.#activeCallers -= counted;
    const ms = Math.round(this.#now() - startedAt);
    this.#figures.slowestMs = Math.max(this.#figures.slowestMs, ms);
    if (ms > normalMsMax + this.#distanceMs) this.#slowAt = this.#now();
    if (outcome.type === call.success) return;
    throw new Violation('neighbour', `the neighbour's ${name} failed: ${JSON.stringify(outcome)}`);
  }

  /** Repeats a call until the run is over, from a random time within the first interval. */
  #every(intervalMs: number, call: (turn: number) => Promise<unknown>): void {
    const { violated } = this.#simulation.world;
    const repeat = async (): Promise<void> => {
      await this.#sleep(this.#random.between(0, intervalMs));
      for (let turn = 0; !this.#isOver; turn += 1) {
        call(turn).catch(violated);
        await this.#sleep(intervalMs);
      }
    };
    repeat().catch(violated);
  }

  /** A transfer of leadership counts too. */
  #elections(): number {
    return this.#members.reduce((sum, node) => sum + (node.readings()?.electionsStarted ?? 0), 0);
  }

  #member(number: number): SimNode {
    return this.#members[number % this.#members.length] as SimNode;
  }

  #now(): number {
    return this.#simulation.world.scheduler.now();
  }

  #sleep(ms: number): Promise<void> {
    return sleep(this.#simulation.world.scheduler, ms);
  }
}

function check(holds: boolean, rule: string, message: string): void {
  if (!holds) throw new Violation(rule, message);
}
