/** Seeded bugs in restores. */
import type { Mutant } from './patch.ts';

export const restoreMutants = {
  'restore-same-incarnation': {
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
} satisfies Record<string, Mutant>;
