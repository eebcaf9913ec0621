/** A bookmark says that no acknowledged write is missing. */
import { expect, test } from 'vitest';
import type { ChangePoint } from '../../../../src/cluster/replica/change-log.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../../src/config/config.ts';
import type { PartitionId } from '../../../../src/core/ports/ids.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { BookmarkRound } from '../../../../src/server/service/watch/bookmarks.ts';
import type { Feed } from '../../../../src/server/service/watch/feed.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';
import { noLeader, origin, p1, p2 } from '../scripted-ports.ts';

const at = (index: number) => ({ generation: 1, index });
const pointAt = (index: number) => ({ type: 'point', origin, point: at(index) }) as const;
const locking = (...prefixes: string[]): KvOutcome => ({
  ...pointAt(10),
  locked: prefixes.map((prefix) => prefixBounds(Buffer.from(prefix))),
});

interface Scene {
  /** The leader's position. */
  readonly leader?: KvOutcome;
  /** Its position once the watched keys are unlocked. */
  readonly unlocked?: KvOutcome;
  readonly isCatchingUp?: boolean;
  /** The position once the keys of a second watcher, of the prefix `b`, are unlocked. */
  readonly otherUnlocked?: KvOutcome;
}

/** The feeds stay at index 10. A watcher of the prefix `a` has two partitions, and the scene plays in one of them. */
async function getsBookmark(scene: Scene, where: PartitionId) {
  const { leader = pointAt(10), unlocked = noLeader, otherUnlocked = noLeader, isCatchingUp = false } = scene;
  let isSent = false;
  const sink = { bookmark: () => (isSent = true), queuedBytes: () => 0 } as unknown as WatchSink;
  const clock = new VirtualClock();
  const target = { type: 'prefix', bytes: Buffer.from('a') } as const;
  const positions = new Map([p1, p2].map((partition) => [partition, { ...at(5), done: 0 }]));
  const watcher = new Watcher({ target, positions, cluster: 7, sink, nowMs: clock.monotonicMs() });
  for (const partition of [p1, p2])
    if (!isCatchingUp || partition !== where) watcher.follow(partition, { position: at(10) });
  const feed = {
    watchers: [watcher, { keys: prefixBounds(Buffer.from('b')) }],
    reaches: (goal: ChangePoint) => Promise.resolve(goal.index <= 10),
    distrustLocal: () => undefined,
  };
  const round = new BookmarkRound({
    point: (partition, _deadlineAt, keys) => {
      if (partition !== where) return Promise.resolve(pointAt(10));
      if (keys === undefined) return Promise.resolve(leader);
      return Promise.resolve(keys === watcher.keys ? unlocked : otherUnlocked);
    },
    clock,
    limits: defaults.watch,
  });
  for (const partition of [p1, p2]) await round.confirm({ ...feed, partition } as unknown as Feed);
  round.conclude(watcher);
  return isSent;
}

test.each<[string, Scene]>([
  ["is at the leader's position", {}],
  ['is at that position, where only other keys are locked', { leader: locking('b') }],
  ['is at the position at which its keys were unlocked', { leader: locking('a'), unlocked: pointAt(10) }],
])('a watcher gets a bookmark if it %s', async (_, scene) => {
  expect([await getsBookmark(scene, p1), await getsBookmark(scene, p2)]).toEqual([true, true]);
});

test.each<[string, Scene]>([
  ['no leader responds', { leader: noLeader }],
  ["the feed does not reach the leader's position", { leader: pointAt(11) }],
  ['it has not caught up with the feed', { isCatchingUp: true }],
  ['its keys stay locked', { leader: locking('a') }],
  ['the feed does not reach the entry that unlocked its keys', { leader: locking('a'), unlocked: pointAt(11) }],
  ['its keys stay locked among others', { leader: locking('0', 'a', 'c') }],
  ["only another watcher's keys are unlocked", { leader: locking('a', 'b'), otherUnlocked: pointAt(10) }],
  [
    "the feed reaches only the entry that unlocked another watcher's keys",
    { leader: locking('a', 'b'), unlocked: pointAt(11), otherUnlocked: pointAt(10) },
  ],
])('a watcher gets no bookmark if %s', async (_, scene) => {
  expect([await getsBookmark(scene, p1), await getsBookmark(scene, p2)]).toEqual([false, false]);
});
