import {
  bytes,
  bytesPerSecond,
  dayMs,
  GiB,
  hourMs,
  KiB,
  MiB,
  milliseconds,
  minuteMs,
  section,
} from '../declaration.ts';

const description = 'A scrub reads the replicas of a partition from disk and compares their digests.';

export const scrub = section(description, {
  everyMs: milliseconds({
    // Scrubbing a whole node can take hours.
    default: dayMs,
    range: [0, 30 * dayMs],
    public: true,
    description: "Interval between scrubs, which compare a partition's replicas to find corruption. 0 disables it.",
  }),
  bytesPerSecondMax: bytesPerSecond({
    // This rate uses about 3% of a core.
    default: 2 * MiB,
    range: [64 * KiB, 64 * GiB],
    public: true,
    description: 'Read rate per node. The default covers 170 GiB a day.',
  }),
  pieceBytes: bytes({
    default: 64 * KiB,
    range: [KiB, 16 * MiB],
    description: 'Data hashed in one blocking step.',
  }),
  trapTimeoutMs: milliseconds({
    default: 5000,
    range: [10, 10 * minuteMs],
    description: "Time without progress towards the scrub's log index before a replica is skipped.",
  }),
  askEveryMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: "Interval between the leader's polls for digests.",
  }),
  askTimeoutMs: milliseconds({
    default: 2000,
    range: [10, minuteMs],
    description: 'Timeout of one poll for a digest.',
  }),
  silenceMs: milliseconds({
    default: 15_000,
    range: [10, hourMs],
    description: 'Time without contact before a leader or replica gives up on the other.',
  }),
  retryMs: milliseconds({
    default: 30_000,
    range: [1, hourMs],
    description: 'Approximate delay before an interrupted scrub is retried.',
  }),
});
