/** Seeded bugs in restarting and upgrading nodes. */
import type { Mutant } from './patch.ts';

export const upgradeMutants = {
  'stop-checked-unmarked': {
    description: 'A node reserves its stop only after its last check, so two that ask at once do not see each other.',
    edits: [{ file: 'cluster/admin/stop-guard', find: 'this.#isReserving = true;', replace: '' }],
  },
  'level-without-absent-member': {
    description: 'A feature level becomes active without the promise of a member that does not respond.',
    edits: [
      {
        file: 'cluster/features/level-raiser',
        find: 'reports.get(nodeId)?.promised ?? 0',
        replace: 'reports.get(nodeId)?.promised ?? level',
      },
    ],
  },
} satisfies Record<string, Mutant>;
