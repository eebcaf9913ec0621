/**
 * Lets the `keepAlive` calls of one event loop turn share a request per leader. That request is a single attempt. A call
 * that it does not renew soon continues in a request of its own, where `Caller` handles every kind of failure.
 * Unlike writes, the calls never wait for a request in flight.
 *
 * Safety: a call never joins a request that has been sent, so the lease's new TTL starts after the call began.
 */
import { performance } from 'node:perf_hooks';
import { errorTable } from '../../api/errors.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import { onAbort } from '../abort.ts';
import type { Caller, CallLimits, CallPolicy } from '../calls/caller.ts';
import { parseJson } from '../http/response-parts.ts';
import type { LeaseTerm } from '../options/leases.ts';
import type { LeaseKeeper } from './keeper.ts';
import { leaseLimits } from './limits.ts';
import { homeOf } from './requests.ts';

interface Renewal {
  readonly id: string;
  readonly limits: CallLimits;
  /** When its timeout began. */
  startedAtMs: number;
  /** Ends the call's own request if its signal aborts, or the shared request succeeds after all. */
  alone?: AbortController;
  stopListening?: (() => void) | undefined;
  readonly resolve: (term: LeaseTerm) => void;
  readonly reject: (error: unknown) => void;
}

type RenewalResults = ResponseBody<'leaseRenewals'>['results'];

/**
 * A node responds only when every partition of a request has. So that an unavailable one costs no other its leases, the
 * calls are also sent alone after this time, or this fraction of their timeout. The first result counts.
 */
const sharedMsMax = 250;
const sharedTimeoutShare = 0.25;

const withoutEffect: ReadonlySet<string | undefined> = new Set(
  Object.entries(errorTable).flatMap(([code, { outcome }]) => (outcome === 'not_applied' ? code : [])),
);

export class SharedKeepAlives {
  readonly #caller: Caller;
  readonly #keeper: LeaseKeeper;
  readonly #queued: Renewal[] = [];

  constructor(caller: Caller, keeper: LeaseKeeper) {
    this.#caller = caller;
    this.#keeper = keeper;
  }

  renewOnce(id: string, limits: CallLimits): Promise<LeaseTerm> {
    if (this.#queued.length === 0) setImmediate(() => this.#flush());
    const startedAtMs = performance.now();
    let renewal: Renewal;
    const renewed = new Promise<LeaseTerm>((resolve, reject) => {
      this.#queued.push((renewal = { id, limits, startedAtMs, resolve, reject }));
    });
    // The call ends with the first of its two requests.
    return renewed.finally(() => renewal.stopListening?.());
  }

  #flush(): void {
    const nowMs = performance.now();
    const groups = new Map<string, Renewal[]>();
    for (const renewal of this.#queued.splice(0)) {
      const { timeoutMs, defaultTimeout, signal } = renewal.limits;
      if (defaultTimeout === true) renewal.startedAtMs = nowMs;
      const home = homeOf(renewal.id);
      const isLate = nowMs - renewal.startedAtMs > timeoutMs * sharedTimeoutShare;
      if (home === undefined || isLate || signal?.aborted === true) {
        this.#sendAlone(renewal, false);
        continue;
      }
      const name = `${timeoutMs} ${this.#caller.routing.leaders.leaderOf(home) ?? ''}`;
      groups.getOrInsert(name, []).push(renewal);
    }
    for (const group of groups.values()) {
      while (group.length > 1) void this.#share(group.splice(0, leaseLimits.keepAliveIdsMax));
      for (const renewal of group) this.#sendAlone(renewal, false);
    }
  }

  async #share(renewals: readonly Renewal[]): Promise<void> {
    const waiting = new Set(renewals);
    const detach = (renewal: Renewal, mayApply = true): void => {
      if (!waiting.delete(renewal)) return;
      renewal.alone ??= new AbortController();
      this.#sendAlone(renewal, mayApply);
    };
    const [{ limits }] = renewals as [Renewal];
    const sharedMs = Math.min(sharedMsMax, limits.timeoutMs * sharedTimeoutShare);
    // Responses that have arrived are read first: this process may be the one that was slow.
    const timer = setTimeout(
      () => setImmediate(() => waiting.forEach((renewal) => detach(renewal))),
      Math.max(1, sharedMs),
    );
    for (const renewal of renewals) {
      const { signal } = renewal.limits;
      const abort = (): void => {
        (renewal.alone ??= new AbortController()).abort(signal?.reason);
        detach(renewal);
      };
      renewal.stopListening = signal && onAbort(signal, abort);
    }
    const { results, mayApply } = await this.#request(renewals);
    clearTimeout(timer);
    for (const [position, renewal] of renewals.entries()) {
      const { id } = renewal;
      const result = results?.[position];
      if (result?.id !== id) detach(renewal, mayApply);
      else if (result.ttlMs === undefined) detach(renewal, !withoutEffect.has(result.code));
      else {
        renewal.resolve({ id, ttlMs: result.ttlMs });
        renewal.alone?.abort();
      }
    }
    waiting.clear();
  }

  /** Never rejects. */
  async #request(renewals: readonly Renewal[]): Promise<{ results: RenewalResults | undefined; mayApply: boolean }> {
    const [first] = renewals as [Renewal];
    const home = homeOf(first.id) as number;
    const { node } = this.#caller.routing.forPartition(home, new Set());
    for (const { limits } of renewals) limits.trace?.countAttempt(node);
    const { mayApply, status, body } = await this.#caller.attempt(node, {
      path: '/v1/leases/keepalive',
      headers: { 'Flotilla-Leader-Of': String(home), ...first.limits.trace?.headers },
      body: Buffer.from(JSON.stringify({ ids: renewals.map(({ id }) => id) })),
      timeoutMs: first.limits.timeoutMs,
      deadlineAtMs: Infinity,
    });
    const json = status === 200 && body !== undefined ? parseJson(body) : undefined;
    return { results: (json as { readonly results?: RenewalResults } | undefined)?.results, mayApply };
  }

  /** `mayApply`: a shared request may have renewed the lease, so an error must not be `not_applied`. */
  #sendAlone({ id, limits, startedAtMs, alone, resolve, reject }: Renewal, mayApply: boolean): void {
    const signal = alone?.signal ?? limits.signal;
    const policy: CallPolicy = { deadlineAtMs: startedAtMs + limits.timeoutMs, ...limits, signal };
    const sent: CallPolicy = mayApply ? { sentBefore: true, ...policy } : policy;
    this.#keeper.renewOnce(id, sent).then(resolve, reject);
  }
}
