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
  'validate-before-collect': {
    description: 'A read keeps the validation of its ranges although its keys have changed since that began.',
    storyOnly: true,
    edits: [
      {
        file: 'server/service/transactions/read-only',
        find: 'isUnchanged ? validation : undefined',
        replace: 'validation',
      },
    ],
  },
  'guard-skips-unapplied': {
    description: 'A leader appends a transaction after checking its ranges only against the applied entries.',
    edits: [{ file: 'cluster/replica/write/range-guards', find: 'names.some(isCompared)', replace: 'false' }],
  },
  'guard-past-lock': {
    description: 'A leader appends a transaction although another has locked a key in its range.',
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/write/range-guards',
        find: "checked.verdict !== 'unchanged'",
        replace: "checked.verdict === 'too_old'",
      },
    ],
  },
  'guard-lost-in-queue': {
    description: 'A transaction that has waited for a locked key is appended without another check of its ranges.',
    storyOnly: true,
    edits: [
      {
        file: 'cluster/replica/write/lock-queue',
        find: 'Buffer.from(body), write, settle',
        replace: 'Buffer.from(body), { ...write, guard: undefined }, settle',
      },
    ],
  },
  'guard-ignores-expiry': {
    description: 'A transaction is appended although a key of its range has expired while it was queued.',
    storyOnly: true,
    edits: [{ file: 'cluster/replica/write/range-guards', find: 'expiresAt > appliedAt', replace: 'true' }],
  },
  'guard-ignores-split': {
    description: 'A transaction is appended although a split has moved a part of its range while it was queued.',
    storyOnly: true,
    edits: [{ file: 'cluster/replica/write/range-guards', find: "case 'split':", replace: '$& return [];' }],
  },
  'guard-not-forwarded': {
    description: 'A leader ignores the ranges of a forwarded transaction.',
    edits: [
      { file: 'cluster/routing/forwarding', find: "if (type === 'write') return write;", replace: 'return write;' },
    ],
  },
  'failure-unrecorded': {
    description: 'A transaction whose range has changed fails without a look at the result of an earlier attempt.',
    storyOnly: true,
    edits: [
      {
        file: 'server/service/transactions/one-entry',
        find: 'asFailed(transaction), dedup',
        replace: 'asFailed(transaction)',
      },
    ],
  },
} satisfies Record<string, Mutant>;
