/** Retries with idempotency keys: during and after the original request, and when the table of records is full. */
import { describe, expect, test } from 'vitest';
import type { ReplicaOutcome } from '../../../../src/cluster/replica/outcomes.ts';
import { sessionName, sessionRequestName, sessionUseMsMax } from '../../../../src/core/kv/sessions.ts';
import type { CommandResult } from '../../../../src/core/kv/types.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { named, put } from '../../../core/kv/partition.ts';
import { World } from '../world.ts';

const [n1, n2, n3] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId];
const increments = { dedup: named('increment') };

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  return world;
}

function resultOf([outcome, ...more]: readonly ReplicaOutcome[]): { result: CommandResult; replayed: boolean } {
  if (outcome?.type !== 'done' || more.length > 0) throw new Error(`no result: ${JSON.stringify([outcome, ...more])}`);
  return { result: outcome.result, replayed: outcome.replayed };
}

describe('a retry', () => {
  test('gets the original result, and changes nothing', async () => {
    const world = await ledByN1();
    const first = world.propose('n1', put('a', 'one'), increments);
    await world.settle();
    const other = world.put('n1', 'a', 'two');
    await world.settle();
    const repeat = world.propose('n1', put('a', 'one'), increments);
    await world.settle();
    const { result } = resultOf(first.outcomes);
    expect(result).toMatchObject({ type: 'put', created: true });
    expect(resultOf(other.outcomes).result).toMatchObject({ type: 'put', created: false });
    expect(resultOf(repeat.outcomes)).toEqual({ result, replayed: true });
    const get = world.get('n1', 'a');
    await world.settle();
    expect(get.outcomes).toMatchObject([{ type: 'value', record: { value: Buffer.from('two') } }]);
  });

  test('gets it from another leader as well', async () => {
    const world = await ledByN1();
    const first = world.propose('n1', put('a', 'one'), increments);
    await world.settle();
    world.cut.add(n1);
    await world.ticks(60);
    const next = world.leaders.get(n2)?.nodeId;
    expect([n2, n3]).toContain(next);
    const repeat = world.propose(next as NodeId, put('a', 'one'), increments);
    await world.settle();
    expect(resultOf(repeat.outcomes)).toEqual({ result: resultOf(first.outcomes).result, replayed: true });
  });

  test('of a request in flight waits for it', async () => {
    const world = await ledByN1();
    world.stalled.add(n2).add(n3);
    const asked = [1, 2, 3].map(() => world.propose('n1', put('a', 'one'), increments));
    await world.settle();
    expect(asked.map(({ outcomes }) => outcomes)).toEqual([[], [], []]);
    world.stalled.clear();
    await world.settle();
    const [first, ...repeats] = asked.map(({ outcomes }) => resultOf(outcomes));
    expect(first?.replayed).toBe(false);
    for (const repeat of repeats) expect(repeat).toEqual({ result: first?.result, replayed: true });
  });

  test('that times out reports, before its deadline, that the original is still in flight', async () => {
    const world = await ledByN1();
    world.stalled.add(n2).add(n3);
    const first = world.propose('n1', put('a', 'one'), { ...increments, timeoutMs: 2000 });
    const repeat = world.propose('n1', put('a', 'one'), { ...increments, timeoutMs: 500 });
    const other = world.propose('n1', put('b', 'one'), { dedup: named('another'), timeoutMs: 500 });
    await world.ticks(9);
    expect(repeat.outcomes).toMatchObject([{ type: 'in_progress' }]);
    expect(other.outcomes).toEqual([]);
    await world.ticks(2);
    expect(other.outcomes).toMatchObject([{ type: 'unknown' }]);
    expect(first.outcomes).toEqual([]);
    // The retry has ended. A later request counts as a retry only while an attempt is in flight.
    await world.ticks(40);
    expect(first.outcomes).toMatchObject([{ type: 'unknown' }]);
    const late = world.propose('n1', put('a', 'one'), { ...increments, timeoutMs: 100 });
    await world.ticks(4);
    expect(late.outcomes).toMatchObject([{ type: 'unknown' }]);
  });

  test('with different content is refused', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'one'), increments);
    const other = world.propose('n1', put('a', 'two'), { dedup: named('increment', 2) });
    await world.settle();
    expect(resultOf(other.outcomes).result).toEqual({ type: 'key_reused' });
  });
});

describe('when the table of records is full', () => {
  const limits = { idempotencyEntriesMax: 3, idempotencyRetentionMs: 1000 };

  test('new requests with an idempotency key are refused, and retries and other writes are accepted', async () => {
    const world = await ledByN1(limits);
    for (const name of ['1', '2']) world.propose('n1', put('a', name), { dedup: named(name) });
    await world.settle();
    // A request in flight counts too.
    world.stalled.add(n2).add(n3);
    world.propose('n1', put('a', '3'), { dedup: named('3') });
    const refused = world.propose('n1', put('a', '4'), { dedup: named('4') });
    expect(refused.outcomes).toMatchObject([{ type: 'overloaded' }]);
    world.stalled.clear();
    const repeats = ['1', '3'].map((name) => world.propose('n1', put('a', name), { dedup: named(name) }));
    const plain = world.put('n1', 'b', 'plain');
    await world.settle();
    expect(repeats.map(({ outcomes }) => resultOf(outcomes).replayed)).toEqual([true, true]);
    expect(resultOf(plain.outcomes).result.type).toBe('put');
  });

  test('a batch is refused if its new requests do not fit, even beside a retry', async () => {
    const world = await ledByN1(limits);
    for (const name of ['1', '2']) world.propose('n1', put(name, 'v'), { dedup: named(name) });
    const items = ['2', '3', '4'].map((name) => ({ operation: put(name, 'v'), dedup: named(name) }));
    world.propose('n1', { type: 'batch', items });
    await world.settle();
    expect(world.node('n1').machineState().remembered).toBe(2);
  });

  test('space is freed once the oldest records expire', async () => {
    const world = await ledByN1(limits);
    for (const name of ['1', '2', '3']) world.propose('n1', put('a', name), { dedup: named(name) });
    await world.settle();
    await world.ticks(10);
    expect(world.propose('n1', put('a', '4'), { dedup: named('4') }).outcomes).toHaveLength(1);
    await world.ticks(20);
    expect(world.node('n1').machineState().remembered).toBe(0);
    const taken = world.propose('n1', put('a', '4'), { dedup: named('4') });
    await world.settle();
    expect(resultOf(taken.outcomes).replayed).toBe(false);
  });
});

describe('a session', () => {
  const session = sessionName(5, Buffer.from('client'));
  const request = (sequence: number) => ({
    dedup: { name: sessionRequestName(session, sequence, 0), digest: Buffer.alloc(16) },
  });

  test('keeps writing when its one record fills the table', async () => {
    const world = await ledByN1({ idempotencyEntriesMax: 1 });
    for (const sequence of [1, 2, 3]) {
      const asked = world.propose('n1', put('a', 'v'), request(sequence));
      await world.settle();
      expect(resultOf(asked.outcomes)).toMatchObject({ result: { type: 'put' }, replayed: false });
    }
  });

  test('is swept when idle, and a leader after a restart does not apply its write again', async () => {
    const world = await ledByN1({ idempotencyRetentionMs: 1000 });
    world.propose('n1', put('a', 'v'), request(1));
    await world.settle();
    await world.advance(2 * sessionUseMsMax + 1000);
    await world.ticks(20);
    expect(world.node('n2').machineState().remembered).toBe(0);
    await world.kill('n1');
    world.host(n1);
    for (const nodeId of [n2, n3]) world.node(nodeId).peerRestarted(n1);
    await world.ticks(100);
    const retry = world.propose(world.leaders.get(n2)?.nodeId ?? 'none', put('a', 'v'), request(1));
    await world.settle();
    expect(resultOf(retry.outcomes).result).toEqual({ type: 'session_expired' });
  });
});
