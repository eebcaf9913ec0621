/** Seeded bugs in range comparisons. */
import type { Mutant } from './patch.ts';

export const rangeMutants = {
  'validate-before-prepare': {
    description: 'A transaction validates its ranges before it locks its keys, so two can insert into one empty range.',
    edits: [
      {
        file: 'server/service/kv-service',
        find: 'this.transactions.run(whole, named, marks, layout)',
        replace:
          'this.transactions.ranges.validate(marks, { deadlineAt: deadlineOf(this.#ports, named) })' +
          '.then((early) => { marks.passed = early.holds; return $&; })',
      },
      {
        file: 'server/service/transactions/ranges',
        find: 'const queries = this.#byPartition(marks, layout);',
        replace: "if (marks.passed) return { type: 'compared', holds: true }; $&",
      },
    ],
  },
  'validate-unconfirmed': {
    description: 'A leader validates ranges without ReadIndex, so a deposed one misses the writes of its successor.',
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/read/linearizable-reads',
        find: 'const { pendingRequestsMax } = this.#options.limits;',
        replace: "if (read.query.type === 'unchanged') return this.#options.onDue(read); $&",
      },
    ],
  },
  'locks-after-log': {
    description: 'A range check reads the log before the locks, and misses a transaction that finishes in between.',
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/read/range-checks',
        find: 'const locks = this.#checkLocks(names, own);',
        replace: 'await this.#checkLog(names, applied, deadlineAt); $&',
      },
    ],
  },
  'validate-past-lock': {
    description: 'A range check ignores the locks of other transactions, which may already have committed.',
    edits: [{ file: 'cluster/replica/read/range-checks', find: 'name === ownName ||', replace: 'true ||' }],
  },
  'touch-unchecked': {
    description: 'A range check ignores touches, so it holds for a key whose new TTL has already passed.',
    edits: [{ file: 'cluster/replica/change-log', find: ', ...touched]', replace: ']' }],
  },
} satisfies Record<string, Mutant>;
