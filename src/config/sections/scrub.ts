import { bytes, dayMs, GiB, hourMs, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'A scrub reads the replicas of a partition from disk and compares their digests.';

export const scrub = section(description, {
  everyMs: milliseconds({
    default: dayMs,
    range: [0, 30 * dayMs],
    public: true,
    description:
      'Interval between scrubs of each partition that this node leads. A scrub compares replicas to find ' +
      'corruption that checksums miss, and can take hours for a whole node. 0 disables it.',
  }),
  bytesPerSecondMax: bytes({
    default: 2 * MiB,
    range: [64 * KiB, 64 * GiB],
    description:
      'Data that scrubs read per second on this node. 2 MiB per second uses about 3% of a core and covers 170 GiB ' +
      'a day.',
  }),
  pieceBytes: bytes({
    default: 64 * KiB,
    range: [KiB, 16 * MiB],
    description: 'Data read, verified and hashed in one step, during which the node does nothing else.',
  }),
  trapTimeoutMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: 'A replica that does not reach the log index of a scrub within this time is skipped.',
  }),
  timeoutMs: milliseconds({
    default: hourMs,
    range: [100, 7 * dayMs],
    description:
      'Time limit for one scrub, during which LevelDB retains overwritten data. The defaults cover a partition of ' +
      '7 GiB.',
  }),
  askEveryMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Interval at which the leader polls the other replicas for their digests.',
  }),
  askTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of one poll for a digest.',
  }),
  silenceMs: milliseconds({
    default: 15_000,
    range: [10, hourMs],
    description:
      'A replica stops scrubbing if its leader has not polled for this long. The leader skips a replica that has ' +
      'not responded for this long.',
  }),
  retryMs: milliseconds({
    default: 30_000,
    range: [1, hourMs],
    description: 'Approximate delay before retrying a scrub that failed because a node was busy or the leader changed.',
  }),
});
