/** Seeded bugs in tokens and stale reads. */
import type { Mutant } from './patch.ts';

export const accessMutants = {
  'policy-never-ages': {
    description: 'A node that is cut off keeps its copy of the policy, and so accepts a revoked token without a limit.',
    edits: [{ file: 'cluster/auth/policy-cache', find: '&& ageMs <= this.#maxAgeMs', replace: '' }],
  },
  'watch-outlives-token': {
    description: 'A watch is authorized only when it starts, so it continues after its token is revoked.',
    edits: [{ file: 'server/service/auth/streams', find: 'access.onChange(check)', replace: '() => undefined' }],
  },
  'staleness-across-terms': {
    description: "A replica measures its state's age with a later term's log time, which lacks the time of an outage.",
    edits: [
      { file: 'cluster/replica/read/freshness', find: '() => this.#endTerm()', replace: '() => undefined' },
      { file: 'cluster/replica/read/freshness', find: '&& appliedTerm === logClock.timeTerm', replace: '' },
    ],
  },
} satisfies Record<string, Mutant>;
