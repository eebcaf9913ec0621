/**
 * Read, modify, write: the write is conditional on the version that was read, and a conflict starts over.
 *
 * Safety: the function runs again only after `precondition_failed`. The log decides that result for every attempt of the
 * write (`outcome.ts`), so the write was not applied and never will be. Any other error ends the update.
 */
import { performance } from 'node:perf_hooks';
import { onAbort } from './abort.ts';
import { isBytes } from './arguments.ts';
import type { CallLimits } from './caller.ts';
import { FlotillaError, invalidArgument } from './flotilla-error.ts';
import { clientLimits } from './limits.ts';
import { leaseIdOf } from './key-operation.ts';
import type { Operations } from './operations.ts';
import type { Entry, Key, UpdateOptions, Updater, Value } from './options.ts';
import { bytesOf } from './request-parts.ts';
import { contentOf } from './values.ts';

const backOffMsMax = 1000;

export class Update {
  readonly #operations: Operations;
  readonly #key: Key;
  readonly #options: UpdateOptions;
  readonly #limits: CallLimits;
  /** A conflict means that another writer succeeded, so by default conflicts are retried for longer than a request. */
  readonly #totalMs: number;
  readonly #deadlineAtMs: number;

  constructor(operations: Operations, key: Key, options: UpdateOptions, limits: CallLimits) {
    this.#operations = operations;
    this.#key = key;
    this.#options = options;
    this.#limits = limits;
    this.#totalMs = options.timeoutMs ?? clientLimits.timeoutMsMax;
    this.#deadlineAtMs = performance.now() + this.#totalMs;
  }

  async run(updater: Updater): Promise<Entry | undefined> {
    if (typeof updater !== 'function')
      throw invalidArgument('update takes a function, as in update(key, (entry) => value).');
    for (let conflicts = 0; ; conflicts += 1) {
      const startMs = performance.now();
      const entry = await this.#operations.get(this.#key, {}, this.#requestLimits(conflicts));
      const value = await updater(entry);
      if (value === undefined) return entry;
      if (value !== null && !isBytes(value)) {
        throw invalidArgument(
          'The function must return a string, a Uint8Array, null to delete, or undefined to do nothing.',
        );
      }
      try {
        const limits = this.#requestLimits(conflicts);
        return await (value === null ? this.#delete(entry, limits) : this.#put(entry, value, limits));
      } catch (error) {
        if (!(error instanceof FlotillaError)) throw error;
        if (error.outcome === 'unknown') throw undecided(error);
        if (error.code !== 'precondition_failed') throw error;
      }
      // Full jitter, in units of an attempt's duration: that is how long two writers must stay apart.
      const nowMs = performance.now();
      const waitMs = Math.random() * Math.min(backOffMsMax, (nowMs - startMs) * 2 ** (conflicts + 1));
      await pause(Math.min(waitMs, this.#deadlineAtMs - nowMs), this.#limits.signal);
    }
  }

  async #delete(entry: Entry | undefined, limits: CallLimits): Promise<undefined> {
    if (entry !== undefined)
      await this.#operations.write({ op: 'delete', key: this.#key, ifMatch: entry.etag }, limits);
    return undefined;
  }

  async #put(entry: Entry | undefined, value: Value, limits: CallLimits): Promise<Entry> {
    const { ttl, keepTtl = ttl === undefined, contentType = entry?.contentType ?? defaultType } = this.#options;
    const bytes = bytesOf(value, 'value');
    const condition = entry === undefined ? { ifNoneMatch: '*' } : { ifMatch: entry.etag };
    const lease = leaseIdOf(this.#options.lease);
    const put = { op: 'put', key: this.#key, value: bytes, contentType, lease, ...condition } as const;
    // Also for an entry without a TTL: a touch since the read may have set one, without changing the ETag.
    const keeps = keepTtl && entry !== undefined;
    const written = this.#operations.write(keeps ? { ...put, keepTtl } : { ...put, ttl }, limits);
    const { revision, etag, expiresAt } = await written.catch((error: unknown) => {
      if (!keeps || !lacksKeepTtl(error)) throw error;
      // Such a cluster has no touch either, so the entry shows whether there is a TTL to keep.
      if (entry.expiresAt === undefined) return this.#operations.write(put, limits);
      const detail = 'Keeping the TTL needs feature level 2. Pass ttl, or upgrade every node and finalize the upgrade.';
      const code = 'feature_not_enabled';
      throw new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false, cause: error });
    });
    return { ...contentOf(bytes), revision, etag, contentType, expiresAt, stalenessMs: undefined };
  }

  /** Throws once the deadline has passed. */
  #requestLimits(conflicts: number): CallLimits {
    const leftMs = Math.round(this.#deadlineAtMs - performance.now());
    if (leftMs >= 1) return { ...this.#limits, timeoutMs: Math.min(leftMs, this.#limits.timeoutMs) };
    const detail = `The update did not finish within ${this.#totalMs} ms. Conflicts with other writers: ${conflicts}.`;
    throw new FlotillaError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true });
  }
}

const defaultType = 'application/octet-stream';

/** The cluster has not finalized its upgrade, or the node is too old to know the option. */
function lacksKeepTtl(error: unknown): boolean {
  if (!(error instanceof FlotillaError) || error.outcome !== 'not_applied') return false;
  return error.code === 'feature_not_enabled' || (error.code === 'invalid_request' && /keep_?ttl/i.test(error.detail));
}

/** The write's own advice, to repeat it with its idempotency key, does not apply to an update. */
function undecided(cause: FlotillaError): FlotillaError {
  const { code, status, requestId } = cause;
  const detail = `The update failed (${code}), but its write may have been applied, or may still be. It was not rerun.`;
  return new FlotillaError({ code, status, requestId, detail, outcome: 'unknown', retryable: false, cause });
}

/** Ends early on an abort, which the next request then reports. */
function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      clearTimeout(timer);
      stopListening?.();
      resolve();
    };
    const timer = setTimeout(wake, Math.max(0, ms));
    const stopListening = signal && onAbort(signal, wake);
  });
}
