/** Seeded bugs in leases. */
import type { Mutant } from './patch.ts';

export const leaseMutants = {
  'expiry-unchecked': {
    description:
      'An expiry does not check the deadline again when it is applied, so it ends a lease that was just renewed.',
    edits: [{ file: 'core/kv/commands/lease', find: '&& record.expiresAt <= logTime', replace: '' }],
  },
  'revoke-by-key': {
    description:
      'An ended lease deletes its keys whatever their version, including values that were written without it.',
    edits: [{ file: 'core/kv/commands/lease', find: '?.revision === attachment.revision', replace: '!== undefined' }],
  },
  'failed-cleanup-counted': {
    description: 'A shared cleanup that has failed counts as done, so a revocation succeeds with keys left.',
    edits: [
      {
        file: 'server/service/leases/shared-cleanups',
        find: '(failure) => failure === undefined',
        replace: '() => true',
      },
    ],
    storyOnly: true,
  },
  'revoke-trusts-guess': {
    description: 'A revocation deletes only the keys that it listed before the end, and misses a put in between.',
    edits: [
      {
        file: 'server/service/leases/cleanup',
        find: 'if (page.keys.length === 0) break;',
        replace: 'if (guessed !== undefined) break; $&',
      },
    ],
  },
  'revoke-lists-anywhere': {
    description: 'A revocation accepts the listing of a deposed leader that has not applied the end of the lease.',
    edits: [{ file: 'server/service/leases/cleanup', find: 'isSameLeadership(page.origin, endedBy)', replace: 'true' }],
    storyOnly: true,
  },
  'lease-absent-tentatively': {
    description: 'A put believes a deposed leader that does not know its lease, and creates no stub.',
    edits: [
      {
        file: 'server/service/leases/stubs',
        find: 'if (lease !== undefined) return lease;',
        replace: '$& if (lease === undefined) return "gone";',
      },
    ],
    storyOnly: true,
  },
} satisfies Record<string, Mutant>;
