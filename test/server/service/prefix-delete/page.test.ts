/** A page that a leader deletes for a peer, which may have given up on it and completed a retry by then. */
import { describe, expect, test } from 'vitest';
import type { LogEnd } from '../../../../src/cluster/replica/options.ts';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { PeerStamp } from '../../../../src/cluster/stamps/confirmers.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import { provesNoEffect } from '../../../../src/server/service/prefix-delete/lost-page.ts';
import { deletePage, deletePageForPeer } from '../../../../src/server/service/prefix-delete/page.ts';
import { Partition, put } from '../../../core/kv/partition.ts';
import { applyTo, noLeader, origin, p1, scriptedPorts, serve } from '../scripted-ports.ts';

const { term } = origin;
const nextTerm = (term + 1) as Term;

describe('a delegated page', () => {
  /** The leader has the keys `a`, `b` and `c`, of which `b` is the newest. Returns the writes that it proposes, which are not applied yet. */
  async function delegate(fenceOf: (newest: number) => LogEnd | undefined) {
    const partition = new Partition();
    for (const key of ['a', 'b', 'c', 'b']) partition.apply(put(key, 'old'));
    const writes: KvRequest[] = [];
    const ports = scriptedPorts((request) => {
      if (request.type === 'range') return serve(partition, request);
      writes.push(request);
      return noLeader;
    });
    const fence = fenceOf(partition.records.get('b')!.revision);
    const page = { from: Buffer.alloc(0), to: undefined, limit: 10, stopsAtLock: false, fence };
    await deletePageForPeer(ports, page, { partition: p1, deadlineAt: Infinity, account: undefined }, {} as PeerStamp);
    return { partition, writes };
  }

  test('may be appended only in the term of its listing', async () => {
    const { writes } = await delegate((revision) => ({ term, revision }));
    expect(writes).toMatchObject([{ term }]);
  });

  test.each(['a', 'b', 'c'])('spares %s if it was written again after its listing', async (key) => {
    const { partition, writes } = await delegate((revision) => ({ term, revision }));
    partition.apply(put(key, 'new'));
    applyTo(partition, writes[0]!);
    expect([...partition.records.keys()]).toEqual([key]);
  });

  test.each<[string, (newest: number) => LogEnd | undefined]>([
    ['has no replica', () => undefined],
    ['has a log that ends in an earlier term', (revision) => ({ term: term - 1, revision })],
    ['has a log that ends in a later term', (revision) => ({ term: nextTerm, revision })],
    ['lacked the write of a listed key', (newest) => ({ term, revision: newest - 1 })],
  ])('is only listed if its sender %s', async (_, fenceOf) => {
    expect((await delegate(fenceOf)).writes).toEqual([]);
  });
});

describe('a page whose response is lost', () => {
  const ledIn = (term: Term): KvOutcome => ({
    type: 'point',
    origin: { ...origin, term },
    point: { generation: 1, index: 9 },
  });

  /** `termAfterFence` is that of the committed entry after the fence, if this node has one. */
  async function isHarmless(found: KvOutcome, termAfterFence: number | undefined): Promise<boolean> {
    const ports = scriptedPorts(() => found, { committedTermAfter: () => termAfterFence });
    const route = { partition: p1, execute: () => Promise.resolve(found) };
    const deadlineAt = ports.clock.monotonicMs() + 500;
    const proving = provesNoEffect(ports, route, { fence: { term, revision: 5 }, deadlineAt });
    await ports.clock.advance(1000);
    return proving;
  }

  test('has had no effect if a later term has committed the entry after the fence', async () => {
    expect(await isHarmless(ledIn(nextTerm), nextTerm)).toBe(true);
  });

  test.each<[string, KvOutcome, number | undefined]>([
    ['its term goes on', ledIn(term), undefined],
    ['no leader responds', noLeader, undefined],
    ['its term has committed an entry after the fence', ledIn(nextTerm), term],
    ['this node does not get the entry after the fence in time', ledIn(nextTerm), undefined],
  ])('may have been applied if %s', async (_, found, termAfterFence) => {
    expect(await isHarmless(found, termAfterFence)).toBe(false);
  });
});

describe('the listing of a deposed leader', () => {
  const page = { from: Buffer.alloc(0), to: undefined, limit: 10, stopsAtLock: false };

  test('is not believed if it is empty, also when it is for a peer', async () => {
    const ports = scriptedPorts((request) =>
      request.type === 'range' && request.isTentative === true ? serve(new Partition(), request) : noLeader,
    );
    const scope = { partition: p1, deadlineAt: Infinity, account: undefined };
    expect(await deletePageForPeer(ports, { ...page, fence: undefined }, scope, {} as PeerStamp)).toBe('declined');
  });

  test.each(['itself', 'the sender'])(
    'is repeated if %s has it deleted in a later term of that node',
    async (sender) => {
      const partition = new Partition();
      partition.apply(put('a', 'old'));
      const execute = (request: KvRequest): Promise<KvOutcome> =>
        Promise.resolve(
          request.type === 'range'
            ? serve(partition, request)
            : { ...applyTo(partition, request), origin: { ...origin, term: nextTerm } },
        );
      const range = { ...page, reverse: false, keysOnly: true, bytesMax: 100 };
      const delegated =
        sender === 'itself' ? undefined : { listing: await execute({ type: 'range', partition: p1, range }) };
      const deleted = await deletePage(scriptedPorts(execute), { partition: p1, execute }, page, delegated);
      expect(deleted).toEqual({ deleted: 1, page: undefined, rewritten: [] });
    },
  );
});
