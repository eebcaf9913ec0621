/** Cuts and increments that would miss keys are refused. */
import { describe, expect, test } from 'vitest';
import type { PartitionMark } from '../../../../src/api/backup/position.ts';
import type { HeldState } from '../../../../src/cluster/replica/write/write-hold.ts';
import { neverSplit } from '../../../../src/core/kv/range-record.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { Cut } from '../../../../src/server/service/backup/cut.ts';
import { HeldPartition, type CutReplica } from '../../../../src/server/service/backup/held-partition.ts';
import { confirmRpc, holdRpc } from '../../../../src/server/service/backup/messages.ts';
import { changedKeys, type ChangeSources } from '../../../../src/server/service/backup/partition-changes.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';
import { del, put } from '../../../core/kv/partition.ts';
import { origin, p1, p2 } from '../scripted-ports.ts';

const mark = { index: 10, fingerprint: 7, logTime: 0 };

const point = { generation: 1, index: 10 };
const held = {
  point,
  range: { revisionBase: 0, children: [] },
  logTime: 1000,
  commits: [],
  openView: () => ({ amend: () => undefined, close: () => undefined }),
  finish: () => ({ writes: [], state: { keys: 0, bytes: 0, expiring: 0 } }),
} as unknown as HeldState;

test.each([
  ['succeeds', 'before', [p1, p2], undefined],
  ['fails', 'after', [p1], 'A partition was split while the cut was taken.'],
])('a cut %s if a child was split off %s the leaders were looked up', async (_result, _when, led, detail) => {
  const cuts = led.map((partition) => ({ partition, generation: 1, index: 10, keys: 0, bytes: 0, mark }));
  const confirmed = { type: 'confirmed', partitions: [{ ...cuts[0], children: [p2] }, ...cuts.slice(1)] };
  const request = (_: string, name: string) =>
    Promise.resolve(name === holdRpc.name ? { type: 'held', shares: [] } : confirmed);
  const leaders = new Map([[origin.nodeId, led]]);
  const cut = new Cut({ id: 'cut', leaders, transport: { request }, clock: new VirtualClock() });
  expect((await cut.take(100))?.detail).toBe(detail);
});

test('a cut fails if a partition with an earlier child was split again after the leaders were looked up', async () => {
  const cutOf = (partition: number) => ({ partition, generation: 1, index: 10, keys: 0, bytes: 0, mark });
  const confirmed = { type: 'confirmed', partitions: [{ ...cutOf(p1), children: [p2, 3] }, cutOf(p2)] };
  const request = (_: string, name: string) =>
    Promise.resolve(name === holdRpc.name ? { type: 'held', shares: [] } : confirmed);
  const leaders = new Map([[origin.nodeId, [p1, p2]]]);
  const cut = new Cut({ id: 'cut', leaders, transport: { request }, clock: new VirtualClock() });
  expect((await cut.take(100))?.detail).toBe('A partition was split while the cut was taken.');
});

test('a confirmation does not wait for an intent, because the entry that finishes it is being held', async () => {
  const read: CutReplica['read'] = (query, _deadlineAt, answer) => {
    const waits = query.type !== 'point' || query.ignoresIntents !== true;
    answer(waits ? { type: 'not_leader' } : { type: 'point', origin, point });
  };
  const begin: CutReplica['writeHold']['begin'] = (onHeld) => {
    onHeld(held);
    return () => undefined;
  };
  const replica = { partition: p1, read, writeHold: { begin }, changes: { fingerprintAt: () => 7 } };
  const partition = new HeldPartition(replica as unknown as CutReplica);
  expect(await partition.confirm([], Infinity)).toMatchObject({ partition: p1, index: point.index });
});

test('an increment is refused if the log is compacted while its keys are read', async () => {
  const log = { fingerprintAt: () => 7, readKeys: () => undefined };
  const sources = { held, amendments: [], hasExpiring: false, log, isReadable: () => true };
  const budget = { keyBytes: Infinity, pause: () => Promise.resolve() };
  const since = { index: 5, fingerprint: 7, logTime: 0 };
  expect(await changedKeys(sources, since, budget)).toEqual({ type: 'unknown', cause: 'compacted' });
});

describe('a cut across two nodes', () => {
  const shareOf = (home: number, partition: number) => {
    return { step: 'finish', partition, id: { home, revision: 5 }, revision: 6, branch: 'then' };
  };

  /** n1 leads partition 1, and n2 partition 2. Each is the home of a commit with a share in both. */
  async function take(childrenOfSecond: number[] = []) {
    const confirmed = new Map<string, unknown>();
    const request = (node: string, name: string, payload: unknown) => {
      const partition = node === 'n1' ? p1 : p2;
      if (name === holdRpc.name) {
        return Promise.resolve({ type: 'held', shares: [shareOf(partition, p1), shareOf(partition, p2)] });
      }
      if (name !== confirmRpc.name) return Promise.resolve({ type: 'changes', counts: [{ partition, keys: 1 }] });
      confirmed.set(node, payload);
      const children = partition === p2 ? childrenOfSecond : [];
      const partitions = [{ partition, generation: 1, index: 10, keys: 0, bytes: 0, mark, children }];
      return Promise.resolve({ type: 'confirmed', partitions });
    };
    const leaders = new Map([
      ['n1' as NodeId, [p1]],
      ['n2' as NodeId, [p2]],
    ]);
    const cut = new Cut({ id: 'cut', leaders, transport: { request }, clock: new VirtualClock() });
    return { cut, confirmed, refused: await cut.take(100) };
  }

  test('gives each node its shares of the commits of all homes', async () => {
    expect(Object.fromEntries((await take()).confirmed)).toMatchObject({
      n1: { shares: [shareOf(p1, p1), shareOf(p2, p1)] },
      n2: { shares: [shareOf(p1, p2), shareOf(p2, p2)] },
    });
  });

  test('fails if only the second partition has an unknown child', async () => {
    expect((await take([3])).refused?.detail).toBe('A partition was split while the cut was taken.');
  });

  test.each([p1, p2])('has no increment if only partition %i is in another generation', async (recovered) => {
    const { cut } = await take();
    const marks = [p1, p2].map((partition): PartitionMark => {
      return { partition, generation: partition === recovered ? 0 : 1, index: 5, fingerprint: 7, logTime: 0 };
    });
    expect(await cut.findChanges(marks)).toMatchObject({ code: 'cursor_expired' });
  });
});

describe('a held partition', () => {
  function hold(state: object, now = point): HeldPartition {
    const read: CutReplica['read'] = (_query, _deadlineAt, answer) => answer({ type: 'point', origin, point: now });
    const begin: CutReplica['writeHold']['begin'] = (onHeld) => {
      onHeld({ ...held, ...state });
      return () => undefined;
    };
    const replica = { partition: p1, read, writeHold: { begin }, changes: { fingerprintAt: () => 7 } };
    return new HeldPartition(replica as unknown as CutReplica);
  }

  test('reports every share of every commit', async () => {
    const participants = [p1, p2].map((partition) => ({ partition, revision: 6 }));
    const commits = [4, 5].map((revision) => ({
      id: { home: p1, revision },
      decision: { branch: 'then', participants },
    }));
    expect(await hold({ commits }).held).toMatchObject([
      { id: { revision: 4 }, partition: p1 },
      { id: { revision: 4 }, partition: p2 },
      { id: { revision: 5 }, partition: p1 },
      { id: { revision: 5 }, partition: p2 },
    ]);
  });

  test.each([
    ['one more entry', { ...point, index: point.index + 1 }],
    ['the same index in another generation', { ...point, generation: 2 }],
  ])('is not confirmed with %s', async (_, now) => {
    expect(await hold({}, now).confirm([], Infinity)).toEqual({ type: 'failed', reason: 'changed' });
  });
});

describe('the keys of an increment', () => {
  /** The entries are the last ones before the cut, and are read two at a time. */
  function keysOf(entries: readonly (string[] | undefined)[], amendments: readonly object[] = []) {
    const since = { index: point.index - entries.length, fingerprint: 7, logTime: 0 };
    const readKeys = ({ index }: { index: number }) => {
      const slice = entries.slice(index - since.index).slice(0, 2);
      return { entries: slice.map((keys) => keys?.map((key) => Buffer.from(key))), bytes: 0 };
    };
    const owningAll = { ...held, range: neverSplit };
    const log = { fingerprintAt: () => 7, readKeys };
    const sources = { held: owningAll, amendments, hasExpiring: false, log, isReadable: () => true };
    return changedKeys(sources as ChangeSources, since, { keyBytes: Infinity, pause: () => Promise.resolve() });
  }

  test('are all those of every entry', async () => {
    expect(await keysOf([['a', 'b'], ['c'], ['d'], [], ['e']])).toEqual(['a', 'b', 'c', 'd', 'e']);
  });

  test('include those that unfinished shares put or delete', async () => {
    expect(await keysOf([], [put('a', 'v'), del('b')])).toEqual(['a', 'b']);
  });

  test('are unknown if a later entry cannot name its keys', async () => {
    expect(await keysOf([['a'], ['b'], ['c'], undefined])).toEqual({ type: 'unknown', cause: 'compacted' });
  });
});
