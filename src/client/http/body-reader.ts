/** Reads a streamed response at the consumer's pace, as chunks or as lines. */
import { finished, type Readable } from 'node:stream';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import { clientLimits } from '../limits.ts';
import { reasonOf } from './attempt.ts';

const lineEnd = 0x0a;
/** The stream is paused while a busy consumer has this much to read. */
const earlyBytesMax = 16 * 1024;

/** It listens for chunks, because the stream's own iterator takes as long for a watch event as all the rest. */
export class BodyReader {
  /** Why the stream broke. Undefined while it is open, and if the node ended it normally. */
  broken: string | undefined;
  readonly #incoming: Readable;
  /** Chunks that arrived while the consumer was busy. */
  readonly #early: Buffer[] = [];
  #earlyBytes = 0;
  #waiting: ((chunk: Buffer | undefined) => void) | undefined;
  #hasEnded = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(incoming: Readable) {
    this.#incoming = incoming;
  }

  async *lines(): AsyncGenerator<string, void, undefined> {
    this.#start(clientLimits.watchSilenceMs);
    // The chunks of the current line. Joining them at every chunk would copy a long line repeatedly.
    const partial: Buffer[] = [];
    let partialBytes = 0;
    try {
      while (partialBytes <= clientLimits.watchLineBytesMax) {
        const chunk = await this.#next();
        if (chunk === undefined) return;
        let from = 0;
        for (let end = chunk.indexOf(lineEnd); end !== -1; end = chunk.indexOf(lineEnd, from)) {
          if (isEventLoopTurnOver()) await waitForEventLoopTurn();
          yield partialBytes === 0
            ? chunk.toString('utf8', from, end)
            : Buffer.concat([...partial.splice(0), chunk.subarray(from, end)]).toString();
          partialBytes = 0;
          from = end + 1;
        }
        if (from < chunk.length) partial.push(chunk.subarray(from));
        partialBytes += chunk.length - from;
      }
      this.broken = 'response line too long';
    } finally {
      this.#stop();
    }
  }

  async *chunks(silenceMs: number): AsyncGenerator<Buffer, void, undefined> {
    this.#start(silenceMs);
    try {
      for (let chunk; (chunk = await this.#next()) !== undefined;) {
        if (isEventLoopTurnOver()) await waitForEventLoopTurn();
        yield chunk;
      }
    } finally {
      this.#stop();
    }
  }

  #start(silenceMs: number): void {
    const incoming = this.#incoming;
    // Only silence during a read counts, so a slow consumer causes no timeout. Each read starts the timer again.
    this.#timer = setTimeout(() => {
      if (this.#waiting !== undefined) incoming.destroy(new Error(`no data received for ${silenceMs} ms`));
    }, silenceMs);
    incoming.on('data', (chunk: Buffer) => {
      if (this.#maybeHandOver(chunk)) return;
      this.#early.push(chunk);
      this.#earlyBytes += chunk.length;
      if (this.#earlyBytes >= earlyBytesMax) incoming.pause();
    });
    finished(incoming, (error) => {
      if (this.#hasEnded) return;
      this.#hasEnded = true;
      if (error) this.broken = reasonOf(error);
      this.#maybeHandOver(undefined);
    });
  }

  /** Undefined at the end. */
  #next(): Buffer | undefined | Promise<Buffer | undefined> {
    const early = this.#early.shift();
    this.#earlyBytes -= early?.length ?? 0;
    if (early !== undefined || this.#hasEnded) return early;
    // A pending read keeps the process alive, even on an embedded store's connection, which is no socket.
    this.#timer?.refresh().ref();
    if (this.#incoming.isPaused()) this.#incoming.resume();
    return new Promise((resolve) => (this.#waiting = resolve));
  }

  #maybeHandOver(chunk: Buffer | undefined): boolean {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    this.#timer?.unref();
    waiting?.(chunk);
    return waiting !== undefined;
  }

  #stop(): void {
    this.#hasEnded = true;
    clearTimeout(this.#timer);
    this.#incoming.destroy();
  }
}
