/** Sends requests to S3, with time limits that follow the speed of the link, and with retries beyond the SDK's own. */
import { setMaxListeners } from 'node:events';
import { performance } from 'node:perf_hooks';
import type * as Sdk from '@aws-sdk/client-s3';
import { clearTimeout, setTimeout, sleep } from '../../base/real-timers.ts';
import type { ArchiveError } from '../archive-error.ts';
import { isCausedBy, s3Failure } from './s3-errors.ts';
import { observeProgress, type S3Command } from './s3-progress.ts';
import { loadSdk, type LoadedSdk } from './s3-sdk.ts';

export interface SendOptions {
  /** Completes "Cannot …". */
  readonly action: string;
  /** The size of the body. */
  readonly bytes?: number;
  readonly onSent?: (bytes: number) => void;
  /** The time that the server may work on it, beyond the usual. */
  readonly extraMs?: number;
  /** The key that it may replace. */
  readonly replaces?: string;
  /** Its failure would waste a long transfer, so it is retried through a short outage. */
  readonly isPersistent?: boolean;
  /** Ends the request, in place of `close`. */
  readonly signal?: AbortSignal;
}

/** A request fails after this time without progress, plus the time that the uploads in flight may need. */
export const silenceMs = 30_000;
/** Sockets and proxies take up to this much of an upload at once, so that no progress shows while it is sent. */
const bufferedBytesMax = 8 * 1024 * 1024;
/** The uplink is assumed to be this many times slower than in the last upload, within the following range. */
const speedMargin = 4;
const bytesPerMsMin = 2;
const bytesPerMsMax = 100;
/** A smaller upload says little about the speed. */
const measuredBytesMin = 64 * 1024;
const retryDelaysMs = [1000, 2000, 4000, 8000];
const persistentTimeoutsMax = 3;
/** R2 and GCS respond with 429 to more than one write of a key per second. */
const replaceAfterMs = 1010;

export class S3Sender {
  readonly #closed = new AbortController();
  /** When each of the recently written keys may be replaced. */
  readonly #replaceableAtMs = new Map<string, number>();
  #loaded: Promise<LoadedSdk> | undefined;
  #bytesPerMs = bytesPerMsMax;
  #uploadingBytes = 0;
  #isRateLimited = false;

  constructor() {
    // Each request in flight listens to it.
    setMaxListeners(0, this.#closed.signal);
  }

  async send<Input extends Sdk.ServiceInputTypes, Output extends Sdk.ServiceOutputTypes>(
    create: (sdk: typeof Sdk) => S3Command<Input, Output>,
    options: SendOptions,
  ): Promise<Output> {
    const { action, replaces } = options;
    const { sdk, client } = await (this.#loaded ??= loadSdk());
    if (replaces !== undefined && this.#isRateLimited) {
      await this.#pause((this.#replaceableAtMs.get(replaces) ?? 0) - performance.now());
    }
    let timeouts = 0;
    for (let retries = 0; ; retries += 1) {
      try {
        const output = await this.#attempt(client, create(sdk), options);
        if (replaces !== undefined) this.#noteWritten(replaces);
        return output;
      } catch (cause) {
        const error = s3Failure(action, cause);
        const delayMs = retryDelaysMs[retries];
        if (isCausedBy(error, 'NoResponse')) timeouts += 1;
        if (delayMs === undefined || this.#closed.signal.aborted || !mayRetry(error, timeouts, options)) throw error;
        // The jitter separates two writers of one key.
        await this.#pause(delayMs * (1 + Math.random() / 4));
      }
    }
  }

  /** Ends the requests in flight, and fails later ones. */
  close(): void {
    this.#closed.abort();
    this.#loaded?.then(({ client }) => client.destroy()).catch(() => undefined);
  }

  async #attempt<Input extends Sdk.ServiceInputTypes, Output extends Sdk.ServiceOutputTypes>(
    client: Sdk.S3,
    command: S3Command<Input, Output>,
    { bytes = 0, extraMs = 0, onSent, signal = this.#closed.signal }: SendOptions,
  ): Promise<Output> {
    signal.throwIfAborted();
    const startedAtMs = performance.now();
    const stop = new AbortController();
    const abort = (): void => stop.abort();
    signal.addEventListener('abort', abort);
    this.#uploadingBytes += bytes;
    // A small request can be queued behind the other uploads.
    const queuedMs = Math.min(this.#uploadingBytes, bufferedBytesMax) / this.#bytesPerMs;
    let timer: NodeJS.Timeout | undefined = setTimeout(abort, silenceMs + queuedMs + extraMs);
    observeProgress(command, {
      onSent: (sentBytes) => {
        timer?.refresh();
        onSent?.(sentBytes);
      },
      onStatus: (status) => (this.#isRateLimited ||= status === 429),
      onReceived: () => timer?.refresh(),
    });
    try {
      const output = await client.send(command, { abortSignal: stop.signal });
      this.#measure(bytes, startedAtMs);
      return output;
    } catch (error) {
      if (!stop.signal.aborted) throw error;
      this.#measure(bytes, startedAtMs);
      throw noResponse();
    } finally {
      clearTimeout(timer);
      timer = undefined;
      signal.removeEventListener('abort', abort);
      this.#uploadingBytes -= bytes;
    }
  }

  #measure(bytes: number, startedAtMs: number): void {
    if (bytes < measuredBytesMin) return;
    const bytesPerMs = bytes / (performance.now() - startedAtMs) / speedMargin;
    this.#bytesPerMs = Math.min(bytesPerMsMax, Math.max(bytesPerMsMin, bytesPerMs));
  }

  #noteWritten(key: string): void {
    const nowMs = performance.now();
    for (const [other, atMs] of this.#replaceableAtMs) if (atMs < nowMs) this.#replaceableAtMs.delete(other);
    this.#replaceableAtMs.set(key, nowMs + replaceAfterMs);
  }

  /** `close` ends it early. */
  async #pause(delayMs: number): Promise<void> {
    if (delayMs > 0) await sleep(delayMs, undefined, { signal: this.#closed.signal }).catch(() => undefined);
  }
}

export function noResponse(): Error {
  return Object.assign(new Error('no response'), { name: 'NoResponse' });
}

function mayRetry(error: ArchiveError, timeouts: number, { bytes = 0, isPersistent = false }: SendOptions): boolean {
  const { name, $metadata } = error.cause as Partial<Sdk.S3ServiceException>;
  if (error.code === 'refused' || name === 'NoSuchUpload') return false;
  if (isPersistent) return timeouts < persistentTimeoutsMax;
  // An upload that timed out has lowered the assumed speed, so its next attempt gets more time.
  if (name === 'NoResponse') return timeouts === 1 && bytes >= measuredBytesMin;
  return name === 'SlowDown' || $metadata?.httpStatusCode === 429;
}
