import { bytes, hourMs, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = "Transfer of a partition's state to a replica that needs entries the log no longer has.";

export const snapshots = section(description, {
  chunkBytes: bytes({
    default: 256 * KiB,
    range: [4 * KiB, 64 * MiB],
    description:
      'Size of one chunk, which both sender and receiver hold in memory. Less than `transport.frameBytesMax`.',
  }),
  pauseFactor: integer({
    default: 2,
    range: [0, 100],
    description:
      'After each chunk, the sender pauses for this multiple of the time the chunk took, so transfers slow down on ' +
      'busy machines. With 0, only `placement.moveBytesPerSecondMax` limits them.',
  }),
  transfersMax: integer({
    default: 2,
    range: [1, 1024],
    description: 'Concurrent transfers per node, in each direction.',
  }),
  chunkTimeoutMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description:
      'Time for the receiver to make a chunk durable. After a timeout, the transfer resumes where it stopped.',
  }),
  resumeMs: milliseconds({
    default: 30_000,
    range: [0, hourMs],
    description: 'How long an interrupted transfer can be resumed before its data is discarded.',
  }),
  retryDelayMs: milliseconds({
    default: 500,
    range: [1, minuteMs],
    description: 'Delay before a failed transfer is retried, which protects a busy receiver.',
  }),
});
