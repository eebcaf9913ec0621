/** Applications that reach the cluster before its restore has ended, and the scan of the restored keys at the end. */
import { unconditional, type ValueRecord } from '../../../../../src/core/kv/types.ts';
import type { KvService } from '../../../../../src/server/service/kv-service.ts';
import type { RequestMemory } from '../../../../../src/server/service/memory-budget.ts';
import { linearizable } from '../../../../../src/server/service/stale-reads.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import type { Random } from '../../random.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { call, outcomeOf, pickReady, prefixQuery, putBytes, sleep } from '../../workload/client.ts';
import { clientContext } from '../../workload/context.ts';
import type { ServiceCallOptions } from '../../workload/service-call.ts';
import { restoredKeys, restoredPrefix } from './files.ts';
import type { RestoreChecker } from './restore-checker.ts';

const getTimeoutMs = 1000;
const anyAge = { level: 'stale', stalenessMsMax: Infinity } as const;
const strayKey = Buffer.from('before-restore');

export class EarlyClients {
  readonly #simulation: Simulation;
  readonly #options: ServiceCallOptions;
  readonly #checker: RestoreChecker;

  constructor(simulation: Simulation, random: Random, checker: RestoreChecker) {
    this.#simulation = simulation;
    this.#options = { ...simulation.world, random };
    this.#checker = checker;
  }

  /** Reads one of the keys that the files may have, through any node. */
  async get(): Promise<void> {
    const { random } = this.#options;
    const key = random.pick(restoredKeys);
    const isStale = random.chance(0.3);
    const check = this.#checker.beginGet(key, isStale);
    const consistency = isStale ? anyAge : linearizable;
    const outcome = await call(this.#options, {
      node: random.pick(this.#simulation.nodes),
      waitMs: 2 * getTimeoutMs,
      run: (kv) => outcomeOf((caller) => kv.get(Buffer.from(key), consistency, clientContext(getTimeoutMs), caller)),
    });
    if (outcome !== undefined && 'record' in outcome) check(outcome.record);
  }

  /** The put is either refused or prevents a restore, until the key has been deleted. */
  async putAndDelete(): Promise<void> {
    const { scheduler, random } = this.#options;
    const { nodes } = this.#simulation;
    await putBytes(this.#options, pickReady(random, nodes), strayKey, 8);
    await sleep(scheduler, random.magnitude(10, 1000));
    const remove = { type: 'delete', key: strayKey, conditions: unconditional } as const;
    await call(this.#options, {
      node: pickReady(random, nodes),
      waitMs: 2 * getTimeoutMs,
      run: (kv) => outcomeOf((caller) => kv.write(remove, clientContext(getTimeoutMs), caller)),
    });
  }

  /** Resolves with whether the scan was complete, and so could be checked. */
  async scan(timeoutMs: number): Promise<boolean> {
    const run = async (kv: KvService, memory: RequestMemory): Promise<Map<string, ValueRecord> | undefined> => {
      const request = { query: prefixQuery(Buffer.from(restoredPrefix)), limit: undefined };
      const stream = kv.scanStream(request, clientContext(timeoutMs), memory);
      if (stream.type === 'refused') return undefined;
      const contents = new Map<string, ValueRecord>();
      for await (const event of stream.events) {
        if (event.type === 'failed') return undefined;
        if (event.type === 'items') for (const { key, record } of event.items) contents.set(textOf(key), record);
      }
      return contents;
    };
    const node = pickReady(this.#options.random, this.#simulation.nodes);
    const contents = await call(this.#options, { node, waitMs: 2 * timeoutMs, run });
    if (contents !== undefined) this.#checker.scanned(contents);
    return contents !== undefined;
  }
}
