/**
 * Keeps the result of a read current. A watch event only marks the result as outdated, and the read is repeated after
 * every reconnect, so no cursor is needed and no change is missed.
 *
 * A browser opens at most six connections per host, for all its tabs together, and a watch occupies one. So only one
 * tab streams: the one that last had the focus. Other visible tabs poll, and hidden ones do nothing.
 */
import type { WatchLine } from '../../api/schemas.ts';
import { asError } from '../../base/errors.ts';
import { keyFromJson, type Key } from '../keys/key.ts';
import { ApiError, request } from './http.ts';

export type LiveMode = 'connecting' | 'live' | 'polling' | 'reconnecting' | 'paused';

export interface LiveState<T> {
  readonly data?: T;
  readonly error?: Error | undefined;
  readonly mode: LiveMode;
  /** Why the stream is not open. */
  readonly reason?: string | undefined;
}

export interface Change {
  readonly type: 'put' | 'delete' | 'expire';
  readonly key: Key;
}

export interface LiveSource<T> {
  /** The query of `GET /v1/watch`. */
  readonly watch: string;
  readonly read: (signal: AbortSignal) => Promise<T>;
  /** Whether the change can affect `data`. By default every change does. */
  readonly affects?: (change: Change, data: T) => boolean;
}

const readIntervalMsMin = 500;
const pollMs = 2000;
/** A node sends a bookmark at least every five seconds. */
const silenceMsMax = 15_000;
const reconnectMsMin = 500;
const reconnectMsMax = 5000;
/** Events carry values. Above this rate, polling costs the node and the browser less than the stream. */
const streamCharactersPerSecondMax = 256 * 1024;
const busyPollingMs = 30_000;

export class LiveQuery<T> {
  readonly #source: LiveSource<T>;
  readonly #publish: (state: LiveState<T>) => void;
  readonly #lifetime = new AbortController();
  readonly #tabs = new BroadcastChannel('flotilla.watch');
  #state: LiveState<T> = { mode: 'connecting' };
  /** Ends the current mode, with its stream and its timers. */
  #phase = new AbortController();
  #reconnectMs = reconnectMsMin;
  #readsStarted = 0;
  #readShown = 0;
  #isOutdated = false;
  #isReading = false;

  constructor(source: LiveSource<T>, publish: (state: LiveState<T>) => void) {
    this.#source = source;
    this.#publish = publish;
    const { signal } = this.#lifetime;
    document.addEventListener('visibilitychange', () => this.#connect(), { signal });
    window.addEventListener('focus', () => this.#state.mode === 'polling' && this.#connect(), { signal });
    this.#tabs.onmessage = () => document.hidden || this.#poll('Another tab is streaming changes.');
    this.#invalidate();
    this.#connect();
  }

  stop(): void {
    this.#lifetime.abort();
    this.#phase.abort();
    this.#tabs.close();
  }

  /** Reads at once, and resolves when the state reflects a read that started after this call. */
  async refresh(): Promise<void> {
    const number = (this.#readsStarted += 1);
    const result = await this.#source.read(this.#lifetime.signal).then(
      (data) => ({ data, error: undefined }),
      (error: unknown) => ({ error: asError(error) }),
    );
    if (number < this.#readShown) return;
    this.#readShown = number;
    this.#update(result);
  }

  #update(change: Partial<LiveState<T>>): void {
    this.#state = { ...this.#state, ...change };
    if (!this.#lifetime.signal.aborted) this.#publish(this.#state);
  }

  #invalidate(): void {
    this.#isOutdated = true;
    if (!this.#isReading) void this.#readWhileOutdated();
  }

  async #readWhileOutdated(): Promise<void> {
    this.#isReading = true;
    while (this.#isOutdated && !this.#lifetime.signal.aborted) {
      this.#isOutdated = false;
      const startedAt = performance.now();
      await this.refresh();
      const { error, mode } = this.#state;
      if (error !== undefined && isRetryable(error) && mode !== 'paused') this.#isOutdated = true;
      // A slow read is repeated less often.
      const pauseMs = Math.max(error === undefined ? readIntervalMsMin : pollMs, performance.now() - startedAt);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    this.#isReading = false;
  }

  #enter(mode: LiveMode, reason?: string): AbortSignal {
    this.#phase.abort();
    this.#phase = new AbortController();
    this.#update({ mode, reason });
    return this.#phase.signal;
  }

  /** Runs `action` after the delay, unless the mode has changed by then. */
  #after(delayMs: number, action: () => void): number {
    const { signal } = this.#phase;
    return setTimeout(() => signal.aborted || action(), delayMs);
  }

  #poll(reason: string): void {
    this.#enter('polling', reason);
    const tick = (): void => {
      this.#invalidate();
      this.#after(pollMs, tick);
    };
    tick();
  }

  #connect(): void {
    if (document.hidden) return void this.#enter('paused');
    const isRetry = this.#state.mode === 'reconnecting';
    const signal = isRetry ? this.#enter('reconnecting', this.#state.reason) : this.#enter('connecting');
    this.#tabs.postMessage('streaming');
    this.#stream(signal).catch((error: unknown) => signal.aborted || this.#reconnect(asError(error)));
  }

  #reconnect(error: Error): void {
    if (!isRetryable(error)) return this.#poll(error.message);
    this.#enter('reconnecting', error instanceof ApiError ? error.message : 'The connection was lost.');
    this.#invalidate();
    this.#after(this.#reconnectMs, () => this.#connect());
    this.#reconnectMs = Math.min(2 * this.#reconnectMs, reconnectMsMax);
  }

  /** Uses fetch, because an EventSource cannot send the Authorization header. */
  async #stream(signal: AbortSignal): Promise<void> {
    const onSilence = (): void => this.#reconnect(new ApiError(`No data received for ${silenceMsMax / 1000} s.`));
    let silence = this.#after(silenceMsMax, onSilence);
    const headers = { Accept: 'application/x-ndjson' };
    const response = await request(`/v1/watch?${this.#source.watch}`, { headers, signal, timeoutMs: null });
    this.#update({ mode: 'live', reason: undefined });
    this.#invalidate();
    let rate = { since: performance.now(), characters: 0 };
    for await (const text of linesOf(response)) {
      if (signal.aborted) return;
      clearTimeout(silence);
      silence = this.#after(silenceMsMax, onSilence);
      this.#onLine(JSON.parse(text) as WatchLine);
      if (performance.now() - rate.since > 1000) rate = { since: performance.now(), characters: 0 };
      // Checked before this line is added, so that one large value does not end the stream.
      if (rate.characters > streamCharactersPerSecondMax) {
        this.#poll('These keys change too often to stream.');
        return void this.#after(busyPollingMs, () => this.#connect());
      }
      rate.characters += text.length;
    }
    throw new ApiError('The node closed the stream.');
  }

  #onLine(line: WatchLine): void {
    if (line.event === 'end') throw new ApiError(line.data);
    this.#reconnectMs = reconnectMsMin;
    if (!('data' in line)) return;
    const { data } = this.#state;
    const change = { type: line.event, key: keyFromJson(line.data) };
    // A read in flight may return other rows than `data` has, so `data` cannot rule the change out.
    const isCurrent = data !== undefined && this.#readShown === this.#readsStarted;
    if (!isCurrent || (this.#source.affects?.(change, data) ?? true)) this.#invalidate();
  }
}

function isRetryable(error: Error): boolean {
  const problem = error instanceof ApiError ? error.problem : undefined;
  // A new watch needs no old history.
  return problem === undefined || problem.retryable || problem.code === 'cursor_expired';
}

async function* linesOf(response: Response): AsyncGenerator<string> {
  if (response.body === null) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (partial + chunk.value).split('\n');
    partial = lines.pop() ?? '';
    yield* lines;
  }
}
