/**
 * The types, descriptions and defaults of a node's settings. The comments here are published in docs/configuration.md.
 *
 * To add a setting, declare it with a comment, give it a value in `defaults` and a range in `config/schema.ts`, and
 * run `npm run docs`. A setting whose default depends on others describes it in a `default` tag instead.
 */

/** One initial member of a new cluster. */
export interface FounderConfig {
  readonly nodeId: string;
  /** The `host:port` that other nodes connect to. */
  readonly peer: string;
  /** The URL that clients connect to, without a trailing slash. */
  readonly http: string;
  readonly labels?: Readonly<Record<string, string>>;
}

export interface BootstrapConfig {
  /**
   * Number of partitions. It cannot be changed after the cluster is created.
   * @default 12 in a single-node store
   */
  readonly partitions: number;
  /**
   * Replicas per partition, at most the number of initial members. It cannot be changed later, even when nodes join.
   * @default 1 in a single-node store
   */
  readonly replicationFactor: number;
  /**
   * The initial members, including this node. Give every initial member the same `bootstrap` section.
   * @default this node in a single-node store
   */
  readonly nodes: readonly FounderConfig[];
}

export interface Config {
  /**
   * Name of this node, unique in the cluster.
   * @default required, or `n1` in a single-node store
   */
  readonly nodeId: string;
  /** Name of the cluster. A data directory or a joining node with a different name is rejected. */
  readonly clusterName: string;
  /**
   * Directory for this node's data. A relative path is resolved against the working directory.
   * @default required, or `data/<nodeId>` in a quick start
   */
  readonly dataDir: string;
  readonly http: HttpConfig;
  readonly peer: PeerConfig;
  /**
   * Location of this node. Replicas of a partition are spread over different `zone` and `host` values where possible.
   */
  readonly labels: Readonly<Record<string, string>>;
  /** Creates a new cluster. A node has either this section or `join`. */
  readonly bootstrap: BootstrapConfig | undefined;
  /**
   * Members of an existing cluster to join, instead of `bootstrap`. With an empty list, the node waits for `flotilla
   * node add`.
   * @default none
   */
  readonly join?: readonly string[] | undefined;
  /**
   * Allows binding to addresses other than loopback. There is no TLS or authentication, so use it only on a trusted
   * network.
   */
  readonly insecure: boolean;
  /**
   * How a node handles a request for a partition it does not lead: redirect the client with 307, or forward the request
   * to the leader. A request can override it.
   */
  readonly routing: 'redirect' | 'forward';
  readonly raft: RaftConfig;
  readonly state: StateConfig;
  readonly snapshots: SnapshotConfig;
  readonly placement: PlacementConfig;
  readonly scrub: ScrubConfig;
  readonly storage: StorageConfig;
  readonly transport: TransportConfig;
  readonly limits: LimitsConfig;
  readonly watch: WatchConfig;
  readonly metrics: MetricsConfig;
  /** Lowest severity that is logged. */
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
}

export interface HttpConfig {
  /**
   * Address that the HTTP API binds to. Anything but loopback requires `insecure`.
   * @default `127.0.0.1`
   */
  readonly host: string;
  /**
   * Port of the HTTP API.
   * @default required, or 7001 in a quick start
   */
  readonly port: number;
  /**
   * URL at which clients reach this node, used in redirects. It cannot be derived from a wildcard `http.host`.
   * @default from `bootstrap.nodes`, else host and port
   */
  readonly advertise: string;
}

export interface PeerConfig {
  /**
   * Address that the listener for other nodes binds to. Anything but loopback requires `insecure`.
   * @default `127.0.0.1`
   */
  readonly host: string;
  /**
   * Port for traffic between nodes.
   * @default required, or `http.port` + 100 in a quick start
   */
  readonly port: number;
  /**
   * Address at which other nodes reach this node. It cannot be derived from a wildcard `peer.host`.
   * @default from `bootstrap.nodes`, else host and port
   */
  readonly advertise: string;
}

/** Elections, replication and log compaction. Limits apply to each partition unless stated otherwise. */
export interface RaftConfig {
  /** Length of one Raft tick, the unit of the heartbeat interval and the election timeouts. */
  readonly tickMs: number;
  /** Interval between a leader's heartbeats. */
  readonly heartbeatTicks: number;
  /**
   * Lower bound of the randomized election timeout. At least 3 times `raft.heartbeatTicks`, so that two lost heartbeats
   * do not start an election.
   */
  readonly electionTicksMin: number;
  /** Upper bound of the election timeout. It must exceed `raft.electionTicksMin` to avoid repeated split votes. */
  readonly electionTicksMax: number;
  /** Size of the entries in one AppendEntries message. A single larger entry is still sent. */
  readonly appendBytesMax: number;
  /** Unacknowledged AppendEntries messages per follower. */
  readonly inflightMessagesMax: number;
  /** Size of the unacknowledged entries per follower. At least `raft.appendBytesMax`. */
  readonly inflightBytesMax: number;
  /** Size of the uncommitted entries above which a leader rejects proposals. At least `limits.commandBytesMax`. */
  readonly uncommittedBytesMax: number;
  /** Size of the committed entries applied in one round. */
  readonly applyBytesMax: number;
  /**
   * Cache of durable entries for watchers and slightly lagging followers, divided among a node's partitions. It is
   * small because entries that outlive V8's young generation cost several times as much.
   */
  readonly logCacheBytesMax: number;
  /** Messages queued for one replica. Further messages are dropped, and Raft retransmits them. */
  readonly mailboxMessagesMax: number;
  /** Requests waiting for one replica to propose, commit or confirm them. Further requests get 429. */
  readonly pendingRequestsMax: number;
  /**
   * Small writes that reach a partition in the same event loop turn are batched into log entries of up to this size. 0
   * gives each write its own entry.
   */
  readonly joinedBytesMax: number;
  /** Concurrent range reads from disk. Further reads get 429. */
  readonly rangeReadsMax: number;
  /**
   * Rounds of step, persist and apply that a replica gets per event loop turn, so that a long catch-up does not starve
   * other replicas.
   */
  readonly readiesPerTurnMax: number;
  /** A learner can be promoted to voter once it lags by at most this many entries. */
  readonly promotionLagMax: number;
  /**
   * A leader transfers leadership if its disk completes no write for this long while another voter's does. The
   * followers keep committing meanwhile, and LevelDB alone can stall the log for two seconds when it compacts large
   * values.
   */
  readonly diskBehindTicksMax: number;
  /**
   * Idle time after which a partition stops sending heartbeats. One that holds keys with a TTL wakes every 5 seconds. 0
   * disables it.
   */
  readonly quiesceTicks: number;
  /**
   * When the leader's process is known to be dead, voters campaign in turn at this interval, so the first usually wins.
   */
  readonly earlyCampaignDelayMs: number;
  /**
   * Applied entries retained in the log, so that watches can resume and a follower needs no snapshot after a short
   * absence.
   */
  readonly logKeepEntries: number;
  /**
   * Size limit on the entries that `raft.logKeepEntries` retains. All partitions of a node together retain at most 64
   * times this size, or just this size while its disk is low and all peers are connected.
   */
  readonly logKeepBytes: number;
  /**
   * Size to which the log may grow for a lagging follower, a snapshot transfer or a watch. All partitions of a node
   * together retain at most 64 times this size. At least `raft.logKeepBytes`.
   */
  readonly logBytesMax: number;
  /** Old entries are removed in steps of at least this many, because each step costs a write. */
  readonly compactEntriesMin: number;
  /** Most entries removed in one write. Each takes a few microseconds. */
  readonly compactEntriesMax: number;
  /** Time that a stopping node spends transferring leadership. */
  readonly handOverTimeoutMs: number;
}

/**
 * Removal of expired keys and idempotency records. A sweep is a log entry that removes a batch of them. Log time is the
 * clock that a partition replicates in its log.
 */
export interface StateConfig {
  /** Most keys and records removed by one sweep. Other writes run between sweeps. */
  readonly sweepItemsMax: number;
  /**
   * Items per sweep while none is overdue by `state.sweepLateMs`. Each costs about 50 µs of CPU time across all
   * replicas.
   */
  readonly sweepItemsUnhurried: number;
  /** Percentage of a partition's time spent on sweeps while no item is overdue. The rest is left for other writes. */
  readonly sweepPercent: number;
  /** Items that expired this long ago, in log time, are swept at full speed, so that expiry cannot outpace removal. */
  readonly sweepLateMs: number;
  /** A sweep that is not applied within this time is abandoned, and its items are looked up again. */
  readonly sweepTimeoutMs: number;
  /** How long, in log time, the result of a request with an idempotency key is kept for retries. */
  readonly idempotencyRetentionMs: number;
  /**
   * Idempotency records per partition, about 200 bytes each on disk. Records are never evicted early, so at the limit
   * new idempotency keys get 429. A million records in ten minutes is about 1,600 writes per second.
   */
  readonly idempotencyEntriesMax: number;
}

/** Transfer of a partition's state to a replica that needs entries the log no longer has. */
export interface SnapshotConfig {
  /** Size of one chunk, which both sender and receiver hold in memory. Less than `transport.frameBytesMax`. */
  readonly chunkBytes: number;
  /** Concurrent transfers per node, in each direction. */
  readonly transfersMax: number;
  /** Time for the receiver to make a chunk durable. After a timeout, the transfer resumes where it stopped. */
  readonly chunkTimeoutMs: number;
  /**
   * After each chunk, the sender pauses for this multiple of the time the chunk took, so transfers slow down on busy
   * machines. With 0, only `placement.moveBytesPerSecondMax` limits them.
   */
  readonly pauseFactor: number;
  /** How long an interrupted transfer can be resumed before its data is discarded. */
  readonly resumeMs: number;
  /** Delay before a failed transfer is retried, which protects a busy receiver. */
  readonly retryDelayMs: number;
}

/**
 * Placement of replicas as nodes join and leave. The controller runs on the leader of the metadata group and uses that
 * node's settings.
 */
export interface PlacementConfig {
  /** This node's share of replicas relative to other nodes. It is read when the node joins. */
  readonly weight: number;
  /**
   * Points on the placement ring for a node of weight 1. More points give a more even first placement but take longer.
   */
  readonly virtualNodes: number;
  /**
   * Downtime after which a node's replicas are rebuilt on other nodes. That copies all its data, so allow enough time
   * for a reboot or kernel upgrade.
   */
  readonly replaceDownAfterMs: number;
  /**
   * Leaders are balanced after this long with no election and no member down, and checked again every five such
   * periods. Keep it above the gap between two nodes in a rolling restart. With 0, leaders are balanced only at the end
   * of a rebalance.
   */
  readonly evenLeadersAfterMs: number;
  /** Concurrent replica moves in the cluster. */
  readonly movesMax: number;
  /**
   * Snapshot data that this node sends per second, for moves and lagging followers together. The limit leaves bandwidth
   * for client requests.
   */
  readonly moveBytesPerSecondMax: number;
  /** Interval between controller passes while there is work in progress. */
  readonly stepMs: number;
  /** Interval between controller passes while it is idle. */
  readonly idleStepMs: number;
  /** Time for a partition's leader to respond to one step of a move before the step is retried. */
  readonly stepTimeoutMs: number;
  /** Time within which a joining node must be reachable. */
  readonly contactTimeoutMs: number;
  /** Interval at which a node polls for a newer partition map, in addition to being notified. */
  readonly mapPollMs: number;
  /** Timeout of a request for the partition map. */
  readonly mapTimeoutMs: number;
  /** Delay before a changed partition map is saved for the next start, so that several changes share one write. */
  readonly mapSaveDelayMs: number;
}

/** A scrub reads the replicas of a partition from disk and compares their digests. */
export interface ScrubConfig {
  /**
   * Interval between scrubs of each partition that this node leads. A scrub compares replicas to find corruption that
   * checksums miss, and can take hours for a whole node. 0 disables it.
   */
  readonly everyMs: number;
  /**
   * Data that scrubs read per second on this node. 2 MiB per second uses about 3% of a core and covers 170 GiB a day.
   */
  readonly bytesPerSecondMax: number;
  /** Data read, verified and hashed in one step, during which the node does nothing else. */
  readonly pieceBytes: number;
  /** A replica that does not reach the log index of a scrub within this time is skipped. */
  readonly trapTimeoutMs: number;
  /**
   * Time limit for one scrub, during which LevelDB retains overwritten data. The defaults cover a partition of 7 GiB.
   */
  readonly timeoutMs: number;
  /** Interval at which the leader polls the other replicas for their digests. */
  readonly askEveryMs: number;
  /** Timeout of one poll for a digest. */
  readonly askTimeoutMs: number;
  /**
   * A replica stops scrubbing if its leader has not polled for this long. The leader skips a replica that has not
   * responded for this long.
   */
  readonly silenceMs: number;
  /** Approximate delay before retrying a scrub that failed because a node was busy or the leader changed. */
  readonly retryMs: number;
}

/** The write-ahead log, the LevelDB state database, caches and disk space. Limits apply to each node. */
export interface StorageConfig {
  /**
   * Fsyncs writes before acknowledging them. Disable it only in tests: a power failure then loses acknowledged writes.
   */
  readonly sync: boolean;
  /**
   * Time that applied changes are buffered before they are written. A longer delay gives fewer, larger batches and more
   * entries to replay after a crash.
   */
  readonly stateFlushDelayMs: number;
  /** Data waiting to become durable above which proposals are rejected. At least `storage.batchBytesMax`. */
  readonly pendingBytesMax: number;
  /** Size of one write batch. The remainder goes into the next. At least `limits.commandBytesMax`. */
  readonly batchBytesMax: number;
  /** Size of LevelDB's memtable. A larger one is flushed less often but takes longer to replay at startup. */
  readonly writeBufferBytes: number;
  /**
   * Size of one LevelDB table. A table is synced at once, so large tables delay log writes. Small ones reach LevelDB's
   * limit of about 1,000 open tables sooner.
   */
  readonly tableBytesMax: number;
  /**
   * Size of a table block, the unit of reads and checksums. LevelDB makes two system calls per block written; at its
   * own default of 4 KiB these were most of a put's system calls.
   */
  readonly blockBytes: number;
  /** Size of one write-ahead log file. Twice this much is kept in memory for slightly lagging readers. */
  readonly logSegmentBytes: number;
  /**
   * The oldest log files are reclaimed when deleted entries and unused space exceed both this size and that of the live
   * entries.
   */
  readonly logUnusedBytesMax: number;
  /**
   * Niceness of LevelDB's compaction thread, on Linux only. Higher values favor requests, but at 10 or more compaction
   * falls behind under full load.
   */
  readonly mergeNiceness: number;
  /** Shortest interval between rounds of compaction that reclaim space while the disk is low. */
  readonly spaceCheckMs: number;
  /** Size of LevelDB's block cache. */
  readonly blockCacheBytes: number;
  /**
   * Interval between checks for tables modified by another process, 16 tables at a time. Where file watching is
   * unavailable, it also bounds the delay before a new table is linked for verification.
   */
  readonly tableCheckMs: number;
  /** Compresses tables with Snappy, trading CPU time for disk space. */
  readonly compression: boolean;
  /**
   * Cache of record headers, which saves a database read on each write and block verification on each get. At 28 bytes
   * per key, the default covers about 5 million keys per node. Memory is allocated as needed. 0 disables it.
   */
  readonly headerCacheBytes: number;
  /**
   * Pause between batches of about 64 keys while the header cache is warmed at startup. By default, 5 million keys take
   * two minutes. With 0, a header is loaded only when its key is written.
   */
  readonly headerReadPauseMs: number;
  /** Cache of recently read values up to 4 KiB, shared by the partitions that this node leads. 0 disables it. */
  readonly valueCacheBytes: number;
  /**
   * Limit on quarantined (corrupt or stale) data directories, which are never deleted automatically. A node that needs
   * another exits and leaves its data in place.
   */
  readonly setAsideMax: number;
  /**
   * Replicas that can be quarantined individually at one time. One more suggests a failing disk and quarantines the
   * whole data directory.
   */
  readonly replicasInDoubtMax: number;
  /**
   * Free space below which writes that add data get 507 in every partition where this node votes. The reserve down to
   * `storage.diskFreeBytesStop` is for deletes, votes, writes in flight (twice `storage.pendingBytesMax`) and
   * compactions, which write new tables before removing old ones (about eight memtables).
   */
  readonly diskFreeBytesMin: number;
  /**
   * Free space above `storage.diskFreeBytesMin` needed before writes resume. About one compaction's worth avoids
   * flapping.
   */
  readonly diskFreeBytesMargin: number;
  /**
   * Free space below which the node shuts down cleanly and refuses to start. It covers the writes of closing and
   * opening the database. At most `storage.diskFreeBytesMin`.
   */
  readonly diskFreeBytesStop: number;
  /** Interval between checks of free space. The data written in one interval must fit in the reserve. */
  readonly diskCheckMs: number;
  /**
   * How long peers honor a node's low-space report, which it repeats at every check. This bounds how long a dead node
   * can block writes. At least 3 times `storage.diskCheckMs`.
   */
  readonly diskToldMs: number;
  /** Records the length of each log file after every fsync. Only for power failure tests. */
  readonly recordSyncPoints: boolean;
}

/**
 * Connections between nodes. Each peer has two lanes: one for Raft messages and requests, and a bulk lane for
 * snapshots.
 */
export interface TransportConfig {
  /**
   * Data queued per peer and lane. Beyond it, messages are dropped and requests fail. At least
   * `transport.frameBytesMax`.
   */
  readonly peerQueueBytesMax: number;
  /**
   * Payload size of one frame. At least `limits.commandBytesMax` plus the larger of `raft.appendBytesMax` and
   * `snapshots.chunkBytes`.
   */
  readonly frameBytesMax: number;
  /** Timeout for opening a connection to a peer. */
  readonly connectTimeoutMs: number;
  /** Timeout for the handshake on a new connection. */
  readonly handshakeTimeoutMs: number;
  /** A connection that receives nothing for this long is closed as dead. At least 3 heartbeat intervals. */
  readonly silenceTimeoutMs: number;
  /** Initial delay before reconnecting to a peer. */
  readonly reconnectDelayMsMin: number;
  /** Longest delay between reconnection attempts. At least `transport.reconnectDelayMsMin`. */
  readonly reconnectDelayMsMax: number;
  /**
   * Inbound connections that have not completed the handshake and, separately, connections from unknown nodes without a
   * cluster. Capped at 1/16 of the open file limit.
   */
  readonly pendingConnectionsMax: number;
  /** Requests in flight per peer, lane and direction. */
  readonly requestsMax: number;
  /** Interval between pings to each peer. Keep it well below `transport.silenceTimeoutMs`. */
  readonly pingIntervalMs: number;
  /**
   * Queue space beyond `transport.peerQueueBytesMax` for votes, heartbeats and small responses, so that entries and
   * values cannot crowd them out.
   */
  readonly controlReserveBytes: number;
  /** Largest response that may use `transport.controlReserveBytes`. It is meant to fit write results, not values. */
  readonly smallAnswerBytesMax: number;
  /** Messages to one peer share a frame up to this size. A larger message gets its own frame. */
  readonly coalesceBytesMax: number;
  /** Size of a frame before the handshake is complete. */
  readonly helloBytesMax: number;
  /**
   * Idle time after which a bulk connection is closed, checked at each ping. It should outlast the pauses in a snapshot
   * transfer. At least `snapshots.chunkTimeoutMs`.
   */
  readonly bulkIdleMs: number;
  /** Receive buffers that a bulk connection keeps for reuse, enough for a few snapshot chunks. */
  readonly bulkSpareBytesMax: number;
}

/** Request sizes, timeouts and overload protection. Limits apply to each node. */
export interface LimitsConfig {
  /** Maximum size of a key. */
  readonly keyBytesMax: number;
  /** Maximum size of a value. Raising it may require raising `limits.commandBytesMax`. */
  readonly valueBytesMax: number;
  /** Size of one log entry: a transaction or part of a batch. At least the largest key and value plus 64 KiB. */
  readonly commandBytesMax: number;
  /**
   * Size of a JSON request body. The node's memory budget for large requests is 16 times the largest of this,
   * `limits.valueBytesMax`, `limits.batchReadBytesMax`, `limits.scanPageBytesMax` and `limits.scanBytesMax`.
   */
  readonly jsonBytesMax: number;
  /** Total size of the values that one batch may read, because its response is built in memory. */
  readonly batchReadBytesMax: number;
  /**
   * Concurrent reads shared by all batches on a node, in addition to one per batch. Further reads wait. Each can
   * briefly hold `limits.valueBytesMax`.
   */
  readonly batchReadsAtOnce: number;
  /** Keys per scan page when the request gives no limit. */
  readonly scanKeysDefault: number;
  /** Most keys per scan page. */
  readonly scanKeysMax: number;
  /** Total size of the values in one scan page. A single larger value is still returned. */
  readonly scanPageBytesMax: number;
  /**
   * Read-ahead of one scan, divided among the partitions. A share is at least 16 KiB and at most half of
   * `transport.frameBytesMax`, and a partition buffers up to 1.25 shares. Values larger than a share can add this size
   * again, plus `limits.scanPiecesAtOnce` + 1 values.
   */
  readonly scanBytesMax: number;
  /** Keys that a scan reads from one partition at a time. */
  readonly scanPieceKeysMax: number;
  /** Partitions that one scan reads concurrently. */
  readonly scanPiecesAtOnce: number;
  /** A client that reads nothing of a stream or other response for this long is disconnected. */
  readonly streamStallTimeoutMs: number;
  /** Total size of the request headers. The node adds about 51 bytes per partition to fit watch cursors. */
  readonly headerBytesMax: number;
  /**
   * Size of the path and query, not counting a watch cursor. It must exceed 3 times `limits.keyBytesMax` to fit a fully
   * percent-encoded key.
   */
  readonly urlBytesMax: number;
  /** Size of the Content-Type stored with a value. */
  readonly contentTypeBytesMax: number;
  /**
   * Timeout of a request that does not specify one. It restarts with each step of a prefix delete without a cursor, and
   * with each commit of a batch up to `limits.requestTimeoutMsMax`.
   */
  readonly requestTimeoutMsDefault: number;
  /** Longest timeout that a request can have. At least `limits.requestTimeoutMsDefault`. */
  readonly requestTimeoutMsMax: number;
  /** Time for a client to send the request headers. */
  readonly headersTimeoutMs: number;
  /** Time for a client to send the whole request. At least `limits.headersTimeoutMs`. */
  readonly receiveTimeoutMs: number;
  /** Idle time after which an HTTP connection is closed. */
  readonly keepAliveTimeoutMs: number;
  /**
   * Interval between checks of the header, receive and stall timeouts, which are accurate to twice this value. Expired
   * connections are closed in one blocking pass, so a short interval keeps that pass short.
   */
  readonly connectionCheckIntervalMs: number;
  /**
   * After rejecting a request with an unread body, the node discards input for this long, so that a TCP reset does not
   * destroy the response.
   */
  readonly lingerTimeoutMs: number;
  /**
   * An unwanted body (of a GET or a rejected request) is discarded up to this size. A larger one closes the connection.
   */
  readonly unreadBytesMax: number;
  /**
   * Open HTTP connections per node. Further connections are closed without a response. Capped at half the open file
   * limit minus 64.
   */
  readonly connectionsMax: number;
  /** Requests in flight on one connection. Further requests get 429. */
  readonly pipelinedRequestsMax: number;
  /** Requests in flight per node. Further requests get 429. */
  readonly requestsMax: number;
  /**
   * Writes get 429 when their estimated wait for the disk exceeds this, because a retry is better than a long queue.
   * Keep it above two fsyncs of the slowest production disk.
   */
  readonly writeWaitMs: number;
  /** Concurrent writes that are admitted however slow the disk is, so that many writes share each fsync. */
  readonly writesUnderWayMin: number;
  /**
   * Time that writes wait for a normally fast disk that has stalled, before they get 429. It should outlast the disk's
   * housekeeping pauses.
   */
  readonly stallWaitMs: number;
  /** Memory for all writes waiting on a stalled disk. Further writes get 429. */
  readonly stalledBytesMax: number;
  /** When event loop lag has exceeded this for about a second, requests get 429, except health checks and metrics. */
  readonly loopLagMsMax: number;
  /** Time that a stopping node waits for requests in flight. */
  readonly drainTimeoutMs: number;
  /**
   * Time that a stopping node keeps idle connections open, because a request may be in transit. Keep it above a
   * client's usual pause between requests.
   */
  readonly drainIdleMs: number;
  /** How many times a request can be forwarded. */
  readonly hopsMax: number;
  /** Time that a request waits for a leader before it fails with `no_leader`. It should outlast a typical election. */
  readonly leaderWaitMsMax: number;
  /** Interval at which a waiting request looks for a leader again. */
  readonly leaderRetryDelayMs: number;
  /** Time subtracted from the deadline of a forwarded request, so that the response gets back in time. */
  readonly forwardReturnMs: number;
  /** Interval between deadline checks. A request can overrun its deadline by this much. */
  readonly deadlineSweepMs: number;
  /** A node that does not report its status within this time is shown as unreachable. */
  readonly statusTimeoutMs: number;
  /** A remote replica that does not respond to a stale read within this time is skipped. */
  readonly staleReadTimeoutMs: number;
  /** Delay between rounds of contacting the other initial members during bootstrap. */
  readonly formationRetryDelayMs: number;
  /** Timeout of a request to another initial member during bootstrap. */
  readonly formationRequestTimeoutMs: number;
  /**
   * Time that a restarting node waits for unreachable members when it checks whether its data directory is stale. A
   * copy of a running or crashed node waits without a limit.
   */
  readonly oldCopyWaitMs: number;
  /** Lets single-key requests bypass Express, and simple ones also Node's HTTP server. */
  readonly fastPath: boolean;
  /**
   * Requests slower than this are logged. The default is far above normal disk and network latency, and about as long
   * as an election. 0 disables it.
   */
  readonly slowRequestMs: number;
  /** Slow requests logged per second. The rest are only counted, so that logging does not slow the node further. */
  readonly slowRequestLinesMax: number;
}

/** The `/metrics` endpoint. */
export interface MetricsConfig {
  /**
   * A node with more partitions than this exports no per-partition metrics. Each partition adds about ten time series.
   */
  readonly partitionsMax: number;
  /** Interval between samples of event loop lag. A sample costs about a microsecond. */
  readonly loopSampleMs: number;
}

/** Watch streams served by this node. */
export interface WatchConfig {
  /** Open watches per node. Further watches get 429. Capped at 3/8 of the open file limit minus 48. */
  readonly watchersMax: number;
  /**
   * Watches that start while the node is asking a leader for its position share the next such request. This is the
   * longest they wait for it to be sent.
   */
  readonly sharedQuestionMs: number;
  /**
   * Interval between bookmarks, which confirm that a watcher has missed nothing. Confirmation adds up to twice
   * `watch.confirmMs`, so the defaults give one at least every five seconds.
   */
  readonly bookmarkMs: number;
  /** Time for a leader to report its position, and again for this node to catch up to it. */
  readonly confirmMs: number;
  /**
   * A watcher that could not be sent a bookmark for this long is disconnected, so that it can try another node. It
   * should outlast an election.
   */
  readonly contactMs: number;
  /** Duration of a long poll for changes in a partition that has no replica on this node. */
  readonly pollMs: number;
  /** Extra time allowed for the response to a long poll. */
  readonly pollReturnMs: number;
  /** Delay before polling again when no replica could be reached. */
  readonly retryMs: number;
  /** Size of the changes read at a time. A single larger value is still read. */
  readonly pageBytesMax: number;
  /** Unread events buffered for one watcher. Beyond it, the watcher reads from the log at its own pace. */
  readonly bufferBytesMax: number;
  /** Unread events buffered for all watchers of a node together. */
  readonly buffersBytesMax: number;
}

const KiB = 1024;
const MiB = 1024 * KiB;

export const defaults: Omit<Config, 'nodeId' | 'dataDir' | 'http' | 'peer' | 'bootstrap'> = {
  clusterName: 'dev',
  labels: {},
  insecure: false,
  routing: 'redirect',
  raft: {
    tickMs: 50,
    heartbeatTicks: 2,
    electionTicksMin: 12,
    electionTicksMax: 24,
    appendBytesMax: 512 * KiB,
    inflightMessagesMax: 64,
    inflightBytesMax: 4 * MiB,
    uncommittedBytesMax: 16 * MiB,
    applyBytesMax: 2 * MiB,
    logCacheBytesMax: 256 * KiB,
    mailboxMessagesMax: 4096,
    joinedBytesMax: 64 * KiB,
    rangeReadsMax: 64,
    pendingRequestsMax: 4096,
    readiesPerTurnMax: 8,
    promotionLagMax: 1000,
    diskBehindTicksMax: 60,
    quiesceTicks: 20,
    earlyCampaignDelayMs: 25,
    logKeepEntries: 10_000,
    logKeepBytes: 16 * MiB,
    logBytesMax: 64 * MiB,
    compactEntriesMin: 1000,
    compactEntriesMax: 5000,
    handOverTimeoutMs: 2000,
  },
  state: {
    sweepItemsMax: 1000,
    sweepItemsUnhurried: 100,
    sweepPercent: 15,
    sweepLateMs: 1_800_000,
    sweepTimeoutMs: 5000,
    idempotencyRetentionMs: 600_000,
    idempotencyEntriesMax: 1_000_000,
  },
  snapshots: {
    chunkBytes: 256 * KiB,
    transfersMax: 2,
    chunkTimeoutMs: 5000,
    pauseFactor: 2,
    resumeMs: 30_000,
    retryDelayMs: 500,
  },
  placement: {
    weight: 1,
    virtualNodes: 64,
    replaceDownAfterMs: 300_000,
    evenLeadersAfterMs: 60_000,
    movesMax: 2,
    moveBytesPerSecondMax: 16 * MiB,
    stepMs: 50,
    idleStepMs: 1000,
    stepTimeoutMs: 2000,
    contactTimeoutMs: 3000,
    mapPollMs: 5000,
    mapTimeoutMs: 2000,
    mapSaveDelayMs: 500,
  },
  scrub: {
    everyMs: 86_400_000,
    bytesPerSecondMax: 2 * MiB,
    pieceBytes: 64 * KiB,
    trapTimeoutMs: 5000,
    timeoutMs: 3_600_000,
    askEveryMs: 1000,
    askTimeoutMs: 2000,
    silenceMs: 15_000,
    retryMs: 30_000,
  },
  storage: {
    sync: true,
    stateFlushDelayMs: 100,
    pendingBytesMax: 64 * MiB,
    batchBytesMax: 8 * MiB,
    writeBufferBytes: 24 * MiB,
    tableBytesMax: 2 * MiB,
    blockBytes: 32 * KiB,
    logSegmentBytes: 8 * MiB,
    logUnusedBytesMax: 64 * MiB,
    mergeNiceness: 5,
    tableCheckMs: 100,
    spaceCheckMs: 10_000,
    blockCacheBytes: 32 * MiB,
    compression: false,
    headerCacheBytes: 144 * MiB,
    headerReadPauseMs: 1,
    valueCacheBytes: 32 * MiB,
    setAsideMax: 3,
    replicasInDoubtMax: 3,
    diskFreeBytesMin: 1024 * MiB,
    diskFreeBytesMargin: 256 * MiB,
    diskFreeBytesStop: 256 * MiB,
    diskCheckMs: 500,
    diskToldMs: 3000,
    recordSyncPoints: false,
  },
  transport: {
    peerQueueBytesMax: 32 * MiB,
    frameBytesMax: 8 * MiB,
    connectTimeoutMs: 1000,
    handshakeTimeoutMs: 2000,
    silenceTimeoutMs: 3000,
    reconnectDelayMsMin: 20,
    reconnectDelayMsMax: 1000,
    pendingConnectionsMax: 64,
    requestsMax: 4096,
    pingIntervalMs: 1000,
    controlReserveBytes: 256 * KiB,
    smallAnswerBytesMax: 4 * KiB,
    coalesceBytesMax: 64 * KiB,
    helloBytesMax: 4 * KiB,
    bulkIdleMs: 10_000,
    bulkSpareBytesMax: 4 * MiB,
  },
  limits: {
    keyBytesMax: 1 * KiB,
    valueBytesMax: 1 * MiB,
    commandBytesMax: 4 * MiB,
    jsonBytesMax: 8 * MiB,
    batchReadBytesMax: 8 * MiB,
    batchReadsAtOnce: 100,
    scanKeysDefault: 100,
    scanKeysMax: 10_000,
    scanPageBytesMax: 8 * MiB,
    scanBytesMax: 8 * MiB,
    scanPieceKeysMax: 1000,
    scanPiecesAtOnce: 32,
    streamStallTimeoutMs: 30_000,
    headerBytesMax: 16 * KiB,
    urlBytesMax: 8 * KiB,
    contentTypeBytesMax: 255,
    requestTimeoutMsDefault: 5000,
    requestTimeoutMsMax: 60_000,
    headersTimeoutMs: 10_000,
    receiveTimeoutMs: 30_000,
    keepAliveTimeoutMs: 65_000,
    connectionCheckIntervalMs: 100,
    lingerTimeoutMs: 1000,
    unreadBytesMax: 64 * KiB,
    connectionsMax: 10_000,
    pipelinedRequestsMax: 128,
    requestsMax: 4096,
    writeWaitMs: 120,
    writesUnderWayMin: 32,
    stallWaitMs: 1000,
    stalledBytesMax: 8 * MiB,
    loopLagMsMax: 250,
    drainTimeoutMs: 5000,
    drainIdleMs: 250,
    hopsMax: 1,
    leaderWaitMsMax: 1500,
    leaderRetryDelayMs: 50,
    forwardReturnMs: 50,
    deadlineSweepMs: 20,
    statusTimeoutMs: 500,
    staleReadTimeoutMs: 500,
    formationRetryDelayMs: 50,
    formationRequestTimeoutMs: 1000,
    oldCopyWaitMs: 1000,
    fastPath: true,
    slowRequestMs: 1000,
    slowRequestLinesMax: 10,
  },
  watch: {
    watchersMax: 10_000,
    sharedQuestionMs: 100,
    bookmarkMs: 2500,
    confirmMs: 1000,
    contactMs: 10_000,
    pollMs: 5000,
    pollReturnMs: 1000,
    retryMs: 100,
    pageBytesMax: 64 * KiB,
    bufferBytesMax: 1 * MiB,
    buffersBytesMax: 64 * MiB,
  },
  metrics: {
    partitionsMax: 512,
    loopSampleMs: 100,
  },
  logLevel: 'info',
};
