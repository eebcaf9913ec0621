import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'Watch streams served by this node.';

export const watch = section(description, {
  watchersMax: integer({
    default: 10_000,
    range: [0, 1_000_000],
    public: true,
    description: 'Open watches. Further ones get 429. Capped at 3/8 of the open file limit minus 48.',
  }),
  bookmarkMs: milliseconds({
    // The defaults give a bookmark at least every five seconds.
    default: 2500,
    range: [10, minuteMs],
    description: 'Interval between bookmarks, to which confirmation adds up to twice `watch.confirmMs`.',
  }),
  confirmMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Time for a leader to report its position, and again to catch up to it.',
  }),
  contactMs: milliseconds({
    // The watcher can then try another node.
    default: 10_000,
    range: [10, 10 * minuteMs],
    description: 'Time without a bookmark before a watcher is disconnected. It should outlast an election.',
  }),
  pollMs: milliseconds({
    default: 5000,
    range: [10, minuteMs],
    description: 'Duration of a long poll of a partition, local or remote.',
  }),
  pollReturnMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: "Extra time for a long poll's response.",
  }),
  retryMs: milliseconds({
    default: 100,
    range: [1, minuteMs],
    description: 'Delay before a failed poll is retried.',
  }),
  pageBytesMax: bytes({
    default: 64 * KiB,
    range: [KiB, 4 * MiB],
    description: 'Changes read at a time. A single larger value is still read.',
  }),
  bufferBytesMax: bytes({
    default: MiB,
    range: [KiB, GiB],
    description: 'Unread events buffered per watcher. Beyond it, the watcher reads from the log.',
  }),
  buffersBytesMax: bytes({
    default: 64 * MiB,
    range: [KiB, 64 * GiB],
    description: 'Unread events buffered for all watchers. As much again may wait for the rest of a transaction.',
  }),
});
