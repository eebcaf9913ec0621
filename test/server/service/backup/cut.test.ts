/** Cuts and increments that would miss keys are refused. */
import { expect, test } from 'vitest';
import type { HeldState } from '../../../../src/cluster/replica/write/write-hold.ts';
import { Cut } from '../../../../src/server/service/backup/cut.ts';
import { HeldPartition, type CutReplica } from '../../../../src/server/service/backup/held-partition.ts';
import { holdRpc } from '../../../../src/server/service/backup/messages.ts';
import { changedKeys } from '../../../../src/server/service/backup/partition-changes.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';
import { origin, p1, p2 } from '../scripted-ports.ts';

const point = { incarnation: 1, index: 10 };
const held = {
  point,
  range: { revisionBase: 0, children: [] },
  logTime: 1000,
  commits: [],
  finish: () => ({ writes: [], state: { keys: 0, bytes: 0, expiring: 0 } }),
} as unknown as HeldState;

test.each([
  ['succeeds', 'before', [p1, p2], undefined],
  ['fails', 'after', [p1], 'A partition was split while the cut was taken.'],
])('a cut %s if a child was split off %s the leaders were looked up', async (_result, _when, led, detail) => {
  const cuts = led.map((partition) => ({ partition, generation: 1, index: 10, keys: 0, bytes: 0 }));
  const confirmed = { type: 'confirmed', partitions: [{ ...cuts[0], children: [p2] }, ...cuts.slice(1)] };
  const request = (_: string, name: string) =>
    Promise.resolve(name === holdRpc.name ? { type: 'held', shares: [] } : confirmed);
  const leaders = new Map([[origin.nodeId, led]]);
  const cut = new Cut({ id: 'cut', leaders, transport: { request }, clock: new VirtualClock() });
  expect((await cut.take(100))?.detail).toBe(detail);
});

test('a cut fails if a partition with an earlier child was split again after the leaders were looked up', async () => {
  const cutOf = (partition: number) => ({ partition, generation: 1, index: 10, keys: 0, bytes: 0 });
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
    answer(waits ? { type: 'not_leader' } : { type: 'point', term: origin.term, ...point });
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
