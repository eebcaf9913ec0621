/** Seeded bugs in locks. */
import type { Mutant } from './patch.ts';

export const lockMutants = {
  'joined-contenders': {
    description: 'A contender joins the queue with a plain put, so two can share a log entry and a fencing token.',
    edits: [
      {
        file: 'server/service/locks/contender',
        find: 'for (let revision = 0; ; ) {',
        replace:
          'const put = { ...this.putOf(lease, value), conditions: { match: undefined, noneMatch: "any" } };' +
          'const sent = await this.#send({ type: "write", key, body: encodeCommand(put) });' +
          'if (sent.result?.type === "put") return { key, revision: sent.result.revision }; $&',
      },
    ],
  },
  'grant-unchecked': {
    description: 'After its wait, a contender is granted the lock without a check of its key and its lease.',
    edits: [
      {
        file: 'server/service/locks/acquisition',
        find: 'await Promise.all([this.#contender.presence(place), this.#readLease()])',
        replace: 'this.waitedMs === 0 ? $& : ["present", { id: this.#options.lease, ttlMs: 1000, remainingMs: 1000 }]',
      },
    ],
  },
  'free-lock-unchecked': {
    description: 'A lock that seemed free is granted without a look at the contenders that joined meanwhile.',
    edits: [{ file: 'server/service/locks/acquisition', find: '&& ahead.length === 0', replace: '' }],
  },
} satisfies Record<string, Mutant>;
