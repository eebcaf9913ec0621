/** A bookmark says that no acknowledged write is missing. */
import { expect, test } from 'vitest';
import type { ChangePoint } from '../../../../src/cluster/replica/change-log.ts';
import type { KvOutcome } from '../../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../../src/config/config.ts';
import { prefixBounds } from '../../../../src/server/service/scan/merge.ts';
import { BookmarkRound } from '../../../../src/server/service/watch/bookmarks.ts';
import type { Feed } from '../../../../src/server/service/watch/feed.ts';
import { Watcher, type WatchSink } from '../../../../src/server/service/watch/watcher.ts';
import { VirtualClock } from '../../../cluster/virtual-clock.ts';
import { noLeader, origin, p1 } from '../scripted-ports.ts';

const at = (index: number) => ({ incarnation: 1, index });
const pointAt = (index: number) => ({ type: 'point', origin, point: at(index) }) as const;
const locking = (prefix: string): KvOutcome => ({ ...pointAt(10), locked: [prefixBounds(Buffer.from(prefix))] });

interface Scene {
  /** The leader's position. */
  readonly leader?: KvOutcome;
  /** Its position once the watched keys are unlocked. */
  readonly unlocked?: KvOutcome;
  readonly isCatchingUp?: boolean;
}

/** The feed stays at index 10, and has one watcher of the prefix `a`. */
async function getsBookmark({ leader = pointAt(10), unlocked = noLeader, isCatchingUp = false }: Scene) {
  let isSent = false;
  const sink = { bookmark: () => (isSent = true), queuedBytes: () => 0 } as unknown as WatchSink;
  const clock = new VirtualClock();
  const target = { type: 'prefix', bytes: Buffer.from('a') } as const;
  const positions = new Map([[p1, { ...at(5), done: 0 }]]);
  const watcher = new Watcher({ target, positions, cluster: 7, sink, nowMs: clock.monotonicMs() });
  if (!isCatchingUp) watcher.follow(p1, { position: at(10) });
  const feed = {
    partition: p1,
    watchers: [watcher],
    reaches: (goal: ChangePoint) => Promise.resolve(goal.index <= 10),
    distrustLocal: () => undefined,
  };
  const round = new BookmarkRound({
    point: (_partition, _deadlineAt, keys) => Promise.resolve(keys === undefined ? leader : unlocked),
    clock,
    limits: defaults.watch,
  });
  await round.confirm(feed as unknown as Feed);
  round.conclude(watcher);
  return isSent;
}

test.each<[string, Scene]>([
  ["is at the leader's position", {}],
  ['is at that position, where only other keys are locked', { leader: locking('b') }],
  ['is at the position at which its keys were unlocked', { leader: locking('a'), unlocked: pointAt(10) }],
])('a watcher gets a bookmark if it %s', async (_, scene) => {
  expect(await getsBookmark(scene)).toBe(true);
});

test.each<[string, Scene]>([
  ['no leader responds', { leader: noLeader }],
  ["the feed does not reach the leader's position", { leader: pointAt(11) }],
  ['it has not caught up with the feed', { isCatchingUp: true }],
  ['its keys stay locked', { leader: locking('a') }],
  ['the feed does not reach the entry that unlocked its keys', { leader: locking('a'), unlocked: pointAt(11) }],
])('a watcher gets no bookmark if %s', async (_, scene) => {
  expect(await getsBookmark(scene)).toBe(false);
});
