import { boolean, bytes, GiB, hourMs, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description =
  'Request sizes, timeouts and overload protection. The memory budget for large requests is 16 times the ' +
  'largest of `limits.jsonBytesMax`, `limits.valueBytesMax`, `limits.batchReadBytesMax`, ' +
  '`limits.scanPageBytesMax` and `limits.scanBytesMax`.';

export const limits = section(description, {
  keyBytesMax: bytes({
    default: KiB,
    range: [1, 64 * KiB],
    public: true,
    description: 'Maximum size of a key.',
  }),
  valueBytesMax: bytes({
    default: MiB,
    range: [1, 64 * MiB],
    public: true,
    description: 'Maximum size of a value. The memory budget for large requests is at least 16 times this.',
  }),
  commandBytesMax: bytes({
    default: 4 * MiB,
    range: [1, 64 * MiB],
    public: true,
    description:
      'Size of one log entry, such as a transaction. At least the largest key and value plus 64 KiB. A transaction ' +
      'across partitions or with ranges may read at most half of it.',
  }),
  batchReadBytesMax: bytes({
    // The response is built in memory.
    default: 8 * MiB,
    range: [1, 1024 * MiB],
    description: 'Values that one batch may read.',
  }),
  batchReadsAtOnce: integer({
    // Each read can briefly hold a value of the largest size.
    default: 100,
    range: [1, 1000],
    description: 'Concurrent reads shared by all batches, besides one each. Further ones wait.',
  }),
  scanKeysDefault: integer({
    default: 100,
    range: [1, 1_000_000],
    description: 'Keys per scan page, unless the request sets a limit.',
  }),
  scanKeysMax: integer({
    default: 10_000,
    range: [1, 1_000_000],
    description: 'Keys per scan page.',
  }),
  scanPageBytesMax: bytes({
    default: 8 * MiB,
    range: [1, 1024 * MiB],
    description: 'Values in one scan page. A single larger value is still returned.',
  }),
  scanBytesMax: bytes({
    // A share is at least 16 KiB and at most half a frame, and a partition buffers up to 1.25 shares. Values larger
    // than a share can add this size again, plus `scanPiecesAtOnce` + 1 values.
    default: 8 * MiB,
    range: [1, 64 * MiB],
    description: 'Read-ahead of one scan, divided among the partitions. Large values can exceed it.',
  }),
  scanPieceKeysMax: integer({
    default: 1000,
    range: [1, 100_000],
    description: 'Keys that a scan reads from one partition at a time.',
  }),
  scanPiecesAtOnce: integer({
    default: 32,
    range: [1, 4096],
    description: 'Partitions that a scan reads concurrently when it cannot use one request per node.',
  }),
  streamStallTimeoutMs: milliseconds({
    default: 30_000,
    range: [100, hourMs],
    public: true,
    description: 'Time that a client may read nothing of a response. A backup gets 30 times as long.',
  }),
  unreadBytesMax: bytes({
    default: 64 * KiB,
    range: [0, GiB],
    description: 'Largest unwanted request body that is discarded without closing the connection.',
  }),
  jsonBytesMax: bytes({
    default: 8 * MiB,
    range: [KiB, 256 * MiB],
    description: 'Size of a JSON request body.',
  }),
  headerBytesMax: bytes({
    default: 16 * KiB,
    range: [KiB, MiB],
    public: true,
    description: 'Size of the request headers, plus about 51 bytes per partition for watch cursors.',
  }),
  urlBytesMax: bytes({
    default: 8 * KiB,
    range: [256, MiB],
    public: true,
    description: 'Size of the path and query, without a watch cursor. Above 3 times `limits.keyBytesMax`.',
  }),
  contentTypeBytesMax: bytes({
    default: 255,
    range: [1, 4 * KiB],
    public: true,
    description: 'Size of a stored Content-Type.',
  }),
  requestTimeoutMsDefault: milliseconds({
    default: 5000,
    range: [1, 10 * minuteMs],
    public: true,
    description:
      'Timeout of a request that sets none. It restarts with each step of a count or prefix delete without a ' +
      'cursor, and each commit of a batch up to `limits.requestTimeoutMsMax`.',
  }),
  requestTimeoutMsMax: milliseconds({
    default: 60_000,
    range: [1, 10 * minuteMs],
    public: true,
    description: 'Longest request timeout. At least `limits.requestTimeoutMsDefault`.',
  }),
  headersTimeoutMs: milliseconds({
    default: 10_000,
    range: [1, 10 * minuteMs],
    description: 'Time to send the request headers.',
  }),
  receiveTimeoutMs: milliseconds({
    default: 30_000,
    range: [1, hourMs],
    public: true,
    description: 'Time to send the whole request. At least `limits.headersTimeoutMs`.',
  }),
  keepAliveTimeoutMs: milliseconds({
    default: 65_000,
    range: [1, hourMs],
    description: 'Idle time before an HTTP connection is closed.',
  }),
  connectionCheckIntervalMs: milliseconds({
    // Expired connections are closed in one blocking pass, which a short interval keeps short.
    default: 100,
    range: [10, minuteMs],
    description: 'Interval between checks of connection timeouts, which are accurate to twice this.',
  }),
  lingerTimeoutMs: milliseconds({
    // A TCP reset could otherwise destroy the response.
    default: 1000,
    range: [0, minuteMs],
    description: "Time spent discarding a rejected request's body before closing.",
  }),
  connectionsMax: integer({
    default: 10_000,
    range: [1, 1_000_000],
    public: true,
    description: 'Open HTTP connections. Further ones are closed. Capped at half the open file limit minus 64.',
  }),
  pipelinedRequestsMax: integer({
    default: 128,
    range: [1, 65_536],
    description: 'Requests in flight on one connection. Further ones get 429.',
  }),
  requestsMax: integer({
    default: 4096,
    range: [1, 1_000_000],
    public: true,
    description: 'Requests in flight. Beyond it, heavy callers get 429, and beyond 1.5 to 1.75 times as many, all do.',
  }),
  writeWaitMs: milliseconds({
    // A retry is better than a long queue.
    default: 120,
    range: [1, minuteMs],
    public: true,
    description:
      'Writes get 429 if they would wait longer than this for the disk. Keep it above two fsyncs of your slowest disk.',
  }),
  writesUnderWayMin: integer({
    // Many writes then share each fsync.
    default: 32,
    range: [1, 1_000_000],
    description: 'Concurrent writes admitted however slow the disk is.',
  }),
  stallWaitMs: milliseconds({
    // It should outlast the disk's housekeeping pauses.
    default: 1000,
    range: [0, minuteMs],
    description: 'Time that writes wait for a fast disk that has stalled, before they get 429.',
  }),
  stalledBytesMax: bytes({
    default: 8 * MiB,
    range: [0, GiB],
    description: 'Memory for those writes. Further ones get 429.',
  }),
  drainTimeoutMs: milliseconds({
    default: 5000,
    range: [0, 10 * minuteMs],
    public: true,
    description: 'Time that a stopping node waits for requests in flight.',
  }),
  drainIdleMs: milliseconds({
    // A request may be in transit on a connection that looks idle.
    default: 250,
    range: [0, 10 * minuteMs],
    description: "Time that a stopping node keeps idle connections. Keep it above clients' pauses between requests.",
  }),
  hopsMax: integer({
    default: 1,
    range: [0, 1],
    description: 'How many times a request can be forwarded, besides once around a broken link.',
  }),
  leaderWaitMsMax: milliseconds({
    default: 1500,
    range: [0, 10 * minuteMs],
    description: "A request's wait for a leader before `no_leader`. It should outlast an election.",
  }),
  leaderRetryDelayMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: "Interval between a waiting request's searches for a leader.",
  }),
  forwardReturnMs: milliseconds({
    default: 50,
    range: [0, minuteMs],
    description: "Part of a forwarded request's deadline reserved for the response.",
  }),
  deadlineSweepMs: milliseconds({
    default: 20,
    range: [1, 1000],
    description: 'Interval between deadline checks, by which a request can overrun.',
  }),
  statusTimeoutMs: milliseconds({
    default: 500,
    range: [1, minuteMs],
    public: true,
    description: 'Time for a node to report its status before it shows as unreachable.',
  }),
  staleReadTimeoutMs: milliseconds({
    default: 500,
    range: [1, minuteMs],
    description: 'Time for a remote replica to serve a stale read before it is skipped.',
  }),
  bootstrapWaitMs: milliseconds({
    // A dial that began just before the node listened may take `transport.connectTimeoutMs` to fail.
    default: 1500,
    range: [0, 10 * minuteMs],
    description:
      'An empty initial member bootstraps only if no member of an existing cluster dials it within this time plus ' +
      '`transport.reconnectDelayMsMax`. 0 turns that check off.',
  }),
  formationRetryDelayMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: 'Delay between attempts to reach the initial members during bootstrap.',
  }),
  formationRequestTimeoutMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Timeout of one request during bootstrap.',
  }),
  oldCopyWaitMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description:
      'Wait for unreachable members when checking for a stale data directory. A copy of a running or crashed node ' +
      'waits indefinitely.',
  }),
  fastPath: boolean({
    // Simple requests also bypass Node's HTTP server.
    default: true,
    description: 'Lets requests for keys, scans, counts, batches, transactions, leases and locks bypass Express.',
  }),
  slowRequestMs: milliseconds({
    // Far above normal disk and network latency, and about as long as an election.
    default: 1000,
    range: [0, hourMs],
    public: true,
    description: 'Slower requests are logged. 0 disables it.',
  }),
  slowRequestLinesMax: integer({
    // Logging must not slow the node further.
    default: 10,
    range: [1, 10_000],
    description: 'Slow requests logged per second. The rest are counted.',
  }),
});
