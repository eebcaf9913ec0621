/** Request limits that are part of the API and cannot be configured. */

/** The most operations in a batch or in one branch of a transaction, and the most comparisons in a transaction. */
export const operationsMax = 1000;

/** The most marks in the `ranges` of a transaction. */
export const rangesMax = 100;

export const backupLimits = {
  /** The time for which one attempt at a cut may pause writes. The default grows with the nodes' distance. */
  pauseMsDefault: 200,
  pauseMsMin: 10,
  pauseMsMax: 2000,
  /** Backups that may read from one node at a time. Each reads from every node that leads a partition. */
  concurrentMax: 4,
  /**
   * A backup's reader may pause for this many times `limits.streamStallTimeoutMs`. Socket buffers drain in steps of
   * megabytes, so a slow destination looks stalled for minutes. Few backups run at once, so they hold little memory.
   */
  stallTimeoutFactor: 30,
  /** How long a backup may ask the nodes to keep their logs for the next increment. */
  holdMsMax: 2 * 3_600_000,
  /** The memory for the keys of one increment, on each node. */
  changedKeyBytesMax: 64 * 1024 * 1024,
} as const;

export const snapshotLimits = {
  /** A node closes the views of a snapshot that has been neither read nor renewed for this long. */
  idleMsMax: 60_000,
  renewEveryMs: 15_000,
  ageMsMax: 6 * 3_600_000,
  /** On each node. A snapshot has one view for each partition of its range. */
  viewsMax: 16_384,
  /** On each node, for the views whose keys have changed. */
  memoryBytesMax: 64 * 1024 * 1024,
  /** How long such a view may retain overwritten data when the disk is short of space. */
  lowDiskMsMax: 10_000,
} as const;

export const authLimits = {
  tokensMax: 2000,
  rolesMax: 500,
  rolesPerTokenMax: 32,
  /** Read and write prefixes together. */
  prefixesPerRoleMax: 256,
  tokenNameCharactersMax: 128,
  /** The secrets of one token that rotations have replaced and that still work. */
  previousSecretsMax: 8,
  overlapMsDefault: 3_600_000,
  /** All roles and tokens as stored. They form one record, which every node holds in memory. */
  policyBytesMax: 1024 * 1024,
} as const;

/** A node keeps this many cluster events, and a response holds at most as many. */
export const eventsMax = 1000;
export const eventsDefault = 100;

export const historyLimits = {
  /** The length of one sample. */
  intervalMs: 5000,
  /** How long a node keeps its samples. */
  spanMs: 30 * 60_000,
  /** The load of a partition is an average over this time. */
  loadSpanMs: 15_000,
} as const;

export const topLimits = { lastMsDefault: 10_000, lastMsMax: 60_000, rowsDefault: 10, rowsMax: 100 } as const;
export const topSorts = ['cost', 'calls', 'read', 'written', 'refusals'] as const;
/** The entries of a report of sizes or changes. */
export const reportRows = { default: 20, max: 1000 } as const;

/** The range of a lease's TTL. */
export const leaseTtlMsMin = 1000;
export const leaseTtlMsMax = 24 * 3_600_000;

export const lockLimits = {
  waitMsDefault: 30_000,
  waitMsMax: 3_600_000,
  valueBytesMax: 4096,
  /** The requests in flight that try or wait for a lock, on one node. */
  waitersMax: 2048,
} as const;
/** The last generation of a partition. Each has 2^44 revisions, and a revision must be below 2^53. */
export const generationMax = 512;

/** Whether a header can carry the text, as it must for a content type. */
export function isHeaderText(text: string): boolean {
  return /^[\t\x20-\x7e\x80-\xff]*$/.test(text);
}

/** The time in which a node must stop after it was allowed to. No other node is allowed to meanwhile. */
export const stopReservationMs = 120_000;
