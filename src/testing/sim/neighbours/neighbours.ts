/** One run of a heavy load beside a light caller, the neighbour. The seed determines everything. */
import type { Account } from '../../../cluster/scheduler/account.ts';
import { defaults } from '../../../config/config.ts';
import type { LeaseId } from '../../../core/kv/leases.ts';
import { Random } from '../random.ts';
import { Violation } from '../violation.ts';
import { calls, type Call } from './calls.ts';
import { TimedCluster, type Caller } from './cluster.ts';
import { anyItem, fill, itemCount, keysOf, leaseEach, loadNames, loads, mediumLoad } from './loads.ts';
import type { Load, LoadName, Send } from './loads.ts';

export interface Scenario {
  readonly load: LoadName;
  readonly partitions: number;
  readonly roundTripMs: number;
  /** How the heavy clients differ. The neighbour has a client id, and shares their owner if they have only one. */
  readonly callers: 'owners' | 'clients' | 'connections';
}

export interface NeighboursReport {
  readonly scenario: Scenario;
  readonly violation: Violation | undefined;
  /** How long the load lasted, and how many of its calls and those of the medium callers succeeded and failed. */
  readonly heavy: { ms: number; succeeded: number; failed: number };
  /** The neighbour's slowest call. */
  readonly slowestMs: number;
}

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

export async function simulateNeighbours(seed: number, fixed: Partial<Scenario> = {}): Promise<NeighboursReport> {
  const random = new Random(seed, 'scenario');
  const scenario: Scenario = {
    load: random.pick(loadNames),
    partitions: random.pick([1, 3, 12]),
    roundTripMs: random.pick([0.3, 0.3, 5, 40]),
    callers: random.pick(['owners', 'clients', 'connections'] as const),
    ...fixed,
  };
  const run = new NeighboursRun(seed, scenario);
  const violation = await run.run().then(
    () => undefined,
    (error: unknown) => Violation.of(error),
  );
  return { scenario, violation, heavy: run.heavy, slowestMs: run.slowestMs };
}

class NeighboursRun {
  readonly heavy = { ms: 0, succeeded: 0, failed: 0 };
  slowestMs = 0;
  readonly #scenario: Scenario;
  readonly #random: Random;
  readonly #cluster: TimedCluster;
  /** The heavy and medium callers that have not made their progress yet, each with its last failure. */
  readonly #unserved = new Map<string, string>();
  /** The heavy and medium callers that have not stopped, and the calls that the neighbour began beside them. */
  #activeCallers = 0;
  #isLoaded = true;
  /** When a call of the neighbour last took longer than normal. */
  #slowAt = 0;

  constructor(seed: number, scenario: Scenario) {
    this.#scenario = scenario;
    this.#random = new Random(seed, 'callers');
    this.#cluster = new TimedCluster({ seed, ...scenario });
  }

  async run(): Promise<void> {
    const { world } = this.#cluster;
    await world.start();
    await world.settle();
    const elections = this.#elections();
    const checkLeaders = (): void => check(this.#elections() === elections, 'election', 'the load caused an election');
    world.every(100, async () => checkLeaders());
    await world.complete(this.#prepare().then((load) => this.#runLoad(load)));
    await world.complete(this.#awaitRecovery());
    await world.complete(this.#callAsNeighbour('get of its leased key', 0, calls.get(leasedKey)));
    checkLeaders();
    // This comes last, so that a run reports the worst harm.
    const isQuick = this.slowestMs <= loadedMsMax + roundTripsMax * this.#scenario.roundTripMs;
    check(isQuick, 'latency', `a call of the neighbour took ${this.slowestMs} ms`);
  }

  async #prepare(): Promise<Load> {
    const { world } = this.#cluster;
    const send = this.#sender('preparation', 0, 0);
    await fill(send, keysOf('item/', itemCount));
    const preparation = {
      random: this.#random,
      send,
      nowMs: () => world.now(),
      sleep: (ms: number) => world.sleep(ms),
    };
    const load = await loads[this.#scenario.load](preparation);
    const [lease] = (await leaseEach(send, [leasedKey], () => leaseTtlMs)) as [LeaseId];
    world.every(leaseTtlMs / 3, (turn) => this.#callAsNeighbour('renewal', turn, calls.renew(lease)));
    world.every(callEveryMs, (turn) => this.#callAsNeighbour('get', turn, calls.get(anyItem(this.#random))));
    world.every(callEveryMs, (turn) => this.#callAsNeighbour('set', turn, calls.set(`neighbour/${turn % 50}`)));
    this.heavy.succeeded = 0;
    return load;
  }

  async #runLoad(load: Load): Promise<void> {
    const { world } = this.#cluster;
    const startedAt = world.now();
    this.#startCallers('medium', mediumLoad);
    this.#startCallers('heavy', load);
    while (this.heavy.ms < loadMsMin || this.#unserved.size > 0) {
      await world.sleep(50);
      this.heavy.ms = Math.round(world.now() - startedAt);
      if (this.heavy.ms <= loadMsMax) continue;
      const [name, failure] = [...this.#unserved][0] ?? [];
      const message = `${this.#unserved.size} callers made no progress in ${loadMsMax} ms, such as ${name}: ${failure}`;
      check(name === undefined, 'starvation', message);
    }
    this.#isLoaded = false;
  }

  async #awaitRecovery(): Promise<void> {
    const { world } = this.#cluster;
    const stoppedAt = world.now();
    for (let busyAt = stoppedAt; world.now() - busyAt < normalForMs; await world.sleep(50)) {
      const queues = world.nodes().flatMap((node) => Object.values(node.readings().scheduler));
      const waiting = queues.reduce((sum, queue) => sum + queue.waiting, 0);
      const isBusy = waiting + this.#activeCallers > 0;
      busyAt = isBusy ? world.now() : Math.max(busyAt, this.#slowAt);
      const cause = isBusy ? `${waiting} steps and ${this.#activeCallers} callers wait` : 'the neighbour is slow';
      check(busyAt - stoppedAt <= recoveryMsMax, 'recovery', `${cause} ${recoveryMsMax} ms after the load`);
    }
  }

  #startCallers(kind: string, load: Load): void {
    const { world } = this.#cluster;
    const countsFrom = world.now() + warmUpMs;
    const runCaller = async (caller: number): Promise<void> => {
      const name = `${kind} ${caller}`;
      const send = this.#sender(kind, caller % load.clients, caller, load.isOnOneNode === true ? 0 : caller);
      this.#unserved.set(name, 'no call has failed');
      this.#activeCallers += 1;
      do {
        const counts = load.isBurst === true || world.now() >= countsFrom;
        await load.task(send, caller);
        if (counts) this.#unserved.delete(name);
      } while (this.#isLoaded && load.isBurst !== true);
      this.#activeCallers -= 1;
    };
    for (let caller = 0; caller < load.callers; caller += 1) {
      runCaller(caller).catch((error: unknown) => world.fail(error));
    }
  }

  #sender(kind: string, client: number, connection: number, node = 0): Send {
    const { callers } = this.#scenario;
    const account: Account = {
      owner: callers === 'owners' ? `${kind} ${client}` : 'shared',
      client: callers === 'connections' ? '' : `${kind} ${client}`,
      connection: `${kind} ${connection}`,
    };
    const caller: Caller = { account, node, timeoutMs: defaults.limits.requestTimeoutMsMax };
    return async (call) => {
      for (;;) {
        const outcome = await this.#cluster.send(caller, call);
        this.heavy[outcome.type === call.success ? 'succeeded' : 'failed'] += 1;
        if (outcome.type === call.success) return outcome;
        if (this.#unserved.has(account.connection)) this.#unserved.set(account.connection, JSON.stringify(outcome));
      }
    };
  }

  async #callAsNeighbour(name: string, node: number, call: Call): Promise<void> {
    const { world } = this.#cluster;
    const account = { owner: 'shared', client: 'neighbour', connection: 'neighbour' };
    const timeoutMs = defaults.limits.requestTimeoutMsDefault;
    const startedAt = world.now();
    const counted = this.#isLoaded ? 1 : 0;
    this.#activeCallers += counted;
    const outcome = await this.#cluster.send({ account, node, timeoutMs }, call);
    this.#activeCallers -= counted;
    const ms = Math.round(world.now() - startedAt);
    this.slowestMs = Math.max(this.slowestMs, ms);
    if (ms > normalMsMax + roundTripsMax * this.#scenario.roundTripMs) this.#slowAt = world.now();
    if (outcome.type === call.success) return;
    throw new Violation('neighbour', `the neighbour's ${name} failed: ${JSON.stringify(outcome)}`);
  }

  /** A transfer of leadership counts too. */
  #elections(): number {
    return this.#cluster.world.nodes().reduce((sum, node) => sum + node.readings().electionsStarted, 0);
  }
}

function check(holds: boolean, rule: string, message: string): void {
  if (!holds) throw new Violation(rule, message);
}
