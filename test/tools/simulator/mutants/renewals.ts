/** Seeded bugs in keepalives that share a log entry. */
import type { Mutant } from './patch.ts';

const file = 'server/service/leases/shared-renewals';

export const renewalMutants = {
  'renewal-joins-proposed': {
    description: 'A keepalive takes the result of an entry that was proposed before it arrived, so its TTL ends early.',
    edits: [
      { file, find: 'this.#next.delete(name);', replace: '' },
      { file, find: '{ ...request, ids })', replace: '$&.finally(() => this.#next.delete(name))' },
    ],
    storyOnly: true,
  },
  'renewal-shared-across-owners': {
    description: "Keepalives of different tokens share an entry, which renews only the first token's leases.",
    edits: [{ file, find: "owner ?? '*'", replace: "''" }],
    storyOnly: true,
  },
} satisfies Record<string, Mutant>;
