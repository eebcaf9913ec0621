/** Seeded bugs in the reports of changes, sizes and load. */
import type { Mutant } from './patch.ts';

export const diagnosisMutants = {
  'changes-hide-compaction': {
    description: 'A search that reaches the start of a compacted log reports the history as complete.',
    edits: [
      {
        file: 'server/service/changes/log-search',
        find: "return page('compacted');",
        replace: "return page('start');",
      },
    ],
  },
  'writer-by-key': {
    description: 'A node names the last caller that wrote a key as the author of all its changes.',
    edits: [
      {
        file: 'server/service/diagnosis/recent-writers',
        find: 'found.set(`${hashes[at]} ${revisions[at]}`, callers[at]);',
        replace: 'found.set(`${hashes[at]}`, callers[at]);',
      },
      {
        file: 'server/service/diagnosis/recent-writers',
        find: 'found.get(`${hash} ${revision}`)',
        replace: 'found.get(`${hash}`)',
      },
    ],
  },
  'sizes-forget-folder': {
    description: 'A page of sizes ignores what the previous page counted of the folder in which it ended.',
    edits: [
      {
        file: 'server/service/diagnosis/folder-sizes',
        find: 'entries: unfinished.keys === 0 ? [] : [unfinished]',
        replace: 'entries: []',
      },
    ],
  },
  'load-by-interval': {
    description: 'A report of the load counts all calls of the oldest interval, also those before its period.',
    edits: [{ file: 'server/service/diagnosis/recent-calls', find: 'atMs > sinceMs &&', replace: '' }],
  },
} satisfies Record<string, Mutant>;
