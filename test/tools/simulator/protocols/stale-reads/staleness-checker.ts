/**
 * Checks the guarantees of stale reads:
 * - A result includes every write that was acknowledged before its reported staleness. That may be too low by the delay
 *   of the heartbeats from which the replica has the time, and by the drift of the clocks.
 * - The reported staleness is within the requested bound.
 * - A replica that has not caught up with a leader since it started estimates its staleness from the wall clock. An estimate
 *   satisfies no bound, and is as true as the wall clocks are.
 * - The value was written, with the revision that is reported.
 * - A read with `fallback` is linearizable unless it says that it is stale.
 */
import type { StaleValue } from '../../../../../src/cluster/routing/requests.ts';
import type { KeyOutcome } from '../../../../../src/server/service/kv-service.ts';
import type { Consistency } from '../../../../../src/server/service/stale-reads.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import { HeartbeatDelays } from './heartbeat-delays.ts';
import type { WrittenKey } from './written-key.ts';

export interface BegunRead {
  readonly key: WrittenKey;
  readonly consistency: Consistency;
  /** When the node began the read, in true time. */
  readonly sinceMs: number;
}

/** Log times and the staleness are rounded down to whole milliseconds, and a heartbeat is sent a turn after its stamp. */
const roundingMs = 5;
/** The share of the time that a follower's log clock skips. */
const followerSkipShare = 0.0005;

export class StalenessChecker {
  readonly #simulation: Simulation;
  readonly #delays: HeartbeatDelays;
  readonly #driftShare: number;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.#delays = new HeartbeatDelays(simulation.world.scheduler, simulation.nodes);
    this.#driftShare = 2 * simulation.swarm.clockDrift + followerSkipShare;
  }

  /** Call it as the node responds. */
  responded(read: BegunRead, outcome: KeyOutcome): void {
    if (outcome.type !== 'value' && outcome.type !== 'stale_value') return;
    const { key, sinceMs } = read;
    const ageMs = sinceMs - key.outdatedAt(outcome.record);
    const missed = `misses a write that was acknowledged ${Math.round(ageMs)} ms before it`;
    const wrong =
      key.read(outcome.record) ??
      (outcome.type === 'stale_value' ? this.#checkBound(read, outcome) : undefined) ??
      (ageMs > (outcome.type === 'value' ? 0 : this.#allowedAgeMs(read, outcome, ageMs)) ? missed : undefined);
    if (wrong === undefined) return;
    const { nodeId, partition } = outcome.origin;
    const claim = outcome.type === 'value' ? 'linearizable' : `${outcome.stalenessMs} ms stale`;
    throw new Violation(
      'stale reads',
      `a read of ${key.name} from ${nodeId}, said to be ${claim}: ${wrong}`,
      partition,
    );
  }

  #checkBound({ consistency: { stalenessMsMax } }: BegunRead, found: StaleValue): string | undefined {
    if (stalenessMsMax === Infinity) return undefined;
    if (found.estimated) return `that is an estimate, but the bound is ${stalenessMsMax} ms`;
    return found.stalenessMs > stalenessMsMax ? `the bound is ${stalenessMsMax} ms` : undefined;
  }

  /** The highest true age that the reported staleness allows. */
  #allowedAgeMs({ sinceMs }: BegunRead, { origin, stalenessMs, estimated }: StaleValue, ageMs: number): number {
    if (ageMs <= stalenessMs) return stalenessMs;
    const { world, injector } = this.#simulation;
    const driftShare = this.#driftShare;
    if (!estimated) {
      const lagMs = this.#delays.lagMs(origin.nodeId, origin.partition, { sinceMs, driftShare });
      return stalenessMs + lagMs + driftShare * ageMs + roundingMs;
    }
    // Wall clocks, and the log time that began as one of them, have drifted apart since the run began.
    return injector.counts.has('clock jump') ? Infinity : stalenessMs + driftShare * world.scheduler.now() + roundingMs;
  }
}
