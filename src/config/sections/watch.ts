import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'Watch streams served by this node.';

export const watch = section(description, {
  watchersMax: integer({
    default: 10_000,
    range: [0, 1_000_000],
    public: true,
    description: 'Open watches per node. Further watches get 429. Capped at 3/8 of the open file limit minus 48.',
  }),
  sharedQuestionMs: milliseconds({
    default: 100,
    range: [0, minuteMs],
    description:
      'Watches that start while the node is asking a leader for its position share the next such request. This is ' +
      'the longest they wait for it to be sent.',
  }),
  bookmarkMs: milliseconds({
    default: 2500,
    range: [10, minuteMs],
    description:
      'Interval between bookmarks, which confirm that a watcher has missed nothing. Confirmation adds up to twice ' +
      '`watch.confirmMs`, so the defaults give one at least every five seconds.',
  }),
  confirmMs: milliseconds({
    default: 1000,
    range: [10, minuteMs],
    description: 'Time for a leader to report its position, and again for this node to catch up to it.',
  }),
  contactMs: milliseconds({
    default: 10_000,
    range: [10, 10 * minuteMs],
    description:
      'A watcher that could not be sent a bookmark for this long is disconnected, so that it can try another node. ' +
      'It should outlast an election.',
  }),
  pollMs: milliseconds({
    default: 5000,
    range: [10, minuteMs],
    description: 'Duration of a long poll for changes in a partition that has no replica on this node.',
  }),
  pollReturnMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Extra time allowed for the response to a long poll.',
  }),
  retryMs: milliseconds({
    default: 100,
    range: [1, minuteMs],
    description: 'Delay before polling again when no replica could be reached.',
  }),
  pageBytesMax: bytes({
    default: 64 * KiB,
    range: [KiB, 4 * MiB],
    description: 'Size of the changes read at a time. A single larger value is still read.',
  }),
  bufferBytesMax: bytes({
    default: MiB,
    range: [KiB, GiB],
    description: 'Unread events buffered for one watcher. Beyond it, the watcher reads from the log at its own pace.',
  }),
  buffersBytesMax: bytes({
    default: 64 * MiB,
    range: [KiB, 64 * GiB],
    description: 'Unread events buffered for all watchers of a node together.',
  }),
});
