import { bytes, GiB, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Elections, replication and log compaction. Limits apply to each partition unless stated otherwise.';

export const raft = section(description, {
  tickMs: milliseconds({
    default: 50,
    range: [1, 1000],
    public: true,
    description: 'Length of one Raft tick, the unit of the heartbeat interval and the election timeouts.',
  }),
  heartbeatTicks: integer({
    default: 2,
    range: [1, 1000],
    description: "Interval between a leader's heartbeats.",
  }),
  electionTicksMin: integer({
    default: 12,
    range: [3, 10_000],
    description:
      'Lower bound of the randomized election timeout. At least 3 times `raft.heartbeatTicks`, so that two lost ' +
      'heartbeats do not start an election.',
  }),
  electionTicksMax: integer({
    default: 24,
    range: [4, 20_000],
    description:
      'Upper bound of the election timeout. It must exceed `raft.electionTicksMin` to avoid repeated split votes.',
  }),
  appendBytesMax: bytes({
    default: 512 * KiB,
    range: [KiB, 64 * MiB],
    description: 'Size of the entries in one AppendEntries message. A single larger entry is still sent.',
  }),
  inflightMessagesMax: integer({
    default: 64,
    range: [1, 65_536],
    description: 'Unacknowledged AppendEntries messages per follower.',
  }),
  inflightBytesMax: bytes({
    default: 4 * MiB,
    range: [KiB, GiB],
    description: 'Size of the unacknowledged entries per follower. At least `raft.appendBytesMax`.',
  }),
  uncommittedBytesMax: bytes({
    default: 16 * MiB,
    range: [KiB, GiB],
    description:
      'Size of the uncommitted entries above which a leader rejects proposals. At least `limits.commandBytesMax`.',
  }),
  applyBytesMax: bytes({
    default: 2 * MiB,
    range: [KiB, GiB],
    description: 'Size of the committed entries applied in one round.',
  }),
  logCacheBytesMax: bytes({
    default: 256 * KiB,
    range: [0, GiB],
    description:
      "Cache of durable entries for watchers and slightly lagging followers, divided among a node's partitions. It " +
      "is small because entries that outlive V8's young generation cost several times as much.",
  }),
  mailboxMessagesMax: integer({
    default: 4096,
    range: [16, 1_048_576],
    description: 'Messages queued for one replica. Further messages are dropped, and Raft retransmits them.',
  }),
  pendingRequestsMax: integer({
    default: 4096,
    range: [1, 1_048_576],
    description: 'Requests waiting for one replica to propose, commit or confirm them. Further requests get 429.',
  }),
  joinedBytesMax: bytes({
    default: 64 * KiB,
    range: [0, 16 * MiB],
    description:
      'Small writes that reach a partition in the same event loop turn are batched into log entries of up to this ' +
      'size. 0 gives each write its own entry.',
  }),
  rangeReadsMax: integer({
    default: 64,
    range: [1, 65_536],
    description: 'Concurrent range reads from disk. Further reads wait for their turn.',
  }),
  readiesPerTurnMax: integer({
    default: 8,
    range: [1, 1024],
    description:
      'Rounds of step, persist and apply that a replica gets per event loop turn, so that a long catch-up does not ' +
      'starve other replicas.',
  }),
  promotionLagMax: integer({
    default: 1000,
    range: [0, 1_000_000],
    description: 'A learner can be promoted to voter once it lags by at most this many entries.',
  }),
  diskBehindTicksMax: integer({
    default: 60,
    range: [3, 100_000],
    description:
      "A leader transfers leadership if its disk completes no write for this long while another voter's does. The " +
      'followers keep committing meanwhile, and LevelDB alone can stall the log for two seconds when it compacts ' +
      'large values.',
  }),
  quiesceTicks: integer({
    default: 20,
    range: [0, 100_000],
    description:
      'Idle time after which a partition stops sending heartbeats. One that holds keys with a TTL wakes every 5 ' +
      'seconds. 0 disables it.',
  }),
  earlyCampaignDelayMs: milliseconds({
    default: 25,
    range: [0, 10_000],
    description:
      "When the leader's process is known to be dead, voters campaign in turn at this interval, so the first " +
      'usually wins.',
  }),
  logKeepEntries: integer({
    default: 10_000,
    range: [1, 100_000_000],
    description:
      'Applied entries retained in the log, so that watches can resume and a follower needs no snapshot after a ' +
      'short absence.',
  }),
  logKeepBytes: bytes({
    default: 16 * MiB,
    range: [64 * KiB, 64 * GiB],
    description:
      'Size limit on the entries that `raft.logKeepEntries` retains. All partitions of a node together retain at ' +
      'most 64 times this size, or just this size while its disk is low and all peers are connected.',
  }),
  logBytesMax: bytes({
    default: 64 * MiB,
    range: [64 * KiB, 64 * GiB],
    description:
      'Size to which the log may grow for a lagging follower, a snapshot transfer or a watch. All partitions of a ' +
      'node together retain at most 64 times this size. At least `raft.logKeepBytes`.',
  }),
  compactEntriesMin: integer({
    default: 1000,
    range: [1, 1_000_000],
    description: 'Old entries are removed in steps of at least this many, because each step costs a write.',
  }),
  compactEntriesMax: integer({
    default: 5000,
    range: [1, 1_000_000],
    description: 'Most entries removed in one write. Each takes a few microseconds.',
  }),
  handOverTimeoutMs: milliseconds({
    default: 2000,
    range: [0, minuteMs],
    description: 'Time that a stopping node spends transferring leadership.',
  }),
});
