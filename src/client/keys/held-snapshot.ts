/** The client's side of a snapshot: its id, the renewals that keep it, and its release. */
import { performance } from 'node:perf_hooks';
import { snapshotLimits } from '../../api/limits.ts';
import type { ResponseBody } from '../../api/schemas.ts';
import { clearInterval, setInterval } from '../../base/real-timers.ts';
import type { Caller, CallLimits } from '../calls/caller.ts';
import { bytesOf, jsonBytes } from '../calls/request-parts.ts';
import { jsonOf } from '../calls/responses.ts';
import { FlotillaError, hasCode } from '../flotilla-error.ts';
import { clientLimits } from '../limits.ts';
import type { Key } from '../options.ts';

/** An application may drop a snapshot or an iterator without ending it. Its renewals stop after this time without use. */
const unusedMsMax = 10 * 60_000;
/** A snapshot that is not released expires by itself, so a release is not worth a long wait. */
const releaseTimeoutMs = 1000;

export class HeldSnapshot {
  /** Responses replace it with equivalent ids, which outlast the loss of a node for longer. */
  id: string;
  /** Set it at every use. */
  isUsed = true;
  /** The timer must not keep a store that the application has dropped without closing it. */
  readonly #caller: WeakRef<Caller>;
  readonly #prefix: Uint8Array;
  readonly #timer: NodeJS.Timeout;
  #usedAtMs = performance.now();

  /** `prefix` is a stored key. It only chooses the node to ask. */
  constructor(caller: Caller, id: string, prefix: Uint8Array) {
    this.id = id;
    this.#caller = new WeakRef(caller);
    this.#prefix = prefix;
    this.#timer = setInterval(() => void this.#renew(), snapshotLimits.renewEveryMs).unref();
  }

  /** `prefix` is a stored key. */
  static async open(caller: Caller, prefix: Key, limits: CallLimits): Promise<HeldSnapshot> {
    const bytes = bytesOf(prefix, 'prefix');
    const path = `/v1/snapshots?${new URLSearchParams(jsonBytes('prefix', bytes)).toString()}`;
    const response = await caller.call({ method: 'POST', path, prefix: bytes, ...limits }).catch((cause: unknown) => {
      if (!hasCode(cause, 'route_not_found')) throw cause;
      const detail = 'Snapshots need all members to run 0.10 or later. Upgrade the nodes first.';
      throw new FlotillaError({ code: 'feature_not_enabled', detail, outcome: 'not_applied', retryable: false, cause });
    });
    return new HeldSnapshot(caller, (jsonOf(response, 'not_applied') as ResponseBody<'snapshot'>).snapshot, bytes);
  }

  /** The snapshot then lasts for a minute after its last use by anyone. */
  stopRenewing(): void {
    clearInterval(this.#timer);
  }

  /** Never rejects. */
  async release(): Promise<void> {
    this.stopRenewing();
    const path = `/v1/snapshots?snapshot=${encodeURIComponent(this.id)}`;
    await this.#caller
      .deref()
      ?.call({ method: 'DELETE', path, prefix: this.#prefix, timeoutMs: releaseTimeoutMs })
      .catch(() => undefined);
  }

  /** A failure is left to the next read, which may not need what is lost. */
  async #renew(): Promise<void> {
    if (this.isUsed) this.#usedAtMs = performance.now();
    this.isUsed = false;
    const caller = this.#caller.deref();
    if (caller === undefined || performance.now() - this.#usedAtMs > unusedMsMax) return this.stopRenewing();
    const path = `/v1/snapshots/renew?snapshot=${encodeURIComponent(this.id)}`;
    try {
      const call = { method: 'POST', path, prefix: this.#prefix, timeoutMs: clientLimits.timeoutMsDefault } as const;
      this.id = (jsonOf(await caller.call(call), 'not_applied') as ResponseBody<'snapshot'>).snapshot;
    } catch (error) {
      if (hasCode(error, 'closed')) this.stopRenewing();
    }
  }
}

const attemptsMax = 3;

/** For a read that takes its own snapshot and delivers nothing before its end, so that it can start again if that is lost. */
export async function withNewSnapshots<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await read();
    } catch (error) {
      if (attempt === attemptsMax || !hasCode(error, 'snapshot_expired')) throw error;
    }
  }
}
