/** The steps of one contender for a lock, on one state machine. */
import { describe, expect, test } from 'vitest';
import type { KvOutcome, KvRequest } from '../../../../src/cluster/routing/requests.ts';
import type { Term } from '../../../../src/core/raft/types.ts';
import { allowAll } from '../../../../src/server/service/access.ts';
import { KvService } from '../../../../src/server/service/kv-service.ts';
import { ContenderSteps } from '../../../../src/server/service/locks/contender.ts';
import { clientContext } from '../../../tools/simulator/workload/context.ts';
import { del, Partition, put } from '../../../core/kv/partition.ts';
import { grant, noLeader, origin, scriptedPorts, serve, unknown } from '../scripted-ports.ts';

type Listed = Extract<KvOutcome, { type: 'values' }>;

const name = 'locks/{l}/1-1';
const key = Buffer.from(name);

/** The contender holds the lock. `responses` replace the outcomes of its next requests, which they may serve. */
function holding() {
  const partition = new Partition();
  partition.apply(put(name, 'first hold'));
  const responses: ((apply: () => KvOutcome) => KvOutcome)[] = [];
  const ports = scriptedPorts((request) => {
    const apply = (): KvOutcome => serve(partition, request);
    return responses.shift()?.(apply) ?? apply();
  });
  const contender = new ContenderSteps(ports, key, () => Infinity, undefined);
  return { partition, responses, contender, token: partition.records.get(name)!.revision };
}

test('a place is gone once its key has been written again', async () => {
  const { partition, contender, token } = holding();
  expect(await contender.presence({ key, revision: token })).toBe('present');
  partition.apply(put(name, 'next hold'));
  expect(await contender.presence({ key, revision: token })).toBe('gone');
});

describe('a release with a token whose response is lost', () => {
  test('spares the next hold when it is repeated, and stays unknown', async () => {
    const { partition, responses, contender, token } = holding();
    responses.push((apply) => {
      apply();
      partition.apply(put(name, 'next hold'));
      return unknown;
    });
    expect(await contender.release(token)).toMatchObject({ code: 'outcome_unknown' });
    expect(partition.value(name)).toBe('next hold');
  });

  test('stays unknown if its repeat is not applied', async () => {
    const { responses, contender, token } = holding();
    responses.push(
      () => unknown,
      () => noLeader,
    );
    expect(await contender.release(token)).toMatchObject({ code: 'outcome_unknown' });
  });
});

test.each([
  ['granted', 'before', 1999],
  ['refused', 'at', 2000],
])('a free lock is %s %s the deadline of a lease that has not been ended yet', async (type, _, logTime) => {
  const partition = new Partition();
  const lease = grant(partition);
  const ports = scriptedPorts((request) => serve(partition, request, logTime), { appliedRead: () => undefined });
  const request = { name: 'l', lease, value: Buffer.alloc(0), waitMs: 0, stay: false };
  const acquiring = new KvService(ports, allowAll).locks.acquire(request, clientContext(500));
  await ports.clock.advance(1000);
  expect(await acquiring).toMatchObject({ type });
});

test('a contender does not join with a lease that is granted to another token after its id was checked', async () => {
  const partition = new Partition();
  const next = grant(new Partition());
  const execute = (request: KvRequest): KvOutcome => {
    if (request.type === 'write') grant(partition);
    return serve(partition, request);
  };
  const ports = scriptedPorts(execute, { appliedRead: () => undefined });
  const { locks } = new KvService(ports, { ...allowAll, holds: () => false });
  const request = { name: 'l', lease: next, value: Buffer.alloc(0), waitMs: 0, stay: false };
  expect(await locks.acquire(request, clientContext(500))).toMatchObject({ code: 'lease_not_found' });
  expect(partition.records.size).toBe(0);
});

test('a release with the token of an earlier hold spares the current one', async () => {
  const { partition, contender, token } = holding();
  partition.apply(put(name, 'next hold'));
  expect([await contender.release(token), partition.value(name)]).toEqual([{ type: 'not_held' }, 'next hold']);
});

describe('a contender that leaves the queue', () => {
  /** It waits behind `a` and `b`. */
  function waiting() {
    const { partition, contender } = holding();
    const enqueue = (one: string) => {
      partition.apply(put(one, ''));
      return { key: Buffer.from(one), revision: partition.records.get(one)!.revision };
    };
    const ahead = ['a', 'b'].map(enqueue);
    const place = enqueue(name);
    return { partition, leave: () => contender.leave(place, ahead) };
  }

  test.each([
    [['a'], 'left'],
    [['b'], 'left'],
    [['a', 'b'], 'first'],
  ])('after %j ends as %s', async (gone, outcome) => {
    const { partition, leave } = waiting();
    for (const other of gone) partition.apply(del(other));
    expect([await leave(), partition.records.has(name)]).toEqual([outcome, outcome === 'first']);
  });

  test('spares a later place of its lease', async () => {
    const { partition, leave } = waiting();
    partition.apply(put(name, 'later place'));
    expect([await leave(), partition.value(name)]).toEqual(['left', 'later place']);
  });
});

test.each(['read', 'point', 'leases'])(
  'if its final %s request fails, the first contender gets no grant, and keeps its key for a retry that may have one',
  async (failing) => {
    const partition = new Partition();
    const lease = grant(partition);
    const execute = (request: KvRequest): KvOutcome =>
      request.type === failing && partition.records.size > 0 ? noLeader : serve(partition, request);
    const { locks } = new KvService(scriptedPorts(execute, { appliedRead: () => undefined }), allowAll);
    const request = { name: 'l', lease, value: Buffer.alloc(0), waitMs: 0, stay: false };
    expect(await locks.acquire(request, clientContext(500))).toMatchObject({ code: 'outcome_unknown' });
    expect(partition.records.size).toBe(1);
  },
);

test.each<[string, (listed: Listed) => Listed]>([
  ['is cut short', (listed) => ({ ...listed, page: { values: [], moreAfter: key } })],
  ['ends at a locked key', (listed) => ({ ...listed, page: { values: [], moreAfter: undefined, lockedAt: key } })],
  [
    'is of an earlier term of the leader',
    (listed) => ({ ...listed, page: { values: [], moreAfter: undefined }, origin: { ...origin, term: 1 as Term } }),
  ],
  ['shows the holder', (listed) => listed],
])('a lock that was taken just before a contender joined is not granted on a listing that %s', async (_, alter) => {
  const partition = new Partition();
  const lease = grant(partition);
  const execute = (request: KvRequest): KvOutcome => {
    if (request.type === 'write' && partition.records.size === 0) partition.apply(put('locks/{l}/holder', ''));
    const outcome = serve(partition, request);
    return outcome.type === 'values' && partition.records.size > 0 ? alter(outcome) : outcome;
  };
  const ports = scriptedPorts(execute, {
    appliedRead: () => undefined,
    watch: () => Promise.resolve({ type: 'failed', outcome: noLeader }),
  });
  const request = { name: 'l', lease, value: Buffer.alloc(0), waitMs: 0, stay: false };
  const outcome = await new KvService(ports, allowAll).locks.acquire(request, clientContext(500));
  expect(outcome).toMatchObject({ type: 'refused' });
});
