/** The constants of a worker. */
export const workerLimits = {
  /** The wait before a failed request is repeated doubles from the minimum to the maximum. */
  retryMsMin: 50,
  retryMsMax: 1000,
  /** A working watch yields a bookmark at least every 5 s. Without one, the worker scans every `pollMs`. */
  watchSilenceMs: 6000,
  pollMs: 1000,
  /** A request that takes longer gives up its slot, so that an unavailable partition cannot occupy them all. */
  stallMs: 1000,
  /** The timer for a due job fires at least this often, because the wall clock may have been set meanwhile. */
  dueTimerMsMax: 10_000,
  /** The workers of one store that may be starting at once, and how long one of them can hold up the next. */
  startsMax: 16,
  startMsMax: 10_000,
  /** If a read of the whole queue takes longer, each shard reads its own keys. */
  surveyMsMax: 5000,
  /** How long the handler of a cancelled job keeps its slot if it has no timeout. */
  cancelledMsMax: 60_000,
  /** The handlers that run on after a timeout or cancellation, beyond which each of them occupies a slot. */
  abandonedMax: 100,
};
