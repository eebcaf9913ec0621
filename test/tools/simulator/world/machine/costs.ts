/** What work costs a simulated node, in ms. The figures are those of real nodes, and not the scheduler's estimates. */
export const costs = {
  /** Reading a client's request, whether or not it starts. */
  receive: 0.02,
  start: 0.015,
  respond: 0.01,
  raftMessage: 0.01,
  /** At each end. */
  peerCall: 0.02,
  /** Each time that a byte is sent, received or written. A node spends about 10 ms on a value of 1 MB. */
  byte: 3e-6,
  appliedWrite: 0.025,
  get: 0.01,
  iterator: 1,
  /** A key of a listing costs both, unless it comes from a cache. */
  storedRecord: 0.015,
  listedKey: 0.01,
  /** These take a pool thread, and not the event loop. The disk adds the time of the fsync. */
  thread: { flushedByte: 3e-6, iteratorStep: 0.3 },
} as const;
