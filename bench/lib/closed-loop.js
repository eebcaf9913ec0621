/** The closed-loop load generator: each caller starts its next call when its previous call ends. */
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'hdr-histogram-js';

/**
 * Repeats `call(caller)` in `callers` concurrent loops, for `warmUpSeconds + seconds` or until `isDone()`. A call
 * succeeds unless it resolves to false. If a call rejects, the other loops stop and this function rejects.
 * No call starts once `callsMax` have succeeded. With `pauseMsMax`, a random pause precedes each call, and is not timed.
 *
 * `histogram` holds the latencies in µs of the successful calls that ended after the warm-up. With `ignoreLateCalls`,
 * it omits those that ended after the time was up. `succeeded`, `seconds` and `cpuMicros` (of this process) cover the
 * whole run.
 */
export async function closedLoop({
  callers,
  call,
  seconds = Infinity,
  warmUpSeconds = 0,
  callsMax = Infinity,
  pauseMsMax = 0,
  ignoreLateCalls,
  isDone,
}) {
  const histogram = build();
  const cpuBefore = process.cpuUsage();
  const startedAt = performance.now();
  const measuredFrom = startedAt + warmUpSeconds * 1000;
  let endsAt = measuredFrom + seconds * 1000;
  const measuredUntil = ignoreLateCalls ? endsAt : Infinity;
  let succeeded = 0;
  const repeat = async (_, caller) => {
    for (let calledAt = performance.now(); calledAt < endsAt && succeeded < callsMax && !isDone?.();) {
      if (pauseMsMax > 0) {
        await sleep(Math.random() * pauseMsMax);
        calledAt = performance.now();
      }
      const result = await call(caller);
      const now = performance.now();
      if (result !== false) {
        succeeded += 1;
        if (now >= measuredFrom && now < measuredUntil) histogram.recordValue(Math.round((now - calledAt) * 1000));
      }
      calledAt = now;
    }
  };
  try {
    await Promise.all(Array.from({ length: callers }, repeat));
  } finally {
    endsAt = -Infinity;
  }
  const { user, system } = process.cpuUsage(cpuBefore);
  return { histogram, succeeded, seconds: (performance.now() - startedAt) / 1000, cpuMicros: user + system };
}
