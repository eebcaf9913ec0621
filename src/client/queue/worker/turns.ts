/**
 * Spreads the starts of handlers over turns of the event loop, for all workers of the process. Claims succeed in
 * batches. If handlers that compute all started in one turn, no lease could be renewed until the last had returned.
 */
import { performance } from 'node:perf_hooks';
import { setImmediate, sleep } from '../../../base/real-timers.ts';
import { workerLimits } from './limits.ts';

/** When the first handler of this turn started. */
let turnStartedAtMs: number | undefined;

/** Each caller continues in an immediate of its own, so its handler's first steps have run before the next caller's. */
export async function waitForTurn(): Promise<void> {
  for (;;) {
    await new Promise((resolve) => setImmediate(resolve));
    if (turnStartedAtMs === undefined) {
      turnStartedAtMs = performance.now();
      setImmediate(() => (turnStartedAtMs = undefined));
    }
    if (performance.now() - turnStartedAtMs < workerLimits.turnMsMax) return;
    await sleep(workerLimits.restMs);
  }
}
