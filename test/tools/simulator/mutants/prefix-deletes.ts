/** Seeded bugs in prefix deletes, and in the tentative reads that they use. */
import type { Mutant } from './patch.ts';

const file = 'server/service/prefix-delete/page';

const anyVersion = { file, find: 'match: [record]', replace: 'match: undefined' };

export const prefixDeleteMutants = {
  'empty-listing-unconfirmed': {
    description: 'A prefix delete believes a deposed leader that finds no key.',
    edits: [{ file, find: 'list(ports, route, page, false)', replace: 'listing' }],
  },
  'listing-of-another-term': {
    description: "A delete that the new leader commits counts as confirming the deposed leader's listing.",
    edits: [{ file, find: 'isSameLeadership(listing.origin, deletion.origin)', replace: 'true' }],
    storyOnly: true,
  },
  'prefix-delete-unfenced': {
    description: 'A delayed step of a prefix delete removes keys that were written after a retry had succeeded.',
    edits: [{ file, find: '!precedes(listing, page.fence)', replace: 'false' }],
    storyOnly: true,
  },
  'page-outlives-term': {
    description: "A page that waited in a deposed leader's queue deletes later writes once that node leads again.",
    edits: [{ file: 'cluster/replica/write/conditions', find: 'term !== state.term', replace: 'false' }, anyVersion],
  },
  'page-deletes-any-version': {
    description: 'The delayed delete of a page removes keys that were written after a retry had succeeded.',
    edits: [anyVersion],
    storyOnly: true,
  },
  'tentative-before-noop': {
    description: "A new leader lists keys before it has applied its predecessor's last entries.",
    edits: [
      {
        file: 'cluster/replica/read/linearizable-reads',
        find: '(raft.committedBound() ?? Infinity) > appliedIndex()',
        replace: 'false',
      },
    ],
    storyOnly: true,
  },
} satisfies Record<string, Mutant>;
