/** How much history nodes keep and buffer for watchers, on virtual time. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import { Random } from '../../tools/simulator/random.ts';
import { Clients } from './clients.ts';
import { Listener } from './listener.ts';
import { Nodes } from './world.ts';

const settings = { raft: { logKeepEntries: 10, logKeepBytes: 2000, compactEntriesMin: 5 } };

async function write(nodes: Nodes, seed: number): Promise<void> {
  await new Clients(nodes, new Random(seed, 'clients')).write(100);
}

test.each(['n1', 'n3'])('history outlasts a failover from %s while n1 leads, and is then released', async (lost) => {
  const nodes = await Nodes.start({ settings });
  await nodes.lead('n1');
  const listener = new Listener(nodes, { type: 'key', bytes: Buffer.from('quiet') });
  await listener.watch(lost);
  // Longer than one lease, so it must have been renewed.
  await nodes.run(70_000);
  nodes.node(lost).kill();
  await nodes.until(() => nodes.leaders().length > 0);
  await write(nodes, 1);
  await nodes.run(25_000);
  await write(nodes, 2);
  await nodes.run(1000);
  expect(await listener.watch('n2')).toBe('watching');
  listener.close();

  await nodes.run(60_000);
  await write(nodes, 3);
  await nodes.run(2000);
  expect(await listener.watch('n2')).toBe('too_old');
});

test('delivery pauses inside a log entry when the buffer of a watcher is full', async () => {
  const nodes = await Nodes.start();
  const listener = new Listener(nodes);
  await listener.watch('n1');
  listener.stuck = true;
  listener.untaken = nodes.world.config.watch.bufferBytesMax - 25;
  const keys = Array.from({ length: 50 }, (_, at) => `k${at}`);
  const put = { type: 'put', value: Buffer.alloc(10), contentType: '', ttlMs: 0, conditions: unconditional } as const;
  const items = keys.map((key) => ({ operation: { ...put, key: Buffer.from(key) }, dedup: undefined }));
  const request = { type: 'write', key: Buffer.from('k0'), body: encodeCommand({ type: 'batch', items }) } as const;
  nodes.world.scheduler.maySettlePromises();
  await nodes.done(nodes.node('n1').execute(request, { route: 'forward', deadlineAt: nodes.now() + 3000, hops: 0 }));
  await nodes.run(500);
  expect(listener.told).toHaveLength(3);
  listener.unstick();
  await nodes.run(500);
  expect(listener.told).toEqual(keys.map((key) => `put ${key}`));
});
