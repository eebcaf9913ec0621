/** Seeded bugs in storage. */
import type { Mutant } from './patch.ts';

export const storageMutants = {
  'term-and-vote-apart': {
    description:
      'Term and vote are written in separate batches and the response waits only for the first, so a crash between ' +
      'them loses the vote.',
    edits: [
      {
        file: 'storage/group-commit',
        find: "this.#log.push({ type: 'append', group, ordinal: this.#nextOrdinal(), bytes, write, onDurable });",
        replace: `
          if (write.hardState === undefined) $&
          else {
            const { partition, hardState } = write;
            const term = { ...write, hardState: { ...hardState, votedFor: 0 } };
            this.#log.push({ type: 'append', group, ordinal: this.#nextOrdinal(), bytes, write: term, onDurable });
            this.#log.push({
              type: 'append',
              group,
              ordinal: this.#nextOrdinal(),
              // This size forces the vote into a batch of its own.
              bytes: this.#options.config.batchBytesMax,
              write: { partition, hardState, truncateFrom: undefined, entries: [] },
              onDurable: () => undefined,
            });
          }`,
      },
    ],
  },
  'applied-index-apart': {
    description: 'The applied index is written in an earlier batch than the values it covers.',
    edits: [
      {
        file: 'storage/state/group-state',
        find: '{ machineState, area, configurationIndex }',
        replace: '{ machineState: { ...machineState, appliedIndex: this.#appliedIndex }, area, configurationIndex }',
      },
    ],
  },
  'fsync-error-swallowed': {
    description: 'A batch whose write or fsync failed is treated as durable.',
    edits: [
      { file: 'storage/commit-queue', find: '=> this.#failed(error)', replace: '=> this.#completed(items, mark)' },
    ],
  },
  'install-state-before-index': {
    description:
      'An installed snapshot becomes the live state before the log is reset to follow it, so a crash in between ' +
      'leaves the state ahead of the log.',
    edits: [
      {
        file: 'storage/snapshot/staging-area',
        find: 'bytes: 4 * sweptKeyBytes + (snapshot',
        replace: 'overtakesLog: true, $&',
      },
      {
        file: 'storage/group-commit',
        find: 'pushStaging(this.#nextOrdinal(),',
        replace: 'pushStaging(write.overtakesLog ? 0 : this.#nextOrdinal(),',
      },
    ],
  },
  'scan-skips-at-border': {
    description:
      'A range scan resumes after the first key that did not fit in the previous page, so that key is skipped.',
    edits: [{ file: 'storage/state/range-read', find: 'if (taken) this.#last = key;', replace: 'this.#last = key;' }],
  },
  'index-misses-writes': {
    description: 'Writes do not update the index of listed keys, so a later listing omits new keys.',
    edits: [
      { file: 'storage/state/group-values', find: 'this.#index?.write(name, record !== undefined);', replace: '' },
    ],
  },
  'destroyed-without-tombstone': {
    description: "A removed replica's data is deleted without writing a tombstone.",
    edits: [
      {
        file: 'storage/destruction',
        find: 'return putRecord(batch, encodeTombstone(scratch, partition, left));',
        replace: 'return 0;',
      },
    ],
  },
  'digest-of-places': {
    description:
      'The state digest includes where records are stored, so a state installed from a snapshot differs from one ' +
      'built locally.',
    edits: [
      { file: 'storage/state/state-hasher', find: 'const name = withinArea(key);', replace: 'const name = key;' },
    ],
  },
  'slices-confused': {
    description: 'A replica names its digest by the index alone, so it compares the digests of different slices.',
    storyOnly: true,
    edits: [{ file: 'cluster/scrub/digest-jobs', find: ' && isSameSlice(target.slice, slice)', replace: '' }],
  },
  'snapshot-resumed-uncompared': {
    description: 'After a restart, a snapshot continues after the staged records, although they are of an older state.',
    // The state must change before the same key, and keep all its totals.
    storyOnly: true,
    edits: [
      {
        file: 'cluster/snapshot/snapshot-reception',
        find: '!asBuffer(found.digest).equals(prefix.digest)',
        replace: 'false',
      },
    ],
  },
  'dedup-not-in-snapshot': {
    description: 'A snapshot omits the idempotency records.',
    edits: [
      {
        file: 'storage/snapshot/staging-area',
        find: 'const key = areaKey(this.#partition, area, name);',
        // Spaces 0 and 1 hold the idempotency table and its index.
        replace: 'if (name[0] <= 1) continue; $&',
      },
    ],
  },
} satisfies Record<string, Mutant>;
