import {
  boolean,
  bytes,
  GiB,
  hourMs,
  integer,
  KiB,
  MiB,
  milliseconds,
  minuteMs,
  oneOf,
  section,
} from '../declaration.ts';

const description = 'The Raft log, the LevelDB state database, caches and disk space. Limits apply to each node.';

export const storage = section(description, {
  sync: boolean({
    default: true,
    description:
      'Fsyncs writes before acknowledging them. Disable it only in tests: a power failure then loses acknowledged ' +
      'writes.',
  }),
  logStore: oneOf(['wal', 'leveldb'], {
    default: 'wal',
    public: true,
    description:
      'Where a new data directory keeps the Raft log: in a write-ahead log, which is faster, or in a second LevelDB. ' +
      'An existing directory keeps the store it was created with.',
  }),
  compression: boolean({
    default: false,
    public: true,
    description: 'Compresses tables with Snappy, trading CPU time for disk space.',
  }),
  recordSyncPoints: boolean({
    default: false,
    description: 'Records the length of each log file after every fsync. Only for power failure tests.',
  }),
  stateFlushDelayMs: milliseconds({
    default: 100,
    range: [0, 10_000],
    description:
      'Time that applied changes are buffered before they are written. A longer delay gives fewer, larger batches ' +
      'and more entries to replay after a crash.',
  }),
  pendingBytesMax: bytes({
    default: 64 * MiB,
    range: [MiB, 4 * GiB],
    description: 'Data waiting to become durable above which proposals are rejected. At least `storage.batchBytesMax`.',
  }),
  batchBytesMax: bytes({
    default: 8 * MiB,
    range: [64 * KiB, 256 * MiB],
    description: 'Size of one write batch. The remainder goes into the next. At least `limits.commandBytesMax`.',
  }),
  writeBufferBytes: bytes({
    default: 24 * MiB,
    range: [MiB, GiB],
    description:
      "Size of LevelDB's memtable. A larger one is flushed less often but takes longer to replay at startup.",
  }),
  tableBytesMax: bytes({
    default: 2 * MiB,
    range: [MiB, GiB],
    description:
      'Size of one LevelDB table. A table is synced at once, so large tables delay log writes. Small ones reach ' +
      'the limit on open tables sooner.',
  }),
  blockBytes: bytes({
    default: 32 * KiB,
    range: [KiB, MiB],
    description:
      'Size of a table block, the unit of reads and checksums. LevelDB makes two system calls per block written; ' +
      "at its own default of 4 KiB these were most of a put's system calls.",
  }),
  logSegmentBytes: bytes({
    default: 8 * MiB,
    range: [64 * KiB, GiB],
    description: 'Size of one write-ahead log file. Twice this much is kept in memory for slightly lagging readers.',
  }),
  logUnusedBytesMax: bytes({
    default: 64 * MiB,
    range: [MiB, 64 * GiB],
    description:
      'The oldest write-ahead log files are reclaimed when deleted entries and unused space exceed both this size ' +
      'and that of the live entries.',
  }),
  mergeNiceness: integer({
    default: 5,
    range: [0, 19],
    description:
      "Niceness of LevelDB's compaction thread, on Linux only. Higher values favor requests, but at 10 or more " +
      'compaction falls behind under full load.',
  }),
  tableCheckMs: milliseconds({
    default: 100,
    range: [10, minuteMs],
    description:
      'Interval between checks for tables modified by another process, 16 tables at a time. Where file watching is ' +
      'unavailable, it also bounds the delay before a new table is linked for verification.',
  }),
  spaceCheckMs: milliseconds({
    default: 10_000,
    range: [10, hourMs],
    description: 'Shortest interval between rounds of compaction that reclaim space while the disk is low.',
  }),
  blockCacheBytes: bytes({
    default: 32 * MiB,
    range: [0, 64 * GiB],
    public: true,
    description: "Size of LevelDB's block cache.",
  }),
  headerCacheBytes: bytes({
    default: 144 * MiB,
    range: [0, 64 * GiB],
    public: true,
    description:
      'Cache of record headers, which saves a database read on each write and block verification on each get. At ' +
      '28 bytes per key, the default covers about 5 million keys per node. Memory is allocated as needed. 0 ' +
      'disables it.',
  }),
  headerReadPauseMs: milliseconds({
    default: 1,
    range: [0, 10_000],
    description:
      'Pause between batches of about 64 keys while the header cache is warmed at startup. By default, 5 million ' +
      'keys take two minutes. With 0, a header is loaded only when its key is written.',
  }),
  valueCacheBytes: bytes({
    default: 32 * MiB,
    range: [0, 2 * GiB],
    public: true,
    description:
      'Cache of recently read values up to 4 KiB, shared by the partitions that this node leads. The index ' +
      'of listed keys takes up to a quarter as much again. 0 disables both.',
  }),
  setAsideMax: integer({
    default: 3,
    range: [0, 1000],
    description:
      'Limit on quarantined (corrupt or stale) data directories, which are never deleted automatically. A node ' +
      'that needs another exits and leaves its data in place.',
  }),
  replicasInDoubtMax: integer({
    default: 3,
    range: [0, 1000],
    description:
      'Replicas that can be quarantined individually at one time. One more suggests a failing disk and quarantines ' +
      'the whole data directory.',
  }),
  diskFreeBytesMin: bytes({
    default: 1024 * MiB,
    range: [0, 1024 * GiB],
    public: true,
    description:
      'Free space below which writes that add data get 507 in every partition where this node votes. The reserve ' +
      'down to `storage.diskFreeBytesStop` is for deletes, votes, writes in flight (twice ' +
      '`storage.pendingBytesMax`) and compactions, which write new tables before removing old ones (about eight ' +
      'memtables).',
  }),
  diskFreeBytesMargin: bytes({
    default: 256 * MiB,
    range: [0, 1024 * GiB],
    description:
      "Free space above `storage.diskFreeBytesMin` needed before writes resume. About one compaction's worth " +
      'avoids flapping.',
  }),
  diskFreeBytesStop: bytes({
    default: 256 * MiB,
    range: [0, 1024 * GiB],
    public: true,
    description:
      'Free space below which the node shuts down cleanly and refuses to start. It covers the writes of closing ' +
      'and opening the database. At most `storage.diskFreeBytesMin`.',
  }),
  diskCheckMs: milliseconds({
    default: 500,
    range: [10, minuteMs],
    description: 'Interval between checks of free space. The data written in one interval must fit in the reserve.',
  }),
  diskToldMs: milliseconds({
    default: 3000,
    range: [30, 10 * minuteMs],
    description:
      "How long peers honor a node's low-space report, which it repeats at every check. This bounds how long a " +
      'dead node can block writes. At least 3 times `storage.diskCheckMs`.',
  }),
});
