/** Range reads from a replica are linearizable, ordered, and omit expired keys. */
import { describe, expect, test, vi } from 'vitest';
import { del, get, put } from '../../../core/kv/partition.ts';
import { stalledMs } from '../../../../src/cluster/replica/write/lock-queue.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { keyThat, upper } from '../../../core/kv/split-partition.ts';
import { narrow, prepared, preparedAs } from '../stories.ts';
import { World, type Asked } from '../world.ts';

async function ledByN1(limits: Parameters<typeof World.start>[1] = {}): Promise<World> {
  const world = await World.start(['n1', 'n2', 'n3'], limits);
  await world.elect('n1');
  return world;
}

function shown({ outcomes }: Asked): string {
  const [outcome] = outcomes;
  if (outcome?.type !== 'values') return outcome?.type ?? 'nothing yet';
  const { values, moreAfter } = outcome.page;
  const pairs = values.map(({ key, record }) => `${String(key)}=${Buffer.from(record.value).toString()}`);
  return `${pairs.join(' ')}${moreAfter === undefined ? '' : ` … ${String(moreAfter)}`}`;
}

/** Also lets storage read, which takes event loop turns but no virtual time. */
async function settled(world: World, asked: Asked): Promise<Asked> {
  for (let turns = 0; turns < 20 && asked.outcomes.length === 0; turns += 1) {
    await world.settle();
    await new Promise((resolve) => setImmediate(resolve));
  }
  return asked;
}

async function rangeOf(world: World, name = 'n1', range?: Parameters<World['range']>[1]): Promise<string> {
  return shown(await settled(world, world.range(name, range)));
}

/** Makes a storage method wait until the returned function is called. */
function hold(world: World, method: 'values' | 'leaseIndex', result: unknown): () => void {
  let release = (): void => undefined;
  const held = new Promise((resolve) => (release = () => resolve(result)));
  vi.spyOn(world.storage('n1'), method).mockReturnValueOnce(held as never);
  return release;
}

describe('a range read', () => {
  test('returns all earlier writes, in order and up to its limit', async () => {
    const world = await ledByN1();
    for (const key of ['c', 'a', 'b']) world.put('n1', key, `of ${key}`);
    await world.settle();
    expect(await rangeOf(world)).toBe('a=of a b=of b c=of c');
    expect(await rangeOf(world, 'n1', { limit: 2 })).toBe('a=of a b=of b … b');
    expect(await rangeOf(world, 'n1', { from: Buffer.from('b'), reverse: true, limit: 1 })).toBe('c=of c … c');
    expect(await rangeOf(world, 'n2')).toBe('not_leader');
  });

  test('waits until a quorum confirms the leadership', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'old');
    await world.settle();
    world.cut.add('n1' as NodeId);
    const asked = world.range('n1', {}, 500);
    await settled(world, asked);
    expect(shown(asked)).toBe('nothing yet');
    await world.ticks(12);
    expect(shown(asked)).toBe('not_leader');
  });

  test('commits a log time after an expiry before it omits the key', async () => {
    const world = await ledByN1();
    world.propose('n1', put('b', 'soon', { ttlMs: 1000 }));
    world.put('n1', 'a', 'stays');
    world.propose('n1', put('c', 'late', { ttlMs: 60_000 }));
    await world.settle();
    expect(await rangeOf(world)).toBe('a=stays b=soon c=late');
    await world.advance(1000);
    expect(world.node('n1').machineState()).toMatchObject({ keys: 3, expiring: 2 });
    expect(await rangeOf(world)).toBe('a=stays c=late');
    // A leader with a slower clock cannot return it again.
    const { logTime } = world.node('n1').machineState();
    expect(logTime).toBe(world.node('n1').logClock.now());
  });

  test('needs one entry for any number of expired keys and concurrent reads', async () => {
    const world = await ledByN1({ sweepItemsMax: 2 });
    for (const key of ['a', 'b', 'c', 'd']) world.propose('n1', put(key, 'soon', { ttlMs: 1000 }));
    await world.settle();
    await world.advance(1000);
    const { lastIndex } = world.node('n1').status();
    const asked = ['a', 'b'].map((from) => world.range('n1', { from: Buffer.from(from) }));
    for (const one of asked) await settled(world, one);
    expect(asked.map(shown)).toEqual([' … b', ' … c']);
    expect(await rangeOf(world, 'n1', { from: Buffer.from('c') })).toBe('');
    expect(world.node('n1').status().lastIndex).toBe(lastIndex + 1);
  });

  test('omits a key that expires while it waits for its entry, if the page shows a later write', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'soon', { ttlMs: 10 }));
    world.propose('n1', put('b', 'later', { ttlMs: 20 }));
    await world.settle();
    await world.advance(10);
    world.stalled.add('n2' as NodeId).add('n3' as NodeId);
    const asked = await settled(world, world.range('n1'));
    await world.advance(10);
    world.put('n1', 'c', 'new');
    await world.settle();
    // Both entries commit at once.
    const { lastIndex } = world.node('n1').status();
    world.isLost = ({ message }) => message.type === 'AppendEntriesResponse' && message.index < lastIndex;
    world.stalled.clear();
    expect(shown(await settled(world, asked))).toBe('c=new');
  });

  test('does not omit an expired key while that time is uncommitted', async () => {
    const world = await ledByN1();
    world.propose('n1', put('b', 'soon', { ttlMs: 1000 }));
    await world.settle();
    await world.advance(1000);
    const asked = world.range('n1', {}, 500);
    // The quorum confirms the read, and then no follower responds.
    world.isLost = ({ message }) => message.type === 'AppendEntriesRequest';
    await settled(world, asked);
    expect(shown(asked)).toBe('nothing yet');
    world.isLost = () => false;
    await world.ticks(4);
    expect(shown(await settled(world, asked))).toBe('');
  });

  test('does not omit such a key along with one whose expiry time is committed', async () => {
    const world = await ledByN1();
    world.propose('n1', put('a', 'soon', { ttlMs: 10 }));
    world.propose('n1', put('b', 'later', { ttlMs: 20 }));
    await world.settle();
    await world.advance(10);
    world.put('n1', 'c', 'commits the time');
    await world.settle();
    await world.advance(10);
    world.isLost = ({ message }) => message.type === 'AppendEntriesRequest';
    expect(shown(await settled(world, world.range('n1')))).toBe('nothing yet');
  });

  test('is repeated if an expired key was put again before its removal', async () => {
    const world = await ledByN1();
    world.propose('n1', put('b', 'old', { ttlMs: 1000 }));
    world.put('n1', 'c', 'of c');
    await world.settle();
    await world.advance(1000);
    const asked = world.range('n1');
    // It precedes the removal in the log.
    world.put('n1', 'b', 'new');
    expect(shown(await settled(world, asked))).toBe('b=new c=of c');
    world.propose('n1', del('b'));
    await world.settle();
    expect(await rangeOf(world)).toBe('c=of c');
  });

  test('never mixes an expiry with values from before a write that still saw the key', async () => {
    const world = await ledByN1();
    world.propose('n1', put('b', 'soon', { ttlMs: 20 }));
    world.put('n1', 'c', 'old');
    await world.settle();
    // The transaction is stamped while b is alive, and commits after the range has found b expired.
    world.isLost = ({ message }) => message.type === 'AppendEntriesRequest';
    const then = [get('b'), put('c', 'new')];
    const write = world.propose('n1', { type: 'transaction', compare: [], then, otherwise: [] });
    await world.settle();
    await world.advance(20);
    const asked = await settled(world, world.range('n1'));
    world.isLost = () => false;
    await world.ticks(4);
    expect(write.outcomes).toMatchObject([{ result: { results: [{ type: 'value' }, { type: 'put' }] } }]);
    expect(shown(await settled(world, asked))).toBe('c=new');
  });

  test('passes over more expired keys than one read does', async () => {
    const world = await ledByN1({ sweepItemsMax: 2 });
    for (const key of ['a', 'b', 'c', 'd', 'e']) world.propose('n1', put(key, 'soon', { ttlMs: 1000 }));
    world.put('n1', 'f', 'stays');
    await world.settle();
    await world.advance(1000);
    // Each page reports where it ended.
    expect(await rangeOf(world)).toBe(' … b');
    expect(await rangeOf(world, 'n1', { from: Buffer.from('c') })).toBe(' … d');
    expect(await rangeOf(world, 'n1', { from: Buffer.from('e') })).toBe('f=stays');
  });

  test('pages over expired keys in reverse too', async () => {
    const world = await ledByN1({ sweepItemsMax: 2 });
    for (const key of ['a', 'b', 'd']) world.propose('n1', put(key, 'soon', { ttlMs: 1000 }));
    world.put('n1', 'c', 'stays');
    await world.settle();
    await world.advance(1000);
    expect(await rangeOf(world, 'n1', { reverse: true })).toBe('c=stays … b');
  });

  test('waits when too many are being read', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'x');
    await world.settle();
    const release = world.takeRangeSlots('n1');
    const asked = [world.range('n1'), world.range('n1'), world.range('n1')];
    expect(shown(await settled(world, asked[0]!))).toBe('nothing yet');
    release();
    for (const one of asked) await settled(world, one);
    expect(asked.map(shown).sort()).toEqual(['a=x', 'a=x', 'a=x']);
    expect(await rangeOf(world)).toBe('a=x');
  });
});

describe('a page', () => {
  const empty = { values: [], expired: [], moreAfter: undefined };

  /** A read of the whole range waits for a slot, until `release` is called. */
  async function waitingForSlot() {
    const world = await ledByN1();
    world.put('n1', keyThat('moves'), 'old');
    await world.settle();
    const release = world.takeRangeSlots('n1');
    return { world, release, waiting: await settled(world, world.range('n1')) };
  }

  test('waits for a lock that was taken while the read waited for a slot', async () => {
    const { world, release, waiting } = await waitingForSlot();
    const finish = await prepared(world, put(keyThat('moves'), 'new'));
    release();
    expect(shown(await settled(world, waiting))).toBe('nothing yet');
    await finish();
    expect(shown(await settled(world, waiting))).toBe(`${keyThat('moves')}=new`);
  });

  test('waits for a lock on its first key, whichever other keys are locked', async () => {
    const world = await ledByN1();
    const finish = await prepared(world, put('a', 'new'), put('b', 'new'));
    const asked = await settled(world, world.range('n1', { from: Buffer.from('b') }));
    expect(shown(asked)).toBe('nothing yet');
    await finish();
    expect(shown(await settled(world, asked))).toBe('b=new');
  });

  test('that ends at a stalled lock still waits for a recent one before it', async () => {
    const world = await ledByN1();
    world.put('n1', 'a', 'old');
    await prepared(world, put('z', 'stalled'));
    await world.advance(stalledMs);
    await preparedAs(world, 8, put('a', 'new'));
    expect(await rangeOf(world, 'n1', { stopsAtLock: true })).toBe('nothing yet');
  });

  test('is refused if the partition was split while the read waited for a slot', async () => {
    const { world, release, waiting } = await waitingForSlot();
    await narrow(world);
    release();
    expect(shown(await settled(world, waiting))).toBe('no_leader');
  });

  test('omits the rows that the partition keeps for its child', async () => {
    const world = await ledByN1();
    for (const key of [keyThat('stays'), keyThat('moves')]) world.put('n1', key, 'v');
    await narrow(world);
    const range = { from: Buffer.alloc(0), to: undefined, reverse: false, limit: 10, bytesMax: 1000, keysOnly: false };
    const asked = world.read('n1', { type: 'range', range, splits: 1 });
    expect(shown(await settled(world, asked))).toBe(`${keyThat('stays')}=v`);
  });

  test('is refused if a restore began while the read waited for a slot', async () => {
    const { world, release, waiting } = await waitingForSlot();
    world.propose('n1', del(keyThat('moves')));
    world.propose('n1', { type: 'restore', step: 'close', attempt: 1 });
    await world.settle();
    release();
    expect(shown(await settled(world, waiting))).toBe('restoring');
  });

  test('is refused by a child that is still being filled', async () => {
    const world = await ledByN1();
    world.propose('n1', { type: 'split', step: 'reset', attempt: 1, range: upper });
    await world.settle();
    expect(await rangeOf(world)).toBe('no_leader');
  });

  test('is requested from storage in the turn that checks the locks', async () => {
    const world = await World.start(['n1']);
    const leader = await world.elect('n1');
    const values = vi.spyOn(world.storage('n1'), 'values');
    const asked = world.range('n1');
    leader.drive();
    expect(values).toHaveBeenCalledOnce();
    await settled(world, asked);
  });

  test('reports a position that precedes the writes which storage did not see', async () => {
    const world = await ledByN1();
    const { appliedIndex } = world.node('n1').machineState();
    const release = hold(world, 'values', empty);
    const asked = await settled(world, world.range('n1', { reportsPoint: true }));
    world.put('n1', 'a', 'later');
    await world.settle();
    release();
    expect((await settled(world, asked)).outcomes).toMatchObject([{ page: { point: { index: appliedIndex } } }]);
  });
});

describe('a replica whose state may have been replaced', () => {
  test('does not start a range read that was waiting for a slot', async () => {
    const world = await ledByN1();
    const release = world.takeRangeSlots('n1');
    const waiting = await settled(world, world.range('n1'));
    world.node('n1').stop();
    release();
    expect(shown(await settled(world, waiting))).toBe('not_leader');
  });

  test('does not return the keys of a lease that it read across a split', async () => {
    const world = await ledByN1();
    world.propose('n1', { type: 'lease', step: 'grant', home: 1, ttlMs: 5000, owner: '' });
    await world.settle();
    const ids = [{ home: 1, revision: world.node('n1').machineState().appliedIndex }];
    const release = hold(world, 'leaseIndex', []);
    const asked = world.read('n1', { type: 'leases', query: { type: 'keys', ids, includeObsolete: false } });
    await world.settle();
    await narrow(world);
    release();
    expect(shown(await settled(world, asked))).toBe('no_leader');
  });

  async function transfer(world: World, { from, to }: { readonly from: string; readonly to: string }): Promise<void> {
    world.node(from).leadership.transfer(to as NodeId);
    await world.elect(to);
  }

  async function leaveAndReturn(world: World): Promise<void> {
    await transfer(world, { from: 'n1', to: 'n2' });
    await transfer(world, { from: 'n2', to: 'n1' });
  }

  test.each<[string, (world: World) => unknown, string]>([
    ['a change of term', (world) => transfer(world, { from: 'n1', to: 'n2' }), 'not_leader'],
    ['the term of another leader', leaveAndReturn, 'not_leader'],
    ['its own end', (world) => world.node('n1').stop(), 'not_leader'],
    ['a split', narrow, 'no_leader'],
  ])('does not return a list of leases that it read across %s', async (_, change, expected) => {
    const world = await ledByN1();
    const release = hold(world, 'leaseIndex', []);
    const asked = world.read('n1', { type: 'leases', query: { type: 'list', after: 0, limit: 10 } }, 60_000);
    await world.settle();
    await change(world);
    release();
    expect(shown(await settled(world, asked))).toBe(expected);
  });
});
