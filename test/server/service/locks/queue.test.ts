/** A node's copy of a lock's queue, which may lag behind the partition. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import { formatLeaseId } from '../../../../src/core/kv/leases.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { Leases } from '../../../../src/server/service/leases/leases.ts';
import { contenderKey, lockPrefix } from '../../../../src/server/service/locks/names.ts';
import { probe } from '../../../../src/server/service/locks/probe.ts';
import { ContenderQueues } from '../../../../src/server/service/locks/queues.ts';
import { MemoryBudget } from '../../../../src/server/service/memory-budget.ts';
import type { WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { del, Partition, put } from '../../../core/kv/partition.ts';
import { grant, noLeader, p1, scriptedPorts, serve } from '../scripted-ports.ts';

const holder = contenderKey('l', 'holder');

/** The lock is held, and the copy shows that. It gets no later change unless `copy` is called. */
function start(unreadable?: (key: Uint8Array) => boolean) {
  const partition = new Partition();
  let sink!: WatchSink;
  const execute = (request: KvRequest): KvOutcome =>
    request.type === 'read' && unreadable?.(request.key) === true ? noLeader : serve(partition, request);
  const ports = scriptedPorts(execute, {
    watch: ({ begin }) => {
      sink = begin();
      return Promise.resolve({ type: 'watching', close: () => undefined });
    },
  });
  const queues = new ContenderQueues(ports, new MemoryBudget(ports.limits));
  const { queue } = queues.open(lockPrefix('l'), '');
  const enqueue = (key: Buffer) => {
    partition.apply(put(key.toString(), ''));
    return { key, ...partition.records.get(key.toString())! };
  };
  const copy = (place: ReturnType<typeof enqueue>) => sink.event({ type: 'put', ...place }, p1, '');
  copy(enqueue(holder));
  sink.synced('');
  const lease = grant(partition);
  const tryLock = () =>
    probe({ ports, leases: new Leases(ports, allowAll), queues, context: clientContext(5000), name: 'l', lease });
  return { partition, queue, enqueue, copy, lease, tryLock };
}

test('a key that is written again moves to the end of the queue', () => {
  const { queue, enqueue, copy } = start();
  const waiter = enqueue(contenderKey('l', 'waiter'));
  const rewritten = enqueue(holder);
  for (const place of [waiter, rewritten]) copy(place);
  expect([queue.standing(waiter), queue.standing(rewritten)]).toEqual(['first', 'waiting']);
});

describe('a try', () => {
  test('is refused from reads alone while the holder exists', async () => {
    expect(await start().tryLock()).toMatchObject({ code: 'lock_held' });
  });

  test('goes on if the holder in the copy has released the lock', async () => {
    const { partition, tryLock } = start();
    partition.apply(del(holder.toString()));
    expect(await tryLock()).toBeUndefined();
  });

  test('goes on if the caller has a key from an earlier request, which the copy lacks', async () => {
    const { enqueue, lease, tryLock } = start();
    enqueue(contenderKey('l', formatLeaseId(lease)));
    expect(await tryLock()).toBeUndefined();
  });
});

test("a try is not told that the lock is held if the holder's key or its own cannot be read", async () => {
  expect(await start((key) => holder.equals(key)).tryLock()).toMatchObject({ code: 'no_leader' });
  expect(await start((key) => !holder.equals(key)).tryLock()).toBeUndefined();
});

test('a new place of the first key is not first while the copy shows the old one', () => {
  const { queue, enqueue } = start();
  expect(queue.standing(enqueue(holder))).toBe('unseen');
});

test('all earlier places are ahead of a waiter, and no later one', () => {
  const { queue, enqueue, copy } = start();
  const places = ['a', 'b', 'c', 'd'].map((id) => enqueue(contenderKey('l', id)));
  for (const place of places) copy(place);
  const ahead = Array.from(queue.ahead(places[2]!), ({ key }) => key);
  expect(ahead).toEqual([places[1]!.key, holder, places[0]!.key]);
});
