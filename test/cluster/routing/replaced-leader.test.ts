/** A request whose leader stays silent, while the forwarding node learns of the next leader. */
import { describe, expect, test } from 'vitest';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import type { KvRequest } from '../../../src/cluster/routing/requests.ts';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import { named, put } from '../../core/kv/partition.ts';
import { QuestionsWorld } from './leader-calls-world.ts';
import { failure, hint, idempotencyRetentionMs, partition, read, success, World, write } from './router-world.ts';

const electedAtMs = 700;
const resumedAtMs = 2000;
const never = new Promise<never>(() => undefined);

const keyed: KvRequest = { type: 'write', key: read.key, body: encodeCommand(put('hello', 'world'), named('once')) };
const overloaded = { type: 'overloaded', partition, detail: 'too much', retryAfterMs: 0 } as const;

/** n2 gets the request, and n3 replaces it. n2 then responds with `late`, or the connection is lost. */
function frozenLeader(late?: ReplicaOutcome, successor = 'n3'): World {
  const world = new World();
  world.elect('n2', 3);
  const resumed = new Promise<void>((resolve) => world.clock.after(resumedAtMs, resolve));
  world.node('n2').replica.answer = () => resumed.then(() => late ?? never);
  const lose = (): Promise<never> => resumed.then(() => Promise.reject(failure(true)));
  world.fault = (deliver, to) => (to === 'n2' && late === undefined ? lose() : deliver());
  world.clock.after(electedAtMs, () => world.elect(successor, 4));
  return world;
}

describe('a read', () => {
  test('is repeated at once', async () => {
    expect(await frozenLeader().run('n1', read)).toEqual({ outcome: success('n3', 4, read), tookMs: electedAtMs });
  });

  test('is repeated by a node without a replica once another request has found the leader', async () => {
    const world = frozenLeader();
    const { replica, hints } = world.node('n4');
    Object.assign(replica, { hosted: false, knows: undefined });
    hints.learn(partition, hint('n2', 3));
    world.clock.after(900, () => hints.learn(partition, hint('n3', 4)));
    expect(await world.run('n4', read)).toEqual({ outcome: success('n3', 4, read), tookMs: 900 });
  });

  test('is not repeated if the same node leads a later term', async () => {
    const world = frozenLeader(success('n2', 4, read), 'n2');
    await world.run('n1', read);
    expect(world.asked).toEqual(['n1>n2']);
  });
});

describe('a write with an idempotency key', () => {
  test('is repeated at once', async () => {
    expect(await frozenLeader().run('n1', keyed)).toEqual({ outcome: success('n3', 4, keyed), tookMs: electedAtMs });
  });

  test.each<[string, ReplicaOutcome]>([
    ['is refused', overloaded],
    [
      'finds its retry slot expired',
      { ...success('n3', 4, keyed), result: { type: 'session_expired' } } as ReplicaOutcome,
    ],
  ])('is unknown if its repetition %s, because the first attempt may have been applied', async (_, outcome) => {
    const world = frozenLeader();
    world.node('n3').replica.answer = () => outcome;
    expect((await world.run('n1', keyed)).outcome.type).toBe('unknown');
  });

  test('is unknown at its deadline, although its repetition was refused', async () => {
    const world = frozenLeader();
    world.node('n3').replica.answer = () => overloaded;
    expect((await world.run('n1', keyed, { timeoutMs: 1000 })).outcome.type).toBe('unknown');
  });

  test.each<[string, ReplicaOutcome, object]>([
    ['its result', success('n2', 3, keyed), success('n2', 3, keyed)],
    ['that it had no effect', { type: 'not_leader', partition, hint: hint('n3', 4) }, overloaded],
  ])('whose repetition is refused is settled when the old leader reports %s', async (_, late, expected) => {
    const world = frozenLeader(late);
    world.node('n3').replica.answer = () => overloaded;
    expect((await world.run('n1', keyed)).outcome).toEqual(expected);
  });
});

const items = [named('first'), undefined].map((dedup) => ({ operation: put('hello', 'world'), dedup }));

test.each<[string, KvRequest, number]>([
  ['without an idempotency key', write(), 5000],
  [
    'with a key for only some operations',
    { type: 'write', partition, body: encodeCommand({ type: 'batch', items }) },
    5000,
  ],
  ['whose record may expire before its deadline', keyed, idempotencyRetentionMs],
])('a write %s is not repeated, and waits for the old leader', async (_, request, timeoutMs) => {
  const world = frozenLeader(success('n2', 3, request));
  const ended = await world.run('n1', request, { timeoutMs });
  expect(ended).toEqual({ outcome: success('n2', 3, request), tookMs: resumedAtMs });
  expect(world.asked).toEqual(['n1>n2']);
});

test('a leader call goes to the new leader after a moment', async () => {
  const world = new QuestionsWorld();
  world.elect('n2', 3);
  world.fault = (deliver, to) => (to === 'n2' ? never : deliver());
  world.clock.after(electedAtMs, () => {
    world.elect('n3', 4);
    world.node('n1').hints.learn(partition, hint('n3', 4));
  });
  expect(await world.ask('n1')).toEqual({ outcome: { by: 'n3', twice: 42 }, tookMs: electedAtMs + 250 });
});
