/** Seeded bugs in watches. */
import type { Mutant } from './patch.ts';

export const watchMutants = {
  'watch-gap-at-leader-change': {
    description: 'When entries are read for watchers, those with an earlier term than the last one are skipped.',
    edits: [
      {
        file: 'cluster/replica/change-log',
        find: 'for (const entry of found)',
        replace: 'for (const entry of found.filter(({ term }) => term === found.at(-1).term))',
      },
    ],
  },
  'watch-repeats-after-resume': {
    description: "A resumed watch starts at the cursor's own entry, which was already delivered.",
    edits: [
      {
        file: 'server/service/watch/hub',
        find: 'from?.positions.get(partition) ??',
        replace:
          '((at) => at && { ...at, index: Math.max(0, at.index - 1), done: 0 })(from?.positions.get(partition)) ??',
      },
    ],
  },
  'watch-trusts-older-filter': {
    description: 'A new watcher advances with the response to a poll that was sent without its keys.',
    edits: [{ file: 'server/service/watch/feed-filter', find: '!serves(filter, watcher, index)', replace: 'false' }],
  },
  'watch-skips-for-older-filter': {
    description: "The entries that a replica skipped for a node's earlier ranges stay skipped for its new ones.",
    edits: [
      { file: 'cluster/replica/subscriptions', find: 'Math.min(this.#through, afterIndex)', replace: 'this.#through' },
    ],
  },
  'watch-over-snapshot': {
    description: 'A watch silently skips the entries that a snapshot replaced.',
    edits: [
      {
        file: 'cluster/replica/change-log',
        find: 'const from = (after.index + 1)',
        replace: 'const from = Math.max(after.index + 1, firstIndex())',
      },
    ],
  },
  'watch-presumes-outcome': {
    description:
      'Watch events are derived from the command instead of its recorded outcome, so failed conditional writes and ' +
      'retries produce events.',
    edits: [
      { file: 'cluster/replica/change-log', find: 'storage.keptChanges(partition, entry.index)', replace: 'undefined' },
    ],
  },
  'increment-not-kept': {
    description: 'No change record is stored for a computed value, so watchers miss increments.',
    edits: [
      {
        file: 'core/kv/changes',
        find: 'const actual = actualChanges(command, events)',
        replace: "$&.filter(({ type }) => type !== 'computed')",
      },
    ],
  },
  'remote-revision-from-index': {
    description:
      "A node without a replica derives an event's revision from the log index, which is wrong for a transaction across partitions.",
    edits: [{ file: 'server/service/watch/changes-messages', find: 'return isImplied ?', replace: 'return true ?' }],
  },
  'listing-page-not-updated': {
    description:
      'A page of an initial listing is sent as it was read, although the watch has moved past later changes to it.',
    edits: [{ file: 'server/service/watch/listing', find: 'page.apply(change)', replace: 'undefined' }],
  },
  'listing-stops-at-first-read': {
    description:
      "A listing advances only to a page's first read of a partition, so changes that later reads saw are repeated.",
    edits: [
      {
        file: 'server/service/watch/listing',
        find: 'page.spans.get(partition)?.last',
        replace: 'page.spans.get(partition)?.first',
      },
    ],
  },
  'listing-skips-to-last-read': {
    description:
      "A listing skips the log up to its first page's last read, and misses changes to the keys of earlier reads.",
    edits: [{ file: 'server/service/watch/listing', find: '{ first }', replace: '{ last: first }' }],
  },
  'listing-skips-on-every-page': {
    description: 'A listing skips the log before each page, and misses changes to the keys that it has listed.',
    edits: [{ file: 'server/service/watch/listing', find: 'watcher.hasListed ||', replace: '' }],
  },
  'listing-skips-split': {
    description: 'A listing skips the log past a split, so the watch never follows the child.',
    storyOnly: true,
    edits: [{ file: 'server/service/watch/listing', find: '!watcher.has(partition)', replace: 'false' }],
  },
  'whole-round-ignores-locks': {
    description:
      'A round does not wait for locked keys, so a transaction is sent without a share that is not finished.',
    edits: [
      {
        file: 'server/service/watch/whole/rounds',
        find: 'unlockedPoint(point, partition, deadlineAt, keys)',
        replace: 'point(partition, deadlineAt)',
      },
    ],
  },
  'whole-after-earlier-round': {
    description: 'A transaction counts as complete after a round that began before its first share arrived.',
    edits: [
      {
        file: 'server/service/watch/whole/transaction-order',
        find: 'this.#begunRounds + 1',
        replace: 'this.#finishedRounds + 1',
      },
    ],
  },
  'whole-write-before-finish': {
    description:
      'A write is sent before a transaction that was acknowledged earlier, but whose share is finished later.',
    edits: [
      { file: 'server/service/watch/whole/whole-stream', find: '!this.#ports.hasParticipants()', replace: 'true' },
    ],
  },
  'whole-backlog-before-finish': {
    description: 'A watch that lags sends a write before an earlier transaction whose share is in a later page.',
    storyOnly: true,
    edits: [{ file: 'cluster/replica/transaction-share-spans', find: 'next === undefined', replace: 'true' }],
  },
  'whole-commit-after-finish': {
    description:
      "A transaction is taken to have committed after a participant's finish, and so after later writes began.",
    edits: [{ file: 'server/service/watch/whole/commit-clocks', find: 'isFinish ? begunBy : index', replace: 'index' }],
  },
  'whole-overtakes-own-key': {
    description: 'A commit in two rounds is sent before a change to its key that was applied after it began.',
    storyOnly: true,
    edits: [{ file: 'server/service/watch/whole/transaction-order', find: 'of part.overwrites', replace: 'of []' }],
  },
  'whole-child-before-parent': {
    description: "A write in a split's child is sent before a held write to the same key in the parent.",
    storyOnly: true,
    edits: [
      { file: 'server/service/watch/whole/transaction-order', find: 'this.#origins.set(child, origin)', replace: '' },
    ],
  },
  'whole-listing-splits-transaction': {
    description: 'A listing ends with some shares of a transaction, and the others follow as an event.',
    edits: [{ file: 'server/service/watch/hub', find: 'positions.size === 1 || isUnchanged', replace: 'true' }],
  },
  'whole-starts-within-transaction': {
    description: "A watch of whole transactions starts at the leaders' positions, which can lie between two shares.",
    edits: [{ file: 'server/service/watch/hub', find: 'return maySplitTransaction', replace: 'return false' }],
  },
  'whole-repeats-after-resume': {
    description: 'A resumed watch forgets which transactions were sent ahead of their place in the log.',
    edits: [
      { file: 'server/service/watch/hub', find: 'overtaking: start.overtaking', replace: 'overtaking: undefined' },
    ],
  },
  'whole-backlog-ends-after-one-round': {
    description: "A backlog ends at the leaders' positions, although they were reported at different times.",
    storyOnly: true,
    edits: [{ file: 'server/service/watch/whole/whole-stream', find: 'order.arrivals === arrivals', replace: 'true' }],
  },
  'watch-waits-for-all-intents': {
    description:
      'A watch starts only after every transaction in its partition has ended, so a stalled one blocks unrelated watches and locks.',
    edits: [
      {
        file: 'cluster/replica/read/read-responder',
        find: 'if (reportsLocks === true && table.hasLocks)',
        replace: 'if (false)',
      },
    ],
  },
} satisfies Record<string, Mutant>;
