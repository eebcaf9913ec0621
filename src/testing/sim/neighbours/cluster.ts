/** Three nodes with default settings and one processor each. Requests enter them as through the HTTP server. */
import type { Account } from '../../../cluster/scheduler/account.ts';
import { defaults } from '../../../config/config.ts';
import type { ComposedNode } from '../../../server/node/composition.ts';
import { RequestMemory } from '../../../server/service/memory-budget.ts';
import { TrafficWorld, type TrafficWorldOptions } from '../traffic/world.ts';
import { clientContext } from '../workload/context.ts';
import type { Call, Outcome } from './calls.ts';
import { costs } from './costs.ts';
import { timedMachine } from './machine.ts';
import { Processor } from './processor.ts';

export interface Caller {
  readonly account: Account;
  /** The number of the node that it calls, modulo `nodeCount`. */
  readonly node: number;
  readonly timeoutMs: number;
}

export const nodeCount = 3;
const clientDelayMs = 0.1;

export class TimedCluster {
  readonly world: TrafficWorld;
  readonly #processors: Processor[] = [];

  constructor(options: Pick<TrafficWorldOptions, 'seed' | 'partitions' | 'roundTripMs'>) {
    this.world = new TrafficWorld({
      ...options,
      nodes: nodeCount,
      machine: (scheduler, onFailure) => {
        const processor = new Processor(scheduler);
        this.#processors.push(processor);
        return timedMachine(processor, onFailure);
      },
    });
  }

  async send(caller: Caller, call: Call): Promise<Outcome> {
    const { world } = this;
    const processor = this.#processors[caller.node % nodeCount] as Processor;
    const node = world.nodes()[caller.node % nodeCount] as ComposedNode;
    await world.sleep(clientDelayMs);
    await new Promise<void>(processor.input);
    processor.spend(costs.receive);
    node.services.scheduler.requests.begin(caller.account);
    const outcome = await serve(node, processor, caller, call);
    node.services.scheduler.requests.end(caller.account);
    processor.spend(costs.respond);
    await world.sleep(processor.busyMs() + clientDelayMs);
    return outcome;
  }
}

/** Follows `server/http/server/gate.ts` and `scheduling.ts`. */
function serve({ services }: ComposedNode, processor: Processor, caller: Caller, call: Call): Promise<Outcome> {
  const { kv, scheduler } = services;
  const { account, timeoutMs } = caller;
  const { work, bytes = 0, isRenewal = false } = call;
  const arrivedAt = processor.clock.monotonicMs();
  return new Promise((resolve: (outcome: Outcome & { readonly detail?: string }) => void, reject) => {
    const refuse = (detail: string): void => resolve({ type: 'overloaded', detail });
    const start = (): void => {
      const leftMs = timeoutMs - Math.floor(processor.clock.monotonicMs() - arrivedAt);
      const memory = new RequestMemory(kv.memory);
      processor.spend(costs.start + bytes * costs.byte);
      const running = call.run(kv, { ...clientContext(leftMs), account }, memory);
      running.finally(() => memory.finish(0)).then(resolve, reject);
    };
    const reason = scheduler.requests.overload(account, isRenewal);
    if (reason !== undefined) return refuse(reason);
    if (isRenewal || scheduler.requests.maybeStart(account, work)) return start();
    const giveUpAt = arrivedAt + Math.min(timeoutMs, defaults.limits.receiveTimeoutMs) / 2;
    scheduler.requests.wait({ account, giveUpAt, start, refuse, ...work });
  });
}
