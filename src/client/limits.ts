/** The numbers of the client, each with its unit and reason. What users set themselves is in `options.ts`. */
export const clientLimits = {
  /** Of a call when nothing else is said: what a node gives a request. */
  timeoutMsDefault: 5000,
  /** Nodes take no longer deadline. */
  timeoutMsMax: 60_000,
  /** A node on a live network answers the knock at once; one that is off the network never does. */
  connectTimeoutMs: 1000,
  /** A call waits this long for the first lookup of a name before it prefers a node whose address is known. */
  nameWaitMs: 100,
  /** One node may use up this part of a call's time before another is asked: a frozen one answers nothing. */
  attemptShare: 0.4,
  /** A write is not sent with less than this part of its timeout left: it would end `unknown`. */
  attemptShareMin: 0.05,
  /** The node gives up a little before we do, so that its reason still reaches us. */
  answerReturnShare: 0.95,
  /** The wait before another attempt doubles from the first to the second, and half of it is chance. */
  backOffMsMin: 20,
  backOffMsMax: 500,
  /** Answers that point on to the next node, in a row; in an election two nodes may point at each other. */
  redirectsMax: 4,
  /** A node that failed is not asked for so long unless no other is left; doubled at each failure in a row. */
  coolDownMsMin: 500,
  coolDownMsMax: 15_000,
  /** Open to one node at a time; further calls wait their turn. */
  connectionsPerNodeDefault: 64,
  /** The part of them that one kind of call may use for partitions without a known leader. */
  leaderlessConnectionShare: 0.25,
  /** The window of one kind of call to one node. */
  flowBytesMin: 256 * 1024,
  flowBytesMax: 4 * 1024 * 1024,
  flowIdleMs: 1000,
  /** A pooled connection that is silent for this long makes the idle ones suspect. They are closed. */
  suspectSilenceMs: 500,
  /** It counts as dead after its share of the timeout, but not before this. */
  pooledSilenceMsMin: 1000,
  /** A request that has only one attempt does not use a connection that has been idle for longer. */
  trustedIdleMs: 1000,
  /** A larger batch to an only node gets one attempt, with all its time. */
  shortBatchBytesMax: 4096,
  /** Calls that wait for a stalled transaction poll at this interval in all, and at least at the second for each key. */
  stallPollMs: 50,
  stallPollMsMax: 1000,
  /** The map is asked for at most so often, however many answers do not agree with it. */
  mapIntervalMs: 1000,
  mapTimeoutMs: 2000,
  probeTimeoutMs: 2000,
  /** A short-lived program, such as a command, never pays for the requests that sessions and batching need. */
  operationsBeforeSession: 16,
  sessionTimeoutMs: 2000,
  /** When to ask for a session id again: after a failure that may pass, and after a refusal. */
  sessionRetryMs: 1000,
  sessionUnsupportedMs: 30_000,
  /** Requests in flight while the store waits for its session id and the partition map. */
  startingRequestsMax: 32,
  /** A store's queued calls wait while this many reads, or writes, are in flight. Each partition gets an equal share. */
  callsInFlight: 3072,
  /** A lane starts with this many calls in flight, and grows while its batches take less than this part of a timeout. */
  laneWindowMin: 32,
  quickBatchShare: 0.1,
  /** In a lane's window, a call counts once for every so many bytes that it sends or is expected to read. */
  laneCallBytes: 2048,
  /** Requests in flight for one partition's reads or writes, so that a stalled partition takes few connections. */
  laneRequestsMax: 4,
  /** A transaction may wait for another partition or for a lock, and a few that do must not hold up their lane. */
  transactionLaneRequestsMax: 32,
  /** Calls to a node are collected while it has this many requests in flight that are younger than `recentRequestMs`. */
  recentRequestsMax: 1,
  recentRequestMs: 20,
  /** The size of a shared request. Escaping can multiply the bytes by six; a node accepts 8 MiB by default. */
  sharedCallsMax: 1000,
  sharedBytesMax: 512 * 1024,
  /** Larger values are sent and fetched in requests of their own. */
  sharedValueBytesMax: 32 * 1024,
  /** Items of one page of a scan. Keys are small, values may be a mebibyte each. */
  pageSizeDefault: 100,
  keysPageSizeDefault: 1000,
  pageSizeMax: 10_000,
  /** A node that is watched says something every 5 s: after three times that it, or the way to it, is taken for dead. */
  watchSilenceMs: 15_000,
  /** Longer than a node waits for a peer, or for its own pacing after the largest value. */
  backupSilenceMs: 120_000,
  /** Between attempts to go on watching. Thousands may watch a cluster that is down, and none of them has a deadline. */
  watchBackOffMsMax: 5000,
  /** A value of 64 MiB, the largest that a cluster can be set to take, with each of its bytes escaped (`\u0000`); the rest is little. */
  watchLineBytesMax: 400 * 1024 * 1024,
  /** Of an answer that refuses a watch. */
  problemBytesMax: 64 * 1024,
} as const;
