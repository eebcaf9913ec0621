/** A node returns after an outage and catches up slowly, while a client reads through it. */
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { NodeTransport } from '../../../src/server/node/parts.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Nodes, p1, type NodesOptions } from './world.ts';

const keys = 200;

/**
 * Reads the last key that n3 has missed, from when n3 reaches its leader until it has caught up. Returns the distinct
 * results, in order.
 */
export async function readWhileCatchingUp(settings: NodesOptions['settings'] = {}): Promise<readonly string[]> {
  const nodes = await Nodes.start({ settings, distanceMs: () => 5 });
  await nodes.lead('n1');
  await nodes.run(500);
  const node = nodes.node('n3');
  node.kill();
  await new Clients(nodes, new Random(1, 'clients')).write(keys);
  await nodes.run(5000);
  let transport: NodeTransport | undefined;
  node.startHooks.push({
    parts: ({ startTransport }) => ({ startTransport: async (binding) => (transport = await startTransport(binding)) }),
  });
  node.start();
  await nodes.until(() => transport?.connected('n1' as NodeId) === true && node.replica(p1) !== undefined);
  const results = new Set<string>();
  for (let isLast = false; !isLast;) {
    isLast = node.admin()?.readiness().ready === true && !nodes.replica('n3').isCatchingUp;
    nodes.world.scheduler.maySettlePromises();
    const request = { type: 'stale', key: Buffer.from(`key-${keys}`), stalenessMsMax: Infinity } as const;
    const reading = node.execute(request, { route: 'forward', deadlineAt: nodes.now() + 5000, hops: 0 });
    const { outcome } = await nodes.done(reading);
    if (outcome.type !== 'stale_value') return [...results, outcome.type];
    results.add(`${outcome.record ? 'found' : 'missing'} ${outcome.origin.nodeId === 'n3' ? 'locally' : 'at a peer'}`);
    await nodes.run(5);
  }
  return [...results];
}
