/** Seeded bugs in restores. */
import type { Mutant } from './patch.ts';

export const restoreMutants = {
  'restore-same-generation': {
    description: "A restore continues in the backup's own generation, whose revisions the source has already issued.",
    storyOnly: true,
    edits: [
      { file: 'server/service/restore/restore-service', find: 'header.generation + 1', replace: 'header.generation' },
    ],
  },
  'import-after-seal': {
    description: "A partition accepts a late import after it was sealed, which overwrites a client's write.",
    storyOnly: true,
    edits: [{ file: 'core/kv/commands/restore', find: "if (phase !== 'loading') return false;", replace: '' }],
  },
  'restore-opens-coordinator-first': {
    description:
      'A committed restore opens its coordinator first, so the next call empties the partitions that are closed.',
    edits: [
      {
        file: 'server/service/restore/attempt',
        find: "await inEach(others, ({ partition }) => steps.send(partition, attempt, { step: 'open' }));",
        replace: "await steps.send(coordinator.partition, attempt, { step: 'open' }); $&",
      },
    ],
  },
} satisfies Record<string, Mutant>;
