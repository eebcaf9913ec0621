/**
 * Keeps the events that watchers have not read within `watch.bufferBytesMax` each and `watch.buffersBytesMax` together.
 *
 * An event that does not fit is not queued. Its watcher waits for space and then reads it from the log again. Waiting
 * watchers are served in order of arrival. If readers that have stopped hold the memory that another watcher needs,
 * they are disconnected, and can resume from their cursors.
 */
import type { WatchConfig } from '../../../config/config.ts';
import type { Change } from '../../../core/kv/changes.ts';
import type { Clock } from '../../../base/clock.ts';
import { bytesToEncode } from '../memory-budget.ts';
import type { Watcher } from './watcher.ts';

type WatchBufferLimits = Pick<WatchConfig, 'bufferBytesMax' | 'buffersBytesMax'>;

/** A watcher that may have queued events, and how long its reader has taken nothing. */
interface BufferHolder {
  sentBytes: number;
  progressAt: number;
  /** Checks without progress. Input and output run between two of them, so a blocked event loop counts once. */
  idleChecks: number;
}

interface BufferWaiter {
  readonly promise: Promise<void>;
  readonly wake: () => void;
}

/** A watcher may always queue this much, so small events flow whatever others hold. */
const freeBytesPerWatcher = 4096;
/** An estimate of an event's field names and cursor. */
const eventOverheadBytes = 256;
/** While watchers wait for space, the buffers are measured this often. */
const checkMs = 10;
/** Under pressure, a reader that has taken nothing for this long and for this many checks is disconnected. */
const stalledMs = 500;
const stalledChecks = 3;
/** Space that a woken watcher has not used by then is offered to others. */
const reservationMs = 1000;

export function bytesOfChange(change: Change): number {
  return eventOverheadBytes + change.key.length + (change.type === 'put' ? change.value.length : 0);
}

/** Many watchers get the same change, so a large value is measured once. */
const renderedValueBytes = new WeakMap<Change, number>();

/** The size of a change in a watcher's buffer, where it is JSON. A small value counts as it is. */
function bytesOfEvent(change: Change): number {
  if (change.type !== 'put' || change.value.length < freeBytesPerWatcher) return bytesOfChange(change);
  const bytes = renderedValueBytes.get(change) ?? bytesToEncode(change.value) - change.value.length;
  renderedValueBytes.set(change, bytes);
  return eventOverheadBytes + change.key.length + bytes;
}

export class WatchBuffers {
  readonly #clock: Clock;
  readonly #limits: WatchBufferLimits;
  /** Includes watchers that have ended, until their connections have flushed or closed. */
  readonly #holders = new Map<Watcher, BufferHolder>();
  /** The size of the event that a watcher was last refused. */
  readonly #wanted = new WeakMap<Watcher, number>();
  readonly #waiters = new Map<Watcher, BufferWaiter>();
  readonly #reservations = new Map<Watcher, { readonly bytes: number; readonly untilMs: number }>();
  /** As last measured, with the reservations. */
  #usedBytes = 0;
  /** An estimate of what was admitted since. */
  #addedBytes = 0;
  /** A watcher with an empty buffer is waiting, so new events must not overtake it. */
  #isContended = false;
  #isChecking = false;

  constructor(clock: Clock, limits: WatchBufferLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /** The memory held by unread events now. A value that several connections share counts once. */
  measure(): number {
    const shared = new Set<Uint8Array>();
    let bytes = 0;
    for (const watcher of this.#holders.keys()) {
      let own = watcher.sink.queuedBytes();
      if (own === 0) this.#holders.delete(watcher);
      for (const body of watcher.sink.connection?.sharedBodies() ?? []) {
        own -= body.length;
        shared.add(body);
      }
      bytes += Math.max(0, own);
    }
    for (const body of shared) bytes += body.length;
    return bytes;
  }

  /** Returns whether the change may be queued for the watcher now, and if so counts it. */
  maybeAdmit(watcher: Watcher, change: Change): boolean {
    return this.#maybeAdmitBytes(watcher, bytesOfEvent(change));
  }

  /** Like `maybeAdmit`, for changes that form one event. */
  maybeAdmitAll(watcher: Watcher, changes: readonly Change[]): boolean {
    const bytes = changes.reduce((sum, change) => sum + bytesOfEvent(change), 0);
    return this.#maybeAdmitBytes(watcher, bytes);
  }

  #maybeAdmitBytes(watcher: Watcher, bytes: number): boolean {
    const queued = watcher.sink.queuedBytes();
    const fits =
      queued <= this.#limits.bufferBytesMax &&
      (queued + bytes <= freeBytesPerWatcher || this.#reservations.delete(watcher) || this.#hasSpace());
    if (!fits) {
      this.#wanted.set(watcher, bytes);
      return false;
    }
    this.#addedBytes += bytes;
    if (queued === 0 || !this.#holders.has(watcher)) {
      this.#holders.set(watcher, { sentBytes: -1, progressAt: 0, idleChecks: 0 });
    }
    return true;
  }

  /** Resolves when the event that the watcher was refused is likely to fit, or when the watcher has ended. */
  async waitForSpace(watcher: Watcher): Promise<void> {
    await watcher.sink.drained();
    if (watcher.ended) return;
    const waiter = this.#waiters.get(watcher);
    if (waiter !== undefined) return waiter.promise;
    if (!this.#wanted.has(watcher)) return;
    if (watcher.sink.queuedBytes() === 0 && this.#hasSpace()) return void this.#wanted.delete(watcher);
    let wake = (): void => undefined;
    const promise = new Promise<void>((resolve) => (wake = resolve));
    this.#waiters.set(watcher, { promise, wake });
    this.#scheduleCheck();
    return promise;
  }

  remove(watcher: Watcher): void {
    this.#reservations.delete(watcher);
    this.#waiters.get(watcher)?.wake();
    this.#waiters.delete(watcher);
    if (watcher.sink.queuedBytes() === 0) this.#holders.delete(watcher);
  }

  /** Measuring visits every holder, so it is repeated only after a sixteenth of the budget was admitted. */
  #hasSpace(): boolean {
    const { buffersBytesMax } = this.#limits;
    if (this.#addedBytes > buffersBytesMax / 16) this.#recount();
    return !this.#isContended && this.#usedBytes + this.#addedBytes < buffersBytesMax;
  }

  #recount(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#addedBytes = 0;
    this.#usedBytes = this.measure();
    for (const [watcher, { bytes, untilMs }] of this.#reservations) {
      if (nowMs < untilMs) this.#usedBytes += bytes;
      else this.#reservations.delete(watcher);
    }
  }

  #scheduleCheck(): void {
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#clock.after(checkMs, () => {
      this.#isChecking = false;
      this.#serveWaiters();
      if (this.#waiters.size > 0) this.#scheduleCheck();
    });
  }

  #serveWaiters(): void {
    const { bufferBytesMax, buffersBytesMax } = this.#limits;
    const untilMs = this.#clock.monotonicMs() + reservationMs;
    this.#recount();
    let isReaderBlocked = false;
    this.#isContended = false;
    for (const [watcher, { wake }] of this.#waiters) {
      const queued = watcher.sink.queuedBytes();
      const bytes = this.#wanted.get(watcher) ?? 0;
      if (queued > bufferBytesMax) continue;
      if (this.#usedBytes < buffersBytesMax) {
        this.#reservations.set(watcher, { bytes, untilMs });
        this.#usedBytes += bytes;
      } else {
        isReaderBlocked ||= queued === 0;
        if (queued + bytes > freeBytesPerWatcher) {
          this.#isContended ||= queued === 0;
          continue;
        }
      }
      this.#waiters.delete(watcher);
      this.#wanted.delete(watcher);
      wake();
    }
    if (isReaderBlocked) this.#disconnectStalled(this.#usedBytes - (buffersBytesMax * 3) / 4);
  }

  #disconnectStalled(neededBytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    let freedBytes = 0;
    for (const [{ sink }, holder] of this.#holders) {
      const { connection } = sink;
      if (connection === undefined) continue;
      const sentBytes = connection.sentBytes();
      if (sentBytes !== holder.sentBytes) Object.assign(holder, { sentBytes, progressAt: nowMs, idleChecks: 0 });
      else holder.idleChecks += 1;
      const isStalled = holder.idleChecks >= stalledChecks && nowMs - holder.progressAt >= stalledMs;
      if (!isStalled || freedBytes >= neededBytes) continue;
      freedBytes += sink.queuedBytes();
      connection.abort();
    }
  }
}
