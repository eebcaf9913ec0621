import { bytes, hourMs, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  "A Raft snapshot transfers a partition's state to a replica that needs entries the log no longer has.";

export const snapshots = section(description, {
  chunkBytes: bytes({
    default: 256 * KiB,
    range: [4 * KiB, 64 * MiB],
    description: 'Size of one chunk, which both ends hold in memory.',
  }),
  pauseFactor: integer({
    default: 2,
    range: [0, 100],
    description:
      'Pause after each chunk, as a multiple of its time beyond the round trip, so that busy machines transfer slowly.',
  }),
  transfersMax: integer({
    default: 2,
    range: [1, 1024],
    description: 'Concurrent transfers per node, in each direction.',
  }),
  chunkTimeoutMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: 'Time for the receiver to make a chunk durable.',
  }),
  resumeMs: milliseconds({
    default: 30_000,
    range: [0, hourMs],
    description: 'How long an interrupted transfer can be resumed.',
  }),
  retryDelayMs: milliseconds({
    // It protects a busy receiver.
    default: 500,
    range: [1, minuteMs],
    description: 'Delay before a failed transfer is retried.',
  }),
});
