import { boolean, bytes, GiB, hourMs, integer, KiB, MiB, milliseconds, minuteMs, section } from '../declaration.ts';

const description = 'Request sizes, timeouts and overload protection. Limits apply to each node.';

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
    description: 'Maximum size of a value. Raising it may require raising `limits.commandBytesMax`.',
  }),
  commandBytesMax: bytes({
    default: 4 * MiB,
    range: [1, 64 * MiB],
    description:
      'Size of one log entry: a transaction or part of a batch. At least the largest key and value plus 64 KiB.',
  }),
  batchReadBytesMax: bytes({
    default: 8 * MiB,
    range: [1, 1024 * MiB],
    description: 'Total size of the values that one batch may read, because its response is built in memory.',
  }),
  batchReadsAtOnce: integer({
    default: 100,
    range: [1, 1000],
    description:
      'Concurrent reads shared by all batches on a node, in addition to one per batch. Further reads wait. Each ' +
      'can briefly hold `limits.valueBytesMax`.',
  }),
  scanKeysDefault: integer({
    default: 100,
    range: [1, 1_000_000],
    description: 'Keys per scan page when the request gives no limit.',
  }),
  scanKeysMax: integer({
    default: 10_000,
    range: [1, 1_000_000],
    description: 'Most keys per scan page.',
  }),
  scanPageBytesMax: bytes({
    default: 8 * MiB,
    range: [1, 1024 * MiB],
    description: 'Total size of the values in one scan page. A single larger value is still returned.',
  }),
  scanBytesMax: bytes({
    default: 8 * MiB,
    range: [1, 64 * MiB],
    description:
      'Read-ahead of one scan, divided among the partitions. A share is at least 16 KiB and at most half of ' +
      '`transport.frameBytesMax`, and a partition buffers up to 1.25 shares. Values larger than a share can add ' +
      'this size again, plus `limits.scanPiecesAtOnce` + 1 values.',
  }),
  scanPieceKeysMax: integer({
    default: 1000,
    range: [1, 100_000],
    description: 'Keys that a scan reads from one partition at a time.',
  }),
  scanPiecesAtOnce: integer({
    default: 32,
    range: [1, 4096],
    description:
      'Partitions that one scan reads concurrently where it cannot use one request per node, such as for large values.',
  }),
  streamStallTimeoutMs: milliseconds({
    default: 30_000,
    range: [100, hourMs],
    description: 'A client that reads nothing of a stream or other response for this long is disconnected.',
  }),
  unreadBytesMax: bytes({
    default: 64 * KiB,
    range: [0, GiB],
    description:
      'An unwanted body (of a GET or a rejected request) is discarded up to this size. A larger one closes the ' +
      'connection.',
  }),
  jsonBytesMax: bytes({
    default: 8 * MiB,
    range: [KiB, 256 * MiB],
    description:
      "Size of a JSON request body. The node's memory budget for large requests is 16 times the largest of this, " +
      '`limits.valueBytesMax`, `limits.batchReadBytesMax`, `limits.scanPageBytesMax` and `limits.scanBytesMax`.',
  }),
  headerBytesMax: bytes({
    default: 16 * KiB,
    range: [KiB, MiB],
    description: 'Total size of the request headers. The node adds about 51 bytes per partition to fit watch cursors.',
  }),
  urlBytesMax: bytes({
    default: 8 * KiB,
    range: [256, MiB],
    description:
      'Size of the path and query, not counting a watch cursor. It must exceed 3 times `limits.keyBytesMax` to fit ' +
      'a fully percent-encoded key.',
  }),
  contentTypeBytesMax: bytes({
    default: 255,
    range: [1, 4 * KiB],
    description: 'Size of the Content-Type stored with a value.',
  }),
  requestTimeoutMsDefault: milliseconds({
    default: 5000,
    range: [1, 10 * minuteMs],
    public: true,
    description:
      'Timeout of a request that does not specify one. It restarts with each step of a count or prefix delete ' +
      'without a cursor, and with each commit of a batch up to `limits.requestTimeoutMsMax`.',
  }),
  requestTimeoutMsMax: milliseconds({
    default: 60_000,
    range: [1, 10 * minuteMs],
    description: 'Longest timeout that a request can have. At least `limits.requestTimeoutMsDefault`.',
  }),
  headersTimeoutMs: milliseconds({
    default: 10_000,
    range: [1, 10 * minuteMs],
    description: 'Time for a client to send the request headers.',
  }),
  receiveTimeoutMs: milliseconds({
    default: 30_000,
    range: [1, hourMs],
    description: 'Time for a client to send the whole request. At least `limits.headersTimeoutMs`.',
  }),
  keepAliveTimeoutMs: milliseconds({
    default: 65_000,
    range: [1, hourMs],
    description: 'Idle time after which an HTTP connection is closed.',
  }),
  connectionCheckIntervalMs: milliseconds({
    default: 100,
    range: [10, minuteMs],
    description:
      'Interval between checks of the header, receive and stall timeouts, which are accurate to twice this value. ' +
      'Expired connections are closed in one blocking pass, so a short interval keeps that pass short.',
  }),
  lingerTimeoutMs: milliseconds({
    default: 1000,
    range: [0, minuteMs],
    description:
      'After rejecting a request with an unread body, the node discards input for this long, so that a TCP reset ' +
      'does not destroy the response.',
  }),
  connectionsMax: integer({
    default: 10_000,
    range: [1, 1_000_000],
    public: true,
    description:
      'Open HTTP connections per node. Further connections are closed without a response. Capped at half the open ' +
      'file limit minus 64.',
  }),
  pipelinedRequestsMax: integer({
    default: 128,
    range: [1, 65_536],
    description: 'Requests in flight on one connection. Further requests get 429.',
  }),
  requestsMax: integer({
    default: 4096,
    range: [1, 1_000_000],
    description: 'Requests in flight per node. Further requests get 429.',
  }),
  writeWaitMs: milliseconds({
    default: 120,
    range: [1, minuteMs],
    public: true,
    description:
      'Writes get 429 when their estimated wait for the disk exceeds this, because a retry is better than a long ' +
      'queue. Keep it above two fsyncs of the slowest production disk.',
  }),
  writesUnderWayMin: integer({
    default: 32,
    range: [1, 1_000_000],
    description: 'Concurrent writes that are admitted however slow the disk is, so that many writes share each fsync.',
  }),
  stallWaitMs: milliseconds({
    default: 1000,
    range: [0, minuteMs],
    description:
      'Time that writes wait for a normally fast disk that has stalled, before they get 429. It should outlast the ' +
      "disk's housekeeping pauses.",
  }),
  stalledBytesMax: bytes({
    default: 8 * MiB,
    range: [0, GiB],
    description: 'Memory for all writes waiting on a stalled disk. Further writes get 429.',
  }),
  loopLagMsMax: milliseconds({
    default: 250,
    range: [1, minuteMs],
    description:
      'When event loop lag has exceeded this for about a second, requests get 429, except health checks and metrics.',
  }),
  drainTimeoutMs: milliseconds({
    default: 5000,
    range: [0, 10 * minuteMs],
    public: true,
    description: 'Time that a stopping node waits for requests in flight.',
  }),
  drainIdleMs: milliseconds({
    default: 250,
    range: [0, 10 * minuteMs],
    description:
      'Time that a stopping node keeps idle connections open, because a request may be in transit. Keep it above a ' +
      "client's usual pause between requests.",
  }),
  hopsMax: integer({
    default: 1,
    range: [0, 1],
    description: 'How many times a request can be forwarded.',
  }),
  leaderWaitMsMax: milliseconds({
    default: 1500,
    range: [0, 10 * minuteMs],
    description:
      'Time that a request waits for a leader before it fails with `no_leader`. It should outlast a typical ' +
      'election.',
  }),
  leaderRetryDelayMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: 'Interval at which a waiting request looks for a leader again.',
  }),
  forwardReturnMs: milliseconds({
    default: 50,
    range: [0, minuteMs],
    description: 'Time subtracted from the deadline of a forwarded request, so that the response gets back in time.',
  }),
  deadlineSweepMs: milliseconds({
    default: 20,
    range: [1, 1000],
    description: 'Interval between deadline checks. A request can overrun its deadline by this much.',
  }),
  statusTimeoutMs: milliseconds({
    default: 500,
    range: [1, minuteMs],
    description: 'A node that does not report its status within this time is shown as unreachable.',
  }),
  staleReadTimeoutMs: milliseconds({
    default: 500,
    range: [1, minuteMs],
    description: 'A remote replica that does not respond to a stale read within this time is skipped.',
  }),
  formationRetryDelayMs: milliseconds({
    default: 50,
    range: [1, minuteMs],
    description: 'Delay between rounds of contacting the other initial members during bootstrap.',
  }),
  formationRequestTimeoutMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description: 'Timeout of a request to another initial member during bootstrap.',
  }),
  oldCopyWaitMs: milliseconds({
    default: 1000,
    range: [1, minuteMs],
    description:
      'Time that a restarting node waits for unreachable members when it checks whether its data directory is ' +
      'stale. A copy of a running or crashed node waits without a limit.',
  }),
  fastPath: boolean({
    default: true,
    description:
      'Lets requests for keys, scans, batches, transactions and locks bypass Express, and simple ones also ' +
      "Node's HTTP server.",
  }),
  slowRequestMs: milliseconds({
    default: 1000,
    range: [0, hourMs],
    public: true,
    description:
      'Requests slower than this are logged. The default is far above normal disk and network latency, and about ' +
      'as long as an election. 0 disables it.',
  }),
  slowRequestLinesMax: integer({
    default: 10,
    range: [1, 10_000],
    description:
      'Slow requests logged per second. The rest are only counted, so that logging does not slow the node further.',
  }),
});
