/** Writes that wait between the router and the log while what they rely on changes, on whole nodes in virtual time. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { KvOutcome, KvRequest, RequestOptions } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { HostedReplicas } from '../../../src/cluster/host/hosted-replicas.ts';
import { metadataPartition } from '../../../src/cluster/map/records.ts';
import { nodeAccount } from '../../../src/cluster/scheduler/account.ts';
import { WriteQueue } from '../../../src/cluster/scheduler/write-queue.ts';
import { increment, put } from '../../core/kv/partition.ts';
import { started, write } from './backup-world.ts';
import { backendOf, deletePrefix, serviceWith } from './deposed-world.ts';
import { deleteWithDelayedPage, deleteWithHeldPage, holds, pageKeys, startWithKeys } from './held-world.ts';
import { list, readKey } from './read-world.ts';
import { p1, type Nodes } from './world.ts';

/** Too large to pass the write queue as a light write. */
const padding = Array.from({ length: 20 }, (_, index) => ({ operation: put(`other/${index}`, ''), dedup: undefined }));

function startIncrement(nodes: Nodes, timeoutMs: number): Promise<KvOutcome> {
  const body = encodeCommand({ type: 'batch', items: [{ operation: increment('n'), dedup: undefined }, ...padding] });
  const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + timeoutMs } as const;
  return started(nodes, 'n1', backendOf(nodes, 'n1').execute({ type: 'write', partition: p1, body }, options));
}

test('a write of the metadata group passes a write queue that refuses all others', async () => {
  const nodes = await startWithKeys();
  const add = vi.spyOn(WriteQueue.prototype, 'add').mockImplementation(({ refuse }) => refuse('the node is full'));
  onTestFinished(() => add.mockRestore());
  const outcomes = [metadataPartition, p1].map((partition) => {
    const leader = ['n1', 'n2', 'n3'].map((name) => nodes.node(name).replica(partition)!).find(({ leads }) => leads)!;
    const body = encodeCommand({ type: 'sweep', expire: [], forget: [] });
    return new Promise((answer) => leader.submit({ body }, { deadlineAt: Infinity, account: nodeAccount, answer }));
  });
  expect((await nodes.done(Promise.all(outcomes))).outcome).toMatchObject([{ type: 'done' }, { type: 'overloaded' }]);
});

describe.each(Object.entries(holds))('in %s', (_place, hold) => {
  test('a delegated page is not appended after its term, although the same node leads again', async () => {
    expect(await deleteWithHeldPage(hold)).toEqual({
      outcome: { type: 'deleted', deleted: pageKeys.length },
      appended: 0,
      keys: pageKeys.length,
    });
  });

  test('an ordinary write that outlasts its term is routed again, and applied once', async () => {
    const nodes = await startWithKeys();
    const release = hold(nodes);
    await nodes.run(1);
    const perform = vi.spyOn(HostedReplicas.prototype, 'perform');
    onTestFinished(() => perform.mockRestore());
    const writing = startIncrement(nodes, 5000);
    await nodes.lead('n2');
    await nodes.lead('n1');
    release();
    expect((await nodes.done(writing)).outcome).toMatchObject({ type: 'done' });
    const arrivals = perform.mock.calls.filter(([partition, { type }]) => partition === p1 && type === 'write');
    expect(arrivals.length).toBeGreaterThan(1);
    expect(await readKey(nodes, 'n1', 'n')).toBe('1');
  });

  test('a write is not appended long after its caller has given up', async () => {
    const nodes = await startWithKeys();
    const release = hold(nodes);
    await nodes.run(1);
    await nodes.done(startIncrement(nodes, 300));
    await nodes.run(100);
    const { lastIndex } = nodes.replica('n1').status();
    release();
    await nodes.run(200);
    expect(nodes.replica('n1').status().lastIndex).toBe(lastIndex);
  });
});

test('a write whose timeout is shorter than its turn is still appended', async () => {
  const nodes = await startWithKeys();
  const release = holds['the queued proposals'](nodes);
  await nodes.run(1);
  const writing = startIncrement(nodes, 1);
  await nodes.run(2);
  release();
  await nodes.done(writing);
  expect(await readKey(nodes, 'n1', 'n')).toBe('1');
});

test('a write for a term is not forwarded to the leader of that term, which would not know of the condition', async () => {
  const nodes = await startWithKeys();
  const request = { type: 'write', partition: p1, body: encodeCommand(put('k', 'v')) } as const;
  const options = { route: 'forward', hops: 0, deadlineAt: nodes.now() + 1000 } as const;
  const writing = backendOf(nodes, 'n2').execute({ ...request, term: nodes.replica('n1').term }, options);
  expect((await nodes.done(started(nodes, 'n2', writing))).outcome).toMatchObject({ type: 'no_leader' });
});

test('a page that arrives after a retry has succeeded deletes no later write', async () => {
  expect(await deleteWithDelayedPage()).toEqual({ outcomes: ['incomplete', 'deleted'], keys: pageKeys.length });
});

/** A prefix delete, before each of whose writes `p/0` is written again unless it is locked. */
function deleteBesideWriter(
  nodes: Nodes,
  at: string,
  send: (request: KvRequest, options: RequestOptions) => Promise<KvOutcome>,
) {
  const kv = serviceWith(nodes, at, {
    delegate: () => Promise.resolve('declined'),
    async execute(request, options) {
      if (request.type === 'write' && nodes.replica('n1').unresolvedTransactions().length === 0) {
        const body = encodeCommand(put('p/0', 'rewritten'));
        await backendOf(nodes, at).execute({ type: 'write', key: Buffer.from('p/0'), body }, options);
      }
      return send(request, options);
    },
  });
  return nodes.done(deletePrefix(nodes, at, kv));
}

test('a key that is rewritten without a pause is deleted and counted all the same', async () => {
  const nodes = await startWithKeys();
  const { outcome } = await deleteBesideWriter(nodes, 'n2', (...call) => backendOf(nodes, 'n2').execute(...call));
  expect(outcome).toEqual({ type: 'deleted', deleted: pageKeys.length });
  expect(await list(nodes, 'n3', 'p/')).toBe('');
});

// The leader, n1, could commit without a prepare, and that commit would not be harmless.
test.each([
  ['n1', 2],
  ['n1', 3],
  ['n2', 2],
  ['n2', 3],
])('the delete of a rewritten key at %s is harmless if write %i of the page is late', async (at, lateWrite) => {
  const nodes = await startWithKeys();
  const late: (() => Promise<KvOutcome>)[] = [];
  let writes = 0;
  const { outcome } = await deleteBesideWriter(nodes, at, (request, options) => {
    const backend = backendOf(nodes, at);
    if (request.type !== 'write' || (writes += 1) < lateWrite) return backend.execute(request, options);
    if (writes === lateWrite) late.push(() => backend.execute(request, { ...options, deadlineAt: nodes.now() + 1000 }));
    return Promise.resolve({ type: 'unknown', partition: p1, detail: 'the connection was lost' });
  });
  expect(outcome).toMatchObject({ type: 'incomplete', deleted: pageKeys.length - 1 });
  expect((await nodes.done(deletePrefix(nodes, 'n3'))).outcome).toEqual({ type: 'deleted', deleted: 1 });
  await write(nodes, 'n1', put('p/0', 'new'));
  await nodes.done(started(nodes, at, late[0]!()));
  await nodes.run(3000);
  expect(await list(nodes, 'n3', 'p/')).toBe('new');
});
