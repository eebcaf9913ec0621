/** Seeded bugs in transactions that span partitions. */
import type { Mutant } from './patch.ts';

export const transactionMutants = {
  'abort-alone': {
    description: 'A participant releases an overdue intent without asking the home, which may have committed.',
    edits: [
      {
        file: 'server/service/transactions/resolver',
        find: 'const settled = (await this.#abortUnlessCommitted(id))?.result;',
        replace: 'if (partition !== id.home) return this.release(id, [partition]); $&',
      },
    ],
  },
  'decide-without-record': {
    description: 'A decision reports success although the transaction was aborted before it arrived.',
    edits: [
      {
        file: 'core/kv/commands/two-phase',
        find: 'if (slot === undefined || record === undefined)',
        replace: "if (record === undefined && command.step === 'decide') return command.result; $&",
      },
    ],
  },
  'late-commit': {
    description: 'The home applies a commit that arrives after a participant has given up and released its intent.',
    edits: [{ file: 'core/kv/commands/commit', find: 'id.revision <= transactions.commitHorizon', replace: 'false' }],
  },
  'forget-early': {
    description: 'The home forgets a commit before every participant has confirmed that it finished.',
    edits: [
      {
        file: 'server/service/transactions/resolver',
        find: "outcomes.every(({ type }) => type === 'done')",
        replace: 'true',
      },
    ],
  },
  'read-past-lock': {
    description: 'A read returns the old value of a locked key, although its transaction may have committed.',
    edits: [
      { file: 'cluster/replica/read/read-responder', find: 'state.transactions().isLocked(key)', replace: 'false' },
    ],
  },
  'cut-ignores-commits': {
    description: 'A backup omits the shares of a committed transaction that its participants have not finished.',
    edits: [{ file: 'server/service/backup/held-partition', find: 'state.commits.flatMap(', replace: '[].flatMap(' }],
  },
  'scan-past-lock': {
    description: 'A scan returns the old value of a recently locked key, although its transaction may have committed.',
    edits: [
      { file: 'cluster/replica/read/range-reads', find: 'this.#firstLock(range, -Infinity)', replace: 'undefined' },
    ],
  },
  'finish-keeps-orphans': {
    description:
      'A transaction whose lease ends between its prepare and its finish writes keys that are never deleted.',
    edits: [{ file: 'core/kv/commands/two-phase', find: 'entry.delete(key);', replace: ';' }],
  },
  'finish-drops-ttl': {
    description: 'The puts of a transaction across partitions lose their TTL.',
    edits: [
      {
        file: 'core/kv/commands/two-phase',
        find: 'entry, operations)',
        replace: 'entry, operations.map((operation) => ({ ...operation, ttlMs: 0 })))',
      },
    ],
  },
} satisfies Record<string, Mutant>;
