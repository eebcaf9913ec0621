/** Seeded bugs in the commands of an operator. */
import type { Mutant } from './patch.ts';

export const operatorMutants = {
  'dry-run-sets-partitions': {
    description: 'The dry run of a new number of partitions records it.',
    edits: [
      {
        file: 'cluster/controller/splits/partitioning',
        find: 'if (options.dryRun) return withSplits(planned, risks);',
        replace: '',
      },
    ],
  },
  'late-cancel-accepted': {
    description: 'The cancel of a drain succeeds although the node has been removed already.',
    edits: [
      { file: 'cluster/controller/members/removals', find: "if (standing === 'removed')", replace: 'if (false)' },
    ],
  },
  'status-trusts-follower': {
    description: 'The status shows the leader that the first replica to report believes in, which may be deposed.',
    edits: [
      {
        file: 'cluster/admin/status',
        find: 'leader: leader?.nodeId ?? null',
        replace: 'leader: reports[0]?.leader ?? null',
      },
    ],
  },
  'events-by-observer': {
    description: 'An election is listed once for each node that has observed it.',
    edits: [{ file: 'cluster/admin/events', find: 'latest.set(key, event);', replace: '' }],
  },
  'rate-by-nominal-interval': {
    description: 'A rate is divided by the usual length of an interval, even if a start or a pause has changed it.',
    edits: [
      {
        file: 'cluster/admin/history-buffer',
        find: 'after.operations - before.operations, endMs - startMs',
        replace: 'after.operations - before.operations, intervalMs',
      },
    ],
  },
} satisfies Record<string, Mutant>;
