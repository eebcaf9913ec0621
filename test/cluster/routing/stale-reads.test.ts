/** Stale reads try the local replica and then connected ones, and respect the staleness limit. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { sleep } from '../../../src/base/clock.ts';
import type { KvRequest, StaleValue } from '../../../src/cluster/routing/requests.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { freeLinks, failure, partition, World } from './router-world.ts';

const key = Buffer.from('hello');
const asks = (stalenessMsMax = Infinity): KvRequest => ({ type: 'stale', key, stalenessMsMax });

function has(nodeId: string, stalenessMs: number, estimated = false): StaleValue {
  const record = { value: Buffer.from(`of ${nodeId}`), contentType: '', revision: 5, generation: 1, expiresAt: 0 };
  const origin = { partition, term: 3 as Term, nodeId: nodeId as NodeId };
  return { type: 'stale_value', origin, record, logTime: 99, stalenessMs, estimated };
}

const valueOf = async (world: World, request: KvRequest): Promise<string> => {
  const { outcome } = await world.run('n1', request);
  return outcome.type === 'stale_value' ? Buffer.from(outcome.record?.value ?? []).toString() : outcome.type;
};

describe('a stale read', () => {
  test('is served locally without a leader or any connected peer', async () => {
    const world = new World();
    world.node('n1').replica.stale = has('n1', 5000);
    world.fault = () => Promise.reject(failure(false));
    expect(await valueOf(world, asks())).toBe('of n1');
    expect(await valueOf(world, asks(5000))).toBe('of n1');
  });

  test('reads the local replica after its prefetch', async () => {
    const world = new World();
    const { replica } = world.node('n1');
    replica.stale = has('before', 0);
    const beforeStaleRead = () => Promise.resolve().then(() => void (replica.stale = has('after', 0)));
    Object.assign(replica, { beforeStaleRead });
    expect(await valueOf(world, asks())).toBe('of after');
  });

  test('is served by a peer if the local replica is missing or too stale', async () => {
    const world = new World();
    world.node('n2').replica.stale = has('n2', 80);
    world.node('n3').replica.stale = has('n3', 20);
    expect(await valueOf(world, asks(50))).toBe('of n3');
    expect(await valueOf(world, asks(20))).toBe('of n3');
    world.node('n1').replica.stale = has('n1', 70);
    expect(await valueOf(world, asks(70))).toBe('of n1');
    expect(await valueOf(world, asks(69))).toBe('of n3');
  });

  test('is refused if all replicas are too stale, with the age of the freshest', async () => {
    const world = new World();
    world.node('n1').replica.stale = has('n1', 900);
    world.node('n2').replica.stale = has('n2', 300);
    const { outcome } = await world.run('n1', asks(299));
    expect(outcome).toMatchObject({ type: 'too_stale', partition });
    expect(outcome.type === 'too_stale' && outcome.detail).toContain(
      'on n2, is 300 ms old; the requested maximum staleness is 299 ms',
    );
  });

  test('from a replica with an estimated age is served only without a staleness limit', async () => {
    const world = new World();
    world.node('n1').replica.stale = has('n1', 0, true);
    expect(await valueOf(world, asks())).toBe('of n1');
    expect(await valueOf(world, asks(1_000_000))).toBe('too_stale');
  });

  test('skips peers that fail, and ends if no replica has any state', async () => {
    const world = new World();
    world.node('n3').replica.stale = has('n3', 20);
    world.node('n2').replica.stale = has('n2', 10);
    world.fault = (deliver, to) => (to === 'n2' ? Promise.reject(failure(true)) : deliver());
    expect(await valueOf(world, asks(30))).toBe('of n3');
    world.fault = () => Promise.resolve({ type: 'nonsense' });
    expect(await valueOf(world, asks())).toBe('no_leader');
  });
});

describe('a replica that is catching up', () => {
  const behind = (nodeId: string, stalenessMs: number): StaleValue => ({
    ...has(nodeId, stalenessMs),
    catchingUp: true,
  });

  function worldOf(...states: readonly StaleValue[]): World {
    const world = new World();
    for (const state of states) world.node(state.origin.nodeId).replica.stale = state;
    return world;
  }

  test.each([Infinity, 100_000])('passes a read with a limit of %d ms on to a fresh one', async (limitMs) => {
    const world = worldOf(behind('n1', 60_000), has('n2', 100), has('n3', 0));
    expect([await valueOf(world, asks(limitMs)), world.asked]).toEqual(['of n2', ['n1>n2']]);
  });

  test('waits for a full link instead of serving its own state', async () => {
    const world = worldOf(behind('n1', 60_000), has('n2', 100));
    vi.spyOn(freeLinks, 'maybeTake').mockReturnValue(undefined as never);
    vi.spyOn(freeLinks, 'wait').mockResolvedValue((() => undefined) as never);
    onTestFinished(() => void vi.restoreAllMocks());
    expect([await valueOf(world, asks()), world.asked]).toEqual(['of n2', ['n1>n2']]);
  });

  test('is the only kind that does so', async () => {
    const world = worldOf(has('n1', 60_000), has('n2', 100));
    expect([await valueOf(world, asks()), world.asked]).toEqual(['of n1', []]);
  });

  test('looks past a peer that is cut off, and takes the freshest result if none is fresh', async () => {
    const world = worldOf(behind('n1', 60_000), has('n2', 30_000), has('n3', 100));
    expect(await valueOf(world, asks())).toBe('of n3');
    world.node('n3').replica.stale = has('n3', 40_000);
    expect(await valueOf(world, asks())).toBe('of n2');
    world.node('n1').replica.stale = behind('n1', 20_000);
    expect(await valueOf(world, asks())).toBe('of n1');
  });

  test('forms no loop with others that catch up', async () => {
    const world = worldOf(behind('n1', 60_000), behind('n2', 50_000), behind('n3', 70_000));
    expect([await valueOf(world, asks()), world.asked]).toEqual(['of n2', ['n1>n2', 'n1>n3']]);
  });

  test('serves at once if no peer is connected, but only within the limit', async () => {
    const world = worldOf(behind('n1', 60_000));
    world.down.add('n2').add('n3');
    expect([await valueOf(world, asks()), await valueOf(world, asks(59_999))]).toEqual(['of n1', 'too_stale']);
    expect(world.asked).toEqual([]);
  });

  test('keeps time for its own state if its peers do not respond', async () => {
    const world = worldOf(behind('n1', 60_000));
    world.fault = async (_deliver, _to, _payload, timeoutMs) => {
      await sleep(world.clock, timeoutMs);
      throw failure(true);
    };
    const startedAt = world.clock.monotonicMs();
    const { outcome } = await world.run('n1', asks(), { timeoutMs: 400 });
    expect([outcome, world.asked]).toEqual([behind('n1', 60_000), ['n1>n2', 'n1>n3']]);
    expect(world.clock.monotonicMs() - startedAt).toBeLessThan(350);
  });

  test('is the last resort of a node without a replica', async () => {
    const world = worldOf(behind('n1', 60_000), has('n2', 100));
    const servedBy = async () => ((await world.run('n4', asks())).outcome as StaleValue).origin.nodeId;
    expect([await servedBy(), world.asked]).toEqual(['n2', ['n4>n1', 'n4>n2']]);
    world.down.add('n2');
    expect(await servedBy()).toBe('n1');
  });
});
