import { bytes, hourMs, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  "A Raft snapshot transfers a partition's state to a replica that needs entries the log no longer has.";

export const snapshots = section(description, {
  chunkBytes: bytes({
    default: 256 * KiB,
    range: [4 * KiB, 64 * MiB],
    description: 'Largest size of one chunk. Chunks are smaller on a thin link.',
  }),
  pauseFactor: integer({
    default: 2,
    range: [0, 100],
    description:
      'Pause after each chunk, as a multiple of its extra time on the busier node, so that busy machines transfer slowly.',
  }),
  transfersMax: integer({
    default: 2,
    range: [1, 1024],
    description:
      'Concurrent transfers per node, in each direction. While slow ones fill the slots, each other peer may have one.',
  }),
  chunkTimeoutMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: 'Time without progress before a transfer is retried, for each 64 KiB of the chunk that it waits for.',
  }),
  resumeMs: milliseconds({
    default: 30_000,
    range: [0, hourMs],
    description: 'How long an interrupted transfer can be resumed, also after a restart of its receiver.',
  }),
  retryDelayMs: milliseconds({
    // It protects a busy receiver.
    default: 500,
    range: [1, minuteMs],
    description: 'Delay before a failed transfer is retried.',
  }),
});
