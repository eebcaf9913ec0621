/**
 * Follows the leader of one election. It reads the copy that the store's idle locks share (`idle-locks.ts`) where it
 * can, and otherwise a mirror, which needs a connection of its own.
 *
 * Safety: the leaders must not go back in time when the source changes. A new mirror is current when it opens. The
 * shared copy may lag, so it takes over only when it shows the mirror's leader, and never supplies an earlier token. If
 * there is no leader to compare, the copy must be as recent as the start of the observation.
 */
import { performance } from 'node:perf_hooks';
import { closedRefusal } from '../calls/responses.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import type { LockHolder } from '../options/leases.ts';
import type { MirrorEntry } from '../options/watch.ts';
import type { Mirror } from '../watch/mirror.ts';
import type { LockFollower, SharedQueue } from './idle-locks.ts';
import { leaseLimits } from './limits.ts';
import { holderIn } from './queue-watch.ts';
import { pause } from './keyed-semaphore.ts';

export interface ObservationSource {
  readonly follower: LockFollower;
  /** The mirror closes when `signal` aborts. */
  readonly mirror: () => Promise<Mirror>;
  readonly signal: AbortSignal;
  readonly timeoutMs: number | undefined;
}

export class Observation {
  readonly #source: ObservationSource;
  readonly #startedAtMs = performance.now();
  #mirror: Mirror | undefined;
  /** The token that `next` last returned: 0 for no leader, and -1 before the first call. */
  #token = -1;
  #highestToken = 0;

  constructor(source: ObservationSource) {
    this.#source = source;
  }

  /** Returns the leader once it differs from the last one returned. Rejects when `signal` aborts. */
  async next(): Promise<LockHolder | undefined> {
    const { follower, signal } = this.#source;
    for (let sharedUntilMs = Infinity; ;) {
      signal.throwIfAborted();
      const queue = follower.queue();
      const seen = this.#mirror === undefined ? this.#readShared(queue) : this.#readMirror(this.#mirror, queue);
      if (typeof seen !== 'string' && (seen?.token ?? 0) !== this.#token) {
        this.#token = seen?.token ?? 0;
        this.#highestToken = Math.max(this.#highestToken, this.#token);
        return seen;
      }
      const nowMs = performance.now();
      const isServed = this.#mirror !== undefined || (typeof queue !== 'string' && queue.isConfirmed);
      sharedUntilMs = isServed ? Infinity : Math.min(sharedUntilMs, nowMs + this.#patienceMs());
      if (seen === 'ask' || nowMs >= sharedUntilMs) await this.#openMirror();
      else {
        // The shared copy also becomes recent enough to take over without a change.
        const mayShare = this.#mirror !== undefined && queue !== 'ask';
        const untilMs = mayShare ? nowMs + leaseLimits.lockWaitMs : sharedUntilMs;
        await pause(untilMs, signal, (wake) => (follower.onChange = wake));
      }
    }
  }

  /** How long to wait for the shared copy to be listed or confirmed. */
  #patienceMs(): number {
    const { lockWaitMs, observerStallMs } = leaseLimits;
    return this.#token === -1 ? Math.min(lockWaitMs, this.#source.timeoutMs ?? Infinity) : observerStallMs;
  }

  #readShared(queue: SharedQueue): LockHolder | undefined | 'ask' | 'unknown' {
    if (typeof queue === 'string') return queue;
    if (this.#token === -1 && queue.asOfMs < this.#startedAtMs) return 'ask';
    const leader = holderIn(queue);
    if (leader === undefined) return undefined;
    return leader.token === this.#token || leader.token > this.#highestToken ? { ...leader } : 'ask';
  }

  /** Closes the mirror if the shared copy can take over. */
  #readMirror(mirror: Mirror, queue: SharedQueue): LockHolder | undefined {
    if (mirror.closed) throw mirror.error ?? new FlotillaError(closedRefusal);
    const leader = leaderIn(mirror);
    if (typeof queue === 'string' || !queue.isConfirmed || holderIn(queue)?.token !== leader?.token) return leader;
    if (leader !== undefined || queue.asOfMs >= this.#startedAtMs) {
      this.#mirror = undefined;
      void mirror.close();
    }
    return leader;
  }

  /** Once it has begun, an observation outlasts an outage, as a mirror does. */
  async #openMirror(): Promise<void> {
    const { follower, signal } = this.#source;
    const wake = (): void => follower.onChange?.();
    try {
      this.#mirror = (await this.#source.mirror()).on('change', wake).on('error', wake);
      void this.#mirror.finished.then(wake);
    } catch (error) {
      if (this.#token === -1 || !(error instanceof FlotillaError && error.retryable)) throw error;
      if (hasCode(error.cause, 'wrong_cluster')) throw error.cause;
      await pause(performance.now() + leaseLimits.queueWatchRetryMs, signal, () => undefined);
    }
  }
}

/** The candidate whose key has the lowest revision leads. Its key ends with its lease. */
function leaderIn(candidates: Mirror): LockHolder | undefined {
  let first: MirrorEntry | undefined;
  for (const entry of candidates.values()) if (first === undefined || entry.revision < first.revision) first = entry;
  return first && { token: first.revision, value: first.text(), lease: first.keyText.replace(/^[^}]*\}\//, '') };
}
