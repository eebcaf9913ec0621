/**
 * Standard output and standard error for a process that must keep serving, whatever happens to them.
 *
 * Writes are synchronous and non-blocking. On a healthy output, a line has therefore left the process when the call
 * returns, and survives a crash. A thread would not do: a blocked one is lost to LevelDB or the Raft log, and
 * `process.exit` waits for it, even for a worker. A regular file has no non-blocking mode, so a file system that hangs
 * does block the caller.
 */
import { writeSync } from 'node:fs';
import { WriteStream } from 'node:tty';
import { isMainThread } from 'node:worker_threads';

const queuedBytesMax = 1024 * 1024;
const retryMs = 100;
/** How long an exit waits for a slow reader to take the last lines. */
const exitWaitMs = 1000;
const exitRetryMs = 5;

/** Returns the number of bytes written, or throws an error with a `code`: `EAGAIN` if the output is full. */
export type WriteSome = (bytes: Uint8Array) => number;

type FlushResult = 'flushed' | 'full' | 'failed';

export class Output {
  /** Called when the output works again after it has dropped lines. */
  onRecovered = (dropped: number): void => this.write(`flotilla: the output has recovered; dropped ${dropped} lines\n`);
  readonly #writeSome: WriteSome;
  /** The first may be the rest of a line. It is never dropped, so that no line is torn and a retry has data to write. */
  readonly #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #dropped = 0;
  #unreported = 0;
  #willRetry = false;

  constructor(writeSome: WriteSome) {
    this.#writeSome = writeSome;
  }

  /** The number of writes dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Neither blocks nor throws. */
  write(line: string | Uint8Array): void {
    const result = this.#flush();
    if (result === 'failed') return this.#countDropped();
    const bytes = Buffer.from(line);
    // The oldest lines go first, because the newest may explain an exit.
    while (this.#queuedBytes + bytes.length > queuedBytesMax && this.#queue.length > 1) {
      this.#queuedBytes -= this.#queue.splice(1, 1)[0]?.length ?? 0;
      this.#countDropped();
    }
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.length;
    if (result === 'flushed') this.#flush();
  }

  /** Blocks for at most `exitWaitMs`. */
  flushBeforeExit(): void {
    const deadlineAtMs = performance.now() + exitWaitMs;
    const neverSignaled = new Int32Array(new SharedArrayBuffer(4));
    while (this.#flush() === 'full' && performance.now() < deadlineAtMs) Atomics.wait(neverSignaled, 0, 0, exitRetryMs);
  }

  #flush(): FlushResult {
    for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
      let written: number;
      try {
        written = this.#writeSome(first);
      } catch (error) {
        // Any failure may end: a disk gets free space, and a named pipe a new reader.
        return this.#retryLater((error as NodeJS.ErrnoException).code === 'EAGAIN' ? 'full' : 'failed');
      }
      this.#queuedBytes -= written;
      if (written === first.length) this.#queue.shift();
      else if (written > 0) this.#queue[0] = first.subarray(written);
      else return this.#retryLater('full');
      if (this.#queue.length === 0 && this.#unreported > 0) this.#reportGap();
    }
    return 'flushed';
  }

  #countDropped(): void {
    this.#dropped += 1;
    this.#unreported += 1;
  }

  #reportGap(): void {
    const dropped = this.#unreported;
    this.#unreported = 0;
    this.onRecovered(dropped);
  }

  #retryLater(result: FlushResult): FlushResult {
    if (this.#willRetry) return result;
    this.#willRetry = true;
    setTimeout(() => {
      this.#willRetry = false;
      this.#flush();
    }, retryMs).unref();
    return result;
  }
}

const descriptors = { stdout: 1, stderr: 2 } as const;
type StreamName = keyof typeof descriptors;

const outputs: Partial<Record<StreamName, Output>> = {};

export function standardOutput(name: StreamName): Output {
  if (outputs[name] !== undefined) return outputs[name];
  const output = new Output(nonBlockingWriter(name));
  process.on('exit', () => output.flushBeforeExit());
  return (outputs[name] = output);
}

export function droppedLogLines(): number {
  return outputs.stderr?.dropped ?? 0;
}

/** Sends all further writes to `process.stdout` and `process.stderr`, including warnings, through an `Output`. */
export function protectStandardStreams(): void {
  for (const name of ['stdout', 'stderr'] as const) {
    const output = standardOutput(name);
    process[name].write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
      output.write(chunk);
      const callback = rest.at(-1);
      if (typeof callback === 'function') process.nextTick(callback);
      return true;
    };
  }
}

/** Node's handle of a pipe, socket or terminal. It is undocumented, but the only access to `O_NONBLOCK`. */
interface StreamHandle {
  readonly fd: number;
  setBlocking(isBlocking: boolean): void;
}

function nonBlockingWriter(name: StreamName): WriteSome {
  const stream = isMainThread ? process[name] : openInWorker(descriptors[name]);
  const handle = (stream as { readonly _handle?: StreamHandle } | undefined)?._handle;
  // A terminal's handle has a descriptor of its own. On Windows, no handle has one.
  if (handle === undefined || handle.fd < 0) return (bytes) => writeSync(descriptors[name], bytes);
  return (bytes) => {
    // Processes that share a pipe or socket share this flag, and Node.js clears it whenever it spawns or exits.
    handle.setBlocking(false);
    return writeSync(handle.fd, bytes);
  };
}

/** A worker's own streams only send messages to its parent. This class also opens pipes and sockets, but no files. */
function openInWorker(fd: number): WriteStream | undefined {
  try {
    return new WriteStream(fd);
  } catch {
    return undefined;
  }
}
