/** Seeded bugs in the listing of leases, and in their revocation by owner. */
import type { Mutant } from './patch.ts';

export const listingMutants = {
  'lease-page-skips': {
    description: 'The next page of leases starts after the first one that did not fit, which is never listed.',
    edits: [{ file: 'server/service/leases/leases', find: 'last: leases.at(-1)?.id', replace: 'last: record.id' }],
  },
  'revoke-all-skips-partition': {
    description: 'A revocation by owner passes over a partition that it cannot read, and succeeds with leases left.',
    edits: [
      {
        file: 'server/service/leases/revoke-all',
        find: 'return count === 0 ? page : unfinished(page);',
        replace: 'continue;',
      },
    ],
  },
} satisfies Record<string, Mutant>;
