/**
 * One client overwrites a few keys, and others read them through any node with `consistency=stale` or `fallback=stale`.
 * `staleness-checker.ts` judges the results, and `catch-up-checker.ts` their origin. This file checks that the reads are
 * available: a node with a replica serves an unbounded one without a leader, and after the faults every ready node serves
 * the latest value within a bound.
 */
import { keyHash } from '../../../../../src/core/kv/key-hash.ts';
import { ownsKey } from '../../../../../src/core/kv/range-record.ts';
import { unconditional } from '../../../../../src/core/kv/types.ts';
import type { KeyOutcome, KvService } from '../../../../../src/server/service/kv-service.ts';
import type { Consistency } from '../../../../../src/server/service/stale-reads.ts';
import type { Happened } from '../../counters.ts';
import type { Random } from '../../random.ts';
import { availableWithinMs } from '../../recovery-bounds.ts';
import type { Simulation, ProtocolHooks } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import { call, outcomeOf, pickReady, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Protocol } from '../protocol.ts';
import { CatchUpChecker } from './catch-up-checker.ts';
import { StalenessChecker } from './staleness-checker.ts';
import { WrittenKey } from './written-key.ts';

export const staleReads: Protocol = {
  seedShare: 0.3,
  create: (simulation, random) => new StaleReadClients(simulation, random),
};

const unbounded: Consistency = { level: 'stale', stalenessMsMax: Infinity };
/** Well above the 300 ms for which a healthy follower can lag. */
const finalBoundMs = 1000;
/** A node that has just started is read this often for a while, because it knows the least about the time. */
const afterStartEveryMs = 100;
const afterStartMs = 3000;
const pollMs = 100;

class StaleReadClients implements ProtocolHooks {
  readonly #simulation: Simulation;
  readonly #random: Random;
  readonly #checker: StalenessChecker;
  readonly #catchUps: CatchUpChecker;
  readonly #keys: readonly WrittenKey[];
  readonly #counts = { staleReads: 0, outdatedReads: 0, tooStale: 0 };
  #isRunning = false;

  constructor(simulation: Simulation, random: Random) {
    this.#simulation = simulation;
    this.#random = random;
    this.#checker = new StalenessChecker(simulation);
    this.#catchUps = new CatchUpChecker(simulation);
    this.#keys = Array.from({ length: random.whole(1, 3) }, (_, index) => new WrittenKey(`~stale/${index}`));
    for (const node of simulation.nodes) node.startHooks.push({ composed: () => this.#readAfterStart(node) });
  }

  start(): void {
    const { nodes } = this.#simulation;
    const random = this.#random;
    this.#isRunning = true;
    this.#repeat(random.magnitude(300, 2000), () => this.#write(random.pick(this.#keys)));
    // Reads wake a quiesced group, so some runs have few of them.
    this.#repeat(random.magnitude(100, 1000), () =>
      this.#read(random.pick(nodes), random.pick(this.#keys), this.#drawConsistency()),
    );
  }

  stop(): void {
    this.#isRunning = false;
  }

  async check(): Promise<void> {
    const { world, nodes, hasFailed, run } = this.#simulation;
    const key = this.#random.pick(this.#keys);
    const waiting = new Set(nodes);
    const readUntilFresh = async (node: SimNode): Promise<void> => {
      while (node.admin()?.readiness().ready === true) {
        const outcome = await this.#read(node, key, { level: 'stale', stalenessMsMax: finalBoundMs });
        if (outcome?.type === 'stale_value' && key.outdatedAt(outcome.record) === Infinity) break;
        await sleep(world.scheduler, pollMs);
      }
      waiting.delete(node);
    };
    for (const node of nodes) readUntilFresh(node).catch(world.violated);
    const boundMs = 2 * availableWithinMs(this.#simulation) + 2 * this.#simulation.swarm.requestTimeoutMs;
    for (let waitedMs = 0; waiting.size > 0 && !hasFailed(); waitedMs += pollMs) {
      if (waitedMs > boundMs) {
        const names = [...waiting].map(({ nodeId }) => nodeId).join(', ');
        throw new Violation(
          'stale reads',
          `${key.name} cannot be read fresh through ${names} after all faults have ended`,
        );
      }
      await run(pollMs);
    }
  }

  counters(): Partial<Happened> {
    return this.#counts;
  }

  /** Does not wait for `work`, so that a paused node does not hold up the calls to the others. */
  #repeat(everyMs: number, work: () => Promise<unknown>, untilMs = Infinity): void {
    const { scheduler, violated } = this.#simulation.world;
    scheduler.after(this.#random.exponential(everyMs), () => {
      if (!this.#isRunning || scheduler.now() > untilMs) return;
      work().catch(violated);
      this.#repeat(everyMs, work, untilMs);
    });
  }

  #readAfterStart(node: SimNode): void {
    const untilMs = this.#simulation.world.scheduler.now() + afterStartMs;
    this.#repeat(afterStartEveryMs, () => this.#read(node, this.#random.pick(this.#keys), unbounded), untilMs);
  }

  #drawConsistency(): Consistency {
    const random = this.#random;
    const stalenessMsMax = random.chance(0.4) ? Infinity : Math.floor(random.magnitude(20, 5000));
    return { level: random.chance(0.15) ? 'fallback' : 'stale', stalenessMsMax };
  }

  async #write(key: WrittenKey): Promise<void> {
    const { world, nodes } = this.#simulation;
    await this.#call(pickReady(this.#random, nodes), async (kv, timeoutMs) => {
      const value = key.beginWrite();
      const put = {
        key: key.bytes,
        value: Buffer.from(`${value}`),
        contentType: '',
        ttlMs: 0,
        conditions: unconditional,
      };
      const outcome = await outcomeOf((caller) => kv.write({ type: 'put', ...put }, clientContext(timeoutMs), caller));
      let wrong: string | undefined;
      if (outcome.type === 'done' && outcome.result.type === 'put') {
        wrong = key.acknowledged(value, outcome.result.revision, world.scheduler.now());
      } else if (outcome.type !== 'unknown' && outcome.type !== 'in_progress') wrong = key.refused(value);
      if (wrong !== undefined) throw new Violation('stale reads', `under ${key.name}, ${wrong}`);
      return outcome;
    });
  }

  #read(node: SimNode, key: WrittenKey, consistency: Consistency): Promise<KeyOutcome | undefined> {
    const { scheduler, trace } = this.#simulation.world;
    return this.#call(node, async (kv, timeoutMs) => {
      const read = { key, consistency, sinceMs: scheduler.now() };
      const mustServe =
        consistency.level === 'stale' &&
        consistency.stalenessMsMax === Infinity &&
        holdsKey(this.#simulation, node, key);
      const checkOrigin = consistency.level === 'stale' ? this.#catchUps.begin(node, key) : undefined;
      const outcome = await outcomeOf((caller) => kv.get(key.bytes, consistency, clientContext(timeoutMs), caller));
      trace.text(outcome.type);
      trace.note(() => `stale read of ${key.name} at ${node.nodeId}: ${JSON.stringify(outcome)}`);
      this.#checker.responded(read, outcome);
      checkOrigin?.(outcome);
      const isUnavailable = outcome.type === 'no_leader' || outcome.type === 'too_stale';
      if (isUnavailable && mustServe && holdsKey(this.#simulation, node, key)) {
        throw new Violation('stale reads', `${node.nodeId} has a replica of ${key.name}, but says: ${outcome.detail}`);
      }
      if (outcome.type === 'too_stale') this.#counts.tooStale += 1;
      if (outcome.type !== 'stale_value') return outcome;
      this.#counts.staleReads += 1;
      if (key.outdatedAt(outcome.record) < read.sinceMs) this.#counts.outdatedReads += 1;
      return outcome;
    });
  }

  #call(
    node: SimNode,
    run: (kv: KvService, timeoutMs: number) => Promise<KeyOutcome>,
  ): Promise<KeyOutcome | undefined> {
    const { world, swarm } = this.#simulation;
    const timeoutMs = swarm.requestTimeoutMs;
    return call({ ...world, random: this.#random }, { node, waitMs: 2 * timeoutMs, run: (kv) => run(kv, timeoutMs) });
  }
}

/** Whether the node has a running replica, with a state, of the partition that it believes to own the key. */
function holdsKey({ world }: Simulation, node: SimNode, key: WrittenKey): boolean {
  const { id } = world.map.partitionOf(keyHash(key.bytes));
  const replica = node.map()?.partitionOf(keyHash(key.bytes)).id === id ? node.replica(id) : undefined;
  if (replica === undefined || replica.removed || replica.isStopped || replica.machineState().appliedIndex === 0)
    return false;
  return ownsKey(replica.range(), key.bytes);
}
