import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'Elections, replication and log compaction. These limits apply to each partition.';

export const raft = section(description, {
  tickMs: milliseconds({
    default: 50,
    range: [1, 1000],
    public: true,
    description: 'Length of a tick, the unit of heartbeat intervals and election timeouts.',
  }),
  heartbeatTicks: integer({
    default: 2,
    range: [1, 1000],
    description: "Interval between a leader's heartbeats.",
  }),
  electionTicksMin: integer({
    default: 12,
    range: [3, 10_000],
    description: 'Shortest election timeout. At least 3 times `raft.heartbeatTicks`.',
  }),
  electionTicksMax: integer({
    default: 24,
    range: [4, 20_000],
    description: 'Longest election timeout. Above `raft.electionTicksMin`.',
  }),
  appendBytesMax: bytes({
    default: 512 * KiB,
    range: [KiB, 64 * MiB],
    description: 'Entries in one AppendEntries message. A single larger entry is still sent.',
  }),
  inflightMessagesMax: integer({
    default: 64,
    range: [1, 65_536],
    description: 'Unacknowledged AppendEntries messages per follower.',
  }),
  inflightBytesMax: bytes({
    default: 4 * MiB,
    range: [KiB, GiB],
    description: 'Unacknowledged entries per follower. At least `raft.appendBytesMax`.',
  }),
  uncommittedBytesMax: bytes({
    default: 16 * MiB,
    range: [KiB, GiB],
    public: true,
    description: 'Uncommitted entries before proposals are rejected. At least `limits.commandBytesMax`.',
  }),
  applyBytesMax: bytes({
    default: 2 * MiB,
    range: [KiB, GiB],
    description: 'Entries applied in one round.',
  }),
  logCacheBytesMax: bytes({
    // Small, because entries that outlive V8's young generation cost several times as much.
    default: 256 * KiB,
    range: [0, GiB],
    description: 'Cache of durable entries per node, for watches and lagging followers.',
  }),
  mailboxMessagesMax: integer({
    default: 4096,
    range: [16, 1_048_576],
    description: 'Messages queued for one replica. Further ones are dropped and retransmitted.',
  }),
  pendingRequestsMax: integer({
    default: 4096,
    range: [1, 1_048_576],
    description: 'Requests waiting for one replica. Further ones get 429.',
  }),
  joinedBytesMax: bytes({
    default: 64 * KiB,
    range: [0, 16 * MiB],
    description: 'Size of a log entry that batches small concurrent writes. 0 disables batching.',
  }),
  readiesPerTurnMax: integer({
    default: 8,
    range: [1, 1024],
    description: 'Rounds of Raft work per event loop turn, so that no replica starves others.',
  }),
  promotionLagMax: integer({
    default: 1000,
    range: [0, 1_000_000],
    description: 'Entries by which a learner may lag when it becomes a voter, up to 8 MiB.',
  }),
  diskBehindTicksMax: integer({
    // Followers keep committing meanwhile. LevelDB alone can stall the log for two seconds while compacting large
    // values.
    default: 60,
    range: [3, 100_000],
    description: "A leader transfers leadership if its disk stalls this long while another voter's works.",
  }),
  quiesceTicks: integer({
    default: 20,
    range: [0, 100_000],
    description: 'Idle time before heartbeats stop. A partition with TTLs wakes every 5 s. 0 disables it.',
  }),
  earlyCampaignDelayMs: milliseconds({
    // The first candidate then usually wins.
    default: 25,
    range: [0, 10_000],
    description:
      'Interval at which voters campaign in turn once the leader is known to be dead. Distant nodes add a round trip.',
  }),
  logKeepEntries: integer({
    default: 10_000,
    range: [1, 100_000_000],
    public: true,
    description: 'Applied entries retained, so that watches and followers can resume.',
  }),
  logKeepBytes: bytes({
    default: 16 * MiB,
    range: [64 * KiB, 64 * GiB],
    public: true,
    description:
      'Size of those entries. A whole node retains up to 64 times this, or just this while its disk is low and all ' +
      'peers are connected.',
  }),
  logBytesMax: bytes({
    default: 64 * MiB,
    range: [64 * KiB, 64 * GiB],
    public: true,
    description:
      'Log retained for a watch or a follower. A node retains 64 times this, all of which a replica that is ' +
      'catching up may use. At least `raft.logKeepBytes`.',
  }),
  compactEntriesMin: integer({
    // Each step costs a write.
    default: 1000,
    range: [1, 1_000_000],
    description: 'Fewest old entries removed in one write.',
  }),
  compactEntriesMax: integer({
    // Each entry takes a few microseconds.
    default: 5000,
    range: [1, 1_000_000],
    description: 'Most old entries removed in one write.',
  }),
  handOverTimeoutMs: milliseconds({
    default: 2000,
    range: [0, minuteMs],
    description: 'Time that a stopping node spends transferring leadership.',
  }),
});
