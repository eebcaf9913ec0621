/** Bugs in how moves use disk space. Only a seed with small disks finds them. */
import type { Mutant } from './patch.ts';

const budget = 'cluster/controller/space/disk-budget';

export const spaceMutants = {
  'moves-ignore-space': {
    description: 'The controller starts a move to any node that is not low on space yet.',
    edits: [
      { file: budget, find: '&& this.#missingBytes(nodeId, this.demandOf(nodeId, target, others)) <= 0', replace: '' },
    ],
  },
  'moves-in-flight-uncounted': {
    description: 'Each move is fitted to the measured free space alone, so several take the same space.',
    edits: [{ file: budget, find: 'incomingBytes = moveBytes + ', replace: 'incomingBytes = ' }],
  },
  'rebuild-needs-margin': {
    description: 'A wiped node gets its replicas back only if it keeps the margin, which it did not have before.',
    edits: [{ file: budget, find: '!this.#survey.isRebuild(nodeId, partition)', replace: 'true' }],
  },
  'no-other-receiver': {
    description: 'A repair or a drain waits for the planned receiver, although another node has the space.',
    edits: [
      {
        file: 'cluster/controller/space/fitting',
        find: 'if (!isRequired(target)) return undefined;',
        replace: 'return undefined;',
      },
    ],
  },
  'copy-size-uncompressed': {
    description: 'A copy is taken to need its uncompressed size, so a replica is refused by a disk that has held it.',
    edits: [{ file: 'cluster/snapshot/copy-size', find: 'isComparable ? size.bytes : Infinity', replace: 'Infinity' }],
  },
  'transfer-unwatched': {
    description:
      'The receiver of a snapshot checks that it fits when it begins, and then takes chunks until it is low.',
    edits: [
      {
        file: 'cluster/snapshot/snapshot-receiver',
        find: 'refusal(neededBytes + this.#receptions.stagingBytes())',
        replace: 'refusal(-Infinity)',
      },
    ],
  },
  'staged-chunks-uncounted': {
    description: 'Until its next measurement, a node takes the space of the chunks that it has staged to be free.',
    edits: [{ file: 'server/node/disk/disk-watch', find: 'this.#receivedBytes += bytes;', replace: '' }],
  },
} satisfies Record<string, Mutant>;
