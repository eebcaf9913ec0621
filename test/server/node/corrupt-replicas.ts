/** Three nodes, some with corrupt records in their tables. */
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes } from './world.ts';

export const scrub = {
  everyMs: 1000,
  retryMs: 200,
  askEveryMs: 50,
  trapTimeoutMs: 500,
  askTimeoutMs: 300,
  silenceMs: 1000,
};

/** Three nodes with 40 keys, all flushed to tables. */
export async function startDamageable(): Promise<Nodes> {
  const nodes = await Nodes.start({ settings: { scrub } });
  await new Clients(nodes, new Random(1, 'clients')).write(40);
  await nodes.run(500);
  for (const { nodeId } of nodes.all) await nodes.restart(nodeId);
  // By then all are connected again.
  await nodes.run(500);
  await nodes.lead('n1');
  return nodes;
}

/** Flips a bit in the stored record, so that the next read detects corruption. */
export function turnBit(nodes: Nodes, name: string, key = 'key-7'): void {
  nodes.rot(name, key, (stored) => {
    const turned = Buffer.from(stored);
    turned.writeUInt8(turned.readUInt8(3) ^ 1, 3);
    return turned;
  });
}

/** Returns the node that serves the read. */
export async function staleRead(nodes: Nodes, at: string, key: string): Promise<string> {
  nodes.world.scheduler.maySettlePromises();
  const request = { type: 'stale', key: Buffer.from(key), stalenessMsMax: Infinity } as const;
  const asked = nodes.node(at).execute(request, { route: 'forward', deadlineAt: nodes.now() + 1500, hops: 0 });
  const origins: string[] = [];
  void asked.then((answer) => origins.push('origin' in answer ? answer.origin.nodeId : answer.type));
  await nodes.until(() => origins.length > 0);
  return origins[0] ?? '';
}
