/** Sends the calls of heavy callers and of their neighbour. Each enters a node as through the HTTP server. */
import type { Account } from '../../../../src/cluster/scheduler/account.ts';
import { RequestMemory } from '../../../../src/server/service/memory-budget.ts';
import type { LoadPlan } from '../swarm-parameters.ts';
import { sleep } from '../workload/client.ts';
import { clientContext } from '../workload/context.ts';
import type { SimNode } from '../world/sim-node.ts';
import type { World } from '../world/world.ts';
import type { Call, Outcome } from './calls.ts';

export interface Caller {
  readonly account: Account;
  readonly node: SimNode;
  readonly timeoutMs: number;
}

const clientDelayMs = 0.1;

/** Never resolves if the node's process ends meanwhile. */
export async function sendCall({ scheduler, violated }: World, caller: Caller, call: Call): Promise<Outcome> {
  const { account, node, timeoutMs } = caller;
  await sleep(scheduler, clientDelayMs);
  const kv = node.kv();
  if (kv === undefined) return { type: 'unreachable' };
  const outcome = await new Promise((resolve: (outcome: Outcome & { readonly detail?: string }) => void) => {
    const start = (leftMs: number): Promise<void> => {
      const memory = new RequestMemory(kv.memory);
      const running = node.counted(call.run(kv, { ...clientContext(leftMs), account }, memory));
      return running.finally(() => memory.finish(0)).then(resolve, violated);
    };
    node.receive({ ...call, account, timeoutMs, start, refuse: (detail) => resolve({ type: 'overloaded', detail }) });
  });
  await sleep(scheduler, node.busyMs() + clientDelayMs);
  return outcome;
}

export function accountOf({ callers }: LoadPlan, kind: string, client: number, connection: number): Account {
  return {
    owner: callers === 'owners' ? `${kind} ${client}` : 'shared',
    client: callers === 'connections' ? '' : `${kind} ${client}`,
    connection: `${kind} ${connection}`,
  };
}
