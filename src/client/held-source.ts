/**
 * Owns a backup that the application has passed, from the moment of the call. A stream can fail before it is read, or
 * after its call has failed for another reason. Without a listener, that error would end the process.
 */
import { isPromise, isUint8Array } from 'node:util/types';
import { invalidArgument } from './flotilla-error.ts';

const sliceBytes = 64 * 1024;

/** The members of Node's streams, web streams and iterators that are needed here. */
interface SourceMembers {
  on?(event: 'error', listener: (error: unknown) => void): unknown;
  destroy?(): unknown;
  cancel?(): unknown;
  return?(): unknown;
  readonly httpVersion?: unknown;
  readonly method?: unknown;
}

export class HeldSource {
  /** The first error of the source, or the reason why it is no source. */
  #failure: { readonly error: unknown } | undefined;
  readonly #source: unknown;

  /** Never throws. `release` must follow. */
  constructor(source: unknown) {
    this.#source = source;
    const members = Object(source) as SourceMembers;
    // The listener stays, because a stream that is destroyed while it opens its file still reports a missing one.
    if (typeof members.on === 'function') members.on('error', (error) => (this.#failure ??= { error }));
    if (isPromise(source)) source.catch(() => undefined);
    if (isIterable(source)) return;
    const detail = 'Pass the bytes of a backup or a stream of them, such as createReadStream(path).';
    this.#failure = { error: invalidArgument(detail) };
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Reads the source, from the first iteration on. */
  async *chunks(): AsyncGenerator<Uint8Array, void> {
    this.throwIfFailed();
    const source = this.#source as AsyncIterable<unknown> | Iterable<unknown>;
    try {
      for await (const chunk of isUint8Array(source) ? slicesOf(source) : source) {
        if (!isUint8Array(chunk)) throw invalidArgument('A backup is binary. Read it without an encoding.');
        yield chunk;
      }
    } catch (error) {
      this.#failure ??= { error };
      throw error;
    }
  }

  /** Closes the source, whether or not it was read. Nothing waits for that, because a source may be stuck in a read. */
  release(): void {
    close(Object(this.#source) as SourceMembers).catch(() => undefined);
  }
}

async function close(source: SourceMembers): Promise<void> {
  // Destroying a request that a server has received would keep the server from responding. Its response releases it.
  if (source.httpVersion !== undefined && typeof source.method === 'string') return;
  if (source.destroy !== undefined) source.destroy();
  else if (source.cancel !== undefined) await source.cancel();
  else await source.return?.();
}

function isIterable(source: unknown): boolean {
  return typeof source === 'object' && source !== null && (Symbol.asyncIterator in source || Symbol.iterator in source);
}

function* slicesOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += sliceBytes) yield bytes.subarray(at, at + sliceBytes);
}
