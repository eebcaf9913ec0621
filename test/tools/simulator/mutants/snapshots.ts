/** Seeded bugs in reads of one instant. */
import type { Mutant } from './patch.ts';

export const snapshotMutants = {
  'chunk-unchecked': {
    description: 'A read without views accepts a chunk although its leader reports that the keys have changed.',
    edits: [
      {
        file: 'server/service/snapshots/instant-reader',
        find: 'checked?.isUnchanged === true',
        replace: 'checked !== undefined',
      },
    ],
  },
  'log-check-ignores-expiry': {
    description:
      'The removal of an expired key does not count as a change, so a snapshot without its view loses the key.',
    edits: [{ file: 'cluster/replica/read/range-checks', find: 'countsExpiries: true', replace: '' }],
  },
  'view-misses-delete': {
    description: 'A view is pinned before a put within its range, but not before a delete.',
    edits: [{ file: 'storage/state/range-views', find: "!('key' in write)", replace: "write.type !== 'put'" }],
  },
  'view-past-lock': {
    description:
      'A leader opens a view although a transaction, which may have committed, has locked a key of its range.',
    edits: [
      {
        file: 'cluster/replica/read/view-opener',
        find: 'locks.whenRangeUnlocked(query.bounds, request,',
        replace: '((open) => open())(',
      },
    ],
  },
  'view-by-clock': {
    description:
      "A view omits the keys that have expired by the leader's clock, although a touch in flight renews one.",
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/components',
        find: 'expiredBy: applier.state.logTime',
        replace: 'expiredBy: logClock.now()',
      },
    ],
  },
  'reopened-view-unchecked': {
    description: 'A lost view is opened again at the current state, without a check that its range is unchanged.',
    edits: [{ file: 'server/service/snapshots/instant-reader', find: 'since: position })', replace: 'since: null })' }],
  },
  'reopened-view-ignores-split': {
    description: 'A lost view is opened again at the parent of a split, whose log does not show that keys have moved.',
    edits: [{ file: 'cluster/replica/read/view-opener', find: '!coversRange(range(), query)', replace: 'false' }],
  },
  'cut-view-without-shares': {
    description: 'The views of a cut lack the writes of committed transactions that their partition has not finished.',
    edits: [{ file: 'server/service/backup/held-partition', find: ', ...writes]', replace: ']' }],
  },
  'cut-view-expires-locked': {
    description:
      'The views of a cut omit a locked key whose TTL has ended, although its transaction can still renew it.',
    edits: [{ file: 'server/service/backup/held-partition', find: '...held.keepLockedKeys(),', replace: '' }],
  },
  'cut-shared-with-latecomer': {
    description: 'A reader gets the views of a cut that began before it arrived, if another reader has the same range.',
    storyOnly: true,
    edits: [
      {
        file: 'server/service/snapshots/shared-cuts',
        find: 'reader.respond({ name: id, parts });',
        replace:
          'for (const other of this.#waiting) if (`${other.request.from} ${other.request.to}` === ' +
          '`${reader.request.from} ${reader.request.to}`) other.respond({ name: id, parts });',
      },
    ],
  },
} satisfies Record<string, Mutant>;
