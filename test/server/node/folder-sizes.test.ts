/** The read on which the sizes of folders rest. */
import { expect, test } from 'vitest';
import type { PartitionId } from '../../../src/core/ports/ids.ts';
import { SplitWorld } from './split-world.ts';
import { put } from '../../core/kv/partition.ts';

test('every node gets the sizes of values without the values', async () => {
  const world = await SplitWorld.start();
  const { nodes } = world;
  await world.batch([put('a', ''), put('b', 'x'.repeat(5000))]);
  const bounds = { from: Buffer.alloc(0), to: undefined, limit: 10, bytesMax: 100 };
  const range = { ...bounds, reverse: false, keysOnly: false, sizesOnly: true } as const;
  const values = [0, 5000].map((valueBytes) => ({ valueBytes, record: { value: Buffer.alloc(0) } }));
  for (const node of nodes.all) {
    const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 5000 } as const;
    const read = node.servicePorts()!.backend.execute({ type: 'range', partition: 1 as PartitionId, range }, options);
    expect(await world.client.done(node.counted(read))).toMatchObject({ page: { values } });
  }
});
