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

const description = 'The Raft log, the LevelDB state database, caches and disk space.';

export const storage = section(description, {
  sync: boolean({
    default: true,
    description: 'Fsyncs writes. Disable it only in tests: a power failure then loses acknowledged writes.',
  }),
  logStore: oneOf(['wal', 'leveldb'], {
    default: 'wal',
    public: true,
    description: 'Where a new data directory keeps the Raft log. `wal` is faster. Existing directories keep theirs.',
  }),
  compression: boolean({
    default: false,
    public: true,
    description: 'Compresses tables with Snappy, trading CPU time for disk space.',
  }),
  recordSyncPoints: boolean({
    default: false,
    description: 'Records log file lengths at every fsync, for power failure tests.',
  }),
  stateFlushDelayMs: milliseconds({
    default: 100,
    range: [0, 10_000],
    description:
      'Time that applied changes are buffered. Longer gives larger batches, and more to replay after a crash.',
  }),
  pendingBytesMax: bytes({
    default: 64 * MiB,
    range: [MiB, 4 * GiB],
    public: true,
    description: 'Data not yet durable before proposals are rejected. At least `storage.batchBytesMax`.',
  }),
  batchBytesMax: bytes({
    default: 8 * MiB,
    range: [64 * KiB, 256 * MiB],
    public: true,
    description: 'Size of one write batch. At least `limits.commandBytesMax`.',
  }),
  writeBufferBytes: bytes({
    // A smaller memtable improves tail latency, but lowers throughput.
    default: 24 * MiB,
    range: [MiB, GiB],
    public: true,
    description: "LevelDB's memtable. A larger one is flushed less often, but slows startup.",
  }),
  tableBytesMax: bytes({
    // A table is synced all at once.
    default: 2 * MiB,
    range: [MiB, GiB],
    public: true,
    description:
      'Size of one LevelDB table. Large tables delay log writes; small ones reach the limit on open tables sooner.',
  }),
  blockBytes: bytes({
    // LevelDB makes two system calls per block written. At its default of 4 KiB, these are most of a put's system
    // calls. A cold get from a mapped table reads as much with either size.
    default: 32 * KiB,
    range: [KiB, MiB],
    public: true,
    description: 'Size of a table block, the unit of reads and checksums.',
  }),
  logSegmentBytes: bytes({
    // The copy in memory serves slightly lagging readers.
    default: 8 * MiB,
    range: [64 * KiB, GiB],
    description: 'Size of one write-ahead log file. Twice this stays in memory.',
  }),
  logUnusedBytesMax: bytes({
    default: 64 * MiB,
    range: [MiB, 64 * GiB],
    description: 'Log files are reclaimed when unused space exceeds both this and the live entries.',
  }),
  mergeNiceness: integer({
    default: 5,
    range: [0, 19],
    description: 'Niceness of the compaction thread on Linux. From 10, compaction lags under full load.',
  }),
  tableCheckMs: milliseconds({
    // Without file watching, this also bounds the delay before a new table is linked for verification.
    default: 100,
    range: [10, minuteMs],
    description: 'Interval between checks, of 16 tables each, for changes by another process.',
  }),
  spaceCheckMs: milliseconds({
    default: 10_000,
    range: [10, hourMs],
    description:
      'Shortest interval between compactions that reclaim space on a low disk. After a bulk delete, any disk ' +
      'waits a fifth of it.',
  }),
  blockCacheBytes: bytes({
    default: 32 * MiB,
    range: [0, 64 * GiB],
    public: true,
    description: "Size of LevelDB's block cache. It uses at most 4 GiB.",
  }),
  headerCacheBytes: bytes({
    // The cache saves a database read on each write, and block verification on each get.
    default: 144 * MiB,
    range: [0, 64 * GiB],
    public: true,
    description:
      'Cache of record headers, which speeds up gets and writes. It grows with the keys, and the default ' +
      'covers about 5 million. A server raises the default to an eighth of its memory, up to 1 GiB. 0 disables it.',
  }),
  headerReadPauseMs: milliseconds({
    // At this pace, 5 million keys take two minutes.
    default: 1,
    range: [0, 10_000],
    description: 'Pause per 64 keys in the background scans for the header cache and the counts. 0 disables them.',
  }),
  valueCacheBytes: bytes({
    default: 32 * MiB,
    range: [0, 2 * GiB],
    public: true,
    description:
      'Cache of recently read values up to 4 KiB. The index of listed keys and the bounds of counted ranges take up ' +
      'to a quarter more. 0 disables all three.',
  }),
  setAsideMax: integer({
    default: 3,
    range: [0, 1000],
    public: true,
    description: 'Quarantined data directories. A node that needs another exits, and deletes nothing.',
  }),
  replicasInDoubtMax: integer({
    // More than this suggests a failing disk.
    default: 3,
    range: [0, 1000],
    description: 'Individually quarantined replicas. One more quarantines the whole data directory.',
  }),
  diskFreeBytesMin: bytes({
    // The reserve is for deletes, votes, writes in flight and compactions, which write new tables before removing old
    // ones.
    default: 1024 * MiB,
    range: [0, 1024 * GiB],
    public: true,
    description:
      'Free space below which writes that add data get 507 wherever this node votes. Above ' +
      '`storage.diskFreeBytesStop`, leave twice `storage.pendingBytesMax` and about eight memtables.',
  }),
  diskFreeBytesMargin: bytes({
    // About one compaction's worth avoids flapping.
    default: 256 * MiB,
    range: [0, 1024 * GiB],
    public: true,
    description:
      'Free space above `storage.diskFreeBytesMin` needed before writes resume. Moves and splits leave it free.',
  }),
  diskFreeBytesStop: bytes({
    // It covers the writes of closing and opening the database.
    default: 256 * MiB,
    range: [0, 1024 * GiB],
    public: true,
    description: 'Free space below which the node shuts down and refuses to start. At most `storage.diskFreeBytesMin`.',
  }),
  diskCheckMs: milliseconds({
    default: 500,
    range: [10, minuteMs],
    description: "Interval between checks of free space. One interval's writes must fit in the reserve.",
  }),
  diskToldMs: milliseconds({
    // A node repeats the report at every check, so this bounds how long a dead node can block writes.
    default: 3000,
    range: [30, 10 * minuteMs],
    description: 'How long peers honor a low-space report. At least 3 times `storage.diskCheckMs`.',
  }),
});
