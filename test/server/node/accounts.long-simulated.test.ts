/** Work that a node passes to a leader is charged to its caller there. Whole nodes in virtual time. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RangeQueue } from '../../../src/cluster/scheduler/range-queue.ts';
import { WriteQueue } from '../../../src/cluster/scheduler/write-queue.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { put } from '../../core/kv/partition.ts';
import { Client, context as anonymous, p2, start } from './lease-world.ts';
import { p1 } from './world.ts';

const account = { owner: 'owner', client: 'client', connection: '7' };
const context = { ...anonymous, account };

test.each(['n1', 'n2', 'n3'])('through %s', async (name) => {
  const [nodes] = await start();
  const client = new Client(nodes, name);
  const { kv } = client;
  const memory = () => new RequestMemory(kv.memory);
  const puts = [...client.keysIn(p1, 1), ...client.keysIn(p2, 1)].map((key) => put(key, 'x'));
  const lease = await client.grant();
  const query = { from: Buffer.alloc(0), to: undefined, reverse: false, keysOnly: false };
  const prefix = puts[0]!.key;
  const calls: Record<string, () => Promise<unknown>> = {
    batch: () => kv.batch(puts, context, memory()),
    scan: () => kv.scanPage({ query, limit: 10 }, context, memory()),
    count: () => kv.count({ range: query, cursor: undefined, mayBeAbandoned: () => false }, context),
    deletePrefix: () => kv.deletePrefix({ prefix, cursor: undefined, mayBeAbandoned: () => false }, context),
    revoke: () => kv.leases.revoke(lease, context),
    transaction: () => kv.transaction({ type: 'transaction', compare: [], then: puts, otherwise: [] }, context),
  };
  const reads = vi.spyOn(RangeQueue.prototype, 'maybeTake');
  const writes = vi.spyOn(WriteQueue.prototype, 'add');
  onTestFinished(() => void vi.restoreAllMocks());
  for (const [call, run] of Object.entries(calls)) {
    vi.clearAllMocks();
    await client.done(run());
    const charged = [...reads.mock.calls, ...writes.mock.calls].map(([step]) => JSON.stringify(step.account));
    expect([call, new Set(charged)]).toEqual([call, new Set([JSON.stringify(account)])]);
  }
});
