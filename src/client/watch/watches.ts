/** Turns the lines of a watch stream into events, at the consumer's pace. */
import { isListingCursor } from '../../api/watch-cursor.ts';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { abortedRefusal, abortWith } from '../abort.ts';
import { closedRefusal } from '../calls/responses.ts';
import type { CallLimits } from '../calls/caller.ts';
import { FlotillaError, invalidArgument } from '../flotilla-error.ts';
import { RetryWarning } from '../calls/retry-warning.ts';
import { bytesOf, jsonBytes, keyBytes } from '../calls/request-parts.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { listedPageOf, type MirroredEvent } from './mirror-entries.ts';
import { keyOf, valueOf, withJson } from '../keys/values.ts';
import { ResumableStream, type WatchLine, type WatchParts, type WatchRequest } from './resumable-stream.ts';
import type {
  InitialWatchOptions,
  TransactionChange,
  TransactionWatchEvent,
  WatchCursorOptions,
  WatchEvent,
} from '../options/watch.ts';
import { WatchStarts } from './start-limiter.ts';
import type { StartingWatches, WatchedKeys } from '../calls/starting-watches.ts';

type Options = Partial<InitialWatchOptions> & Pick<WatchCursorOptions, 'transactions'>;

interface Limits extends CallLimits, Pick<WatchRequest, 'onBegun' | 'syncs'> {
  /** Ends a running watch without an error, and makes a later one fail with `closed`. */
  readonly draining?: AbortSignal;
}

interface Decoding<Event> extends Pick<WatchRequest, 'isMirror'> {
  /** Undefined skips the line. */
  readonly decode: (line: WatchLine) => Event | undefined;
}

/** The start of a watch that has neither a cursor nor a listing. */
interface OwnStart {
  /** Called at the first iteration. Returns the cursor that was taken before it for a write, if any. */
  readonly beginLoop: () => Promise<string | undefined> | undefined;
  readonly onStarted: () => void;
}

/** The data of a change, in wire format. */
interface JsonChange {
  readonly key?: string;
  readonly keyBase64?: string;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly contentType?: string;
  readonly revision: number;
  readonly etag: string;
  readonly partition: number;
}

/** The data of a transaction, in wire format. */
interface JsonTransaction {
  readonly changes: readonly WatchLine[];
  readonly backlog?: true;
}

export class Watches {
  /** Shared with mirrors. */
  readonly warning = new RetryWarning('FLOTILLA_WATCH_BLOCKED');
  readonly #parts: WatchParts;
  readonly #open = new Set<AbortController>();
  readonly #starts = new WatchStarts();
  readonly #starting: StartingWatches;
  #closed = false;
  #closedWith = closedRefusal;

  constructor(parts: Omit<WatchParts, 'warning'>, starting: StartingWatches) {
    this.#starting = starting;
    this.#parts = { ...parts, warning: this.warning };
  }

  /** The watch starts at the first iteration. Without a cursor or a listing, it starts earlier if the store writes. */
  begin(options: Partial<InitialWatchOptions>, limits: Limits): AsyncIterableIterator<WatchEvent>;
  begin(options: Options, limits: Limits): AsyncIterableIterator<TransactionWatchEvent>;
  begin(options: Options, limits: Limits): AsyncIterableIterator<TransactionWatchEvent> {
    const stop = new AbortController();
    const startsNow = (options.from ?? undefined) === undefined && options.initial !== true;
    return this.#iterate(options, limits, stop, startsNow ? this.#ownStart(options, limits, stop.signal) : undefined);
  }

  /** A watch whose loop has not begun takes only a cursor, so that it holds no connection if the loop never begins. */
  #ownStart(options: Options, limits: Limits, stopped: AbortSignal): OwnStart {
    const { promise: started, resolve } = Promise.withResolvers<undefined>();
    const onStarted = (): void => resolve(undefined);
    stopped.addEventListener('abort', onStarted);
    let hasLoop = false;
    let taken: Promise<string | undefined> | undefined;
    const takeCursor = async (): Promise<string | undefined> => {
      const taking = new AbortController();
      for (const signal of [options.signal, limits.draining, stopped]) abortWith(signal, taking);
      try {
        return await this.cursor({ ...options, signal: taking.signal }, limits);
      } catch (error) {
        // The loop ends or fails for the same reason.
        if (taking.signal.aborted) return undefined;
        throw error;
      } finally {
        taking.abort();
      }
    };
    const start = (): void => {
      if (hasLoop) return;
      taken = takeCursor();
      taken.then(onStarted, onStarted);
    };
    const { key, prefix = '' } = options;
    const keys = { type: key === undefined ? 'prefix' : 'key', bytes: Buffer.from(key ?? prefix) } as const;
    this.#starting.add({ keys, start, started });
    const beginLoop: OwnStart['beginLoop'] = () => {
      hasLoop = true;
      return taken;
    };
    return { beginLoop, onStarted };
  }

  #iterate(
    options: Options,
    limits: Limits,
    stop: AbortController,
    start?: OwnStart,
  ): AsyncIterableIterator<TransactionWatchEvent> {
    const decode = options.transactions === true ? (line: WatchLine) => wholeEventOf(line, options) : eventOf;
    const events = this.#events(options, limits, stop, { isMirror: false, decode }, start);
    return {
      [Symbol.asyncIterator]() {
        return this;
      },
      next: () => events.next(),
      return: () => {
        // A generator's own `return` would wait for a pending `next`.
        stop.abort();
        return events.return(undefined);
      },
    };
  }

  /** A watch within `keys`, whose listing comes in pages where the node offers them. Only its signal ends it at once. */
  forMirror(keys: KeySpace, options: Options, limits: Limits): AsyncIterable<MirroredEvent> {
    const decode = (line: WatchLine): MirroredEvent | undefined => {
      if (line.event === 'page') return listedPageOf(line.data, keys);
      const event = wholeEventOf(line, options);
      const isBacklog = event?.type === 'transaction' && (line.data as JsonTransaction).backlog === true;
      return isBacklog ? { type: 'backlog', changes: event.changes } : event;
    };
    return keys.strip(this.#events(keys.target(options), limits, new AbortController(), { isMirror: true, decode }));
  }

  /** The first event of a watch is a bookmark. */
  async cursor(options: WatchCursorOptions, limits: CallLimits): Promise<string> {
    const { signal } = options;
    let timer: NodeJS.Timeout | undefined;
    // The watch's own deadline does not cover a node that accepts it and then sends nothing.
    const onBegun = (leftMs: number): void => {
      timer = setTimeout(() => void events.return?.(), Math.max(1, leftMs));
    };
    const watched = { ...options, initial: false, bookmarks: true };
    const events = this.#iterate(watched, { ...limits, onBegun }, new AbortController());
    try {
      for await (const { cursor } of events) return cursor;
    } finally {
      clearTimeout(timer);
    }
    if (signal?.aborted === true) throw new FlotillaError(abortedRefusal(signal));
    const detail = `No node returned a cursor within ${limits.timeoutMs} ms.`;
    throw new FlotillaError({ code: 'deadline_exceeded', detail, outcome: 'not_applied', retryable: true });
  }

  /** Ends every watch with the first `reason`. */
  close(reason = closedRefusal): void {
    if (!this.#closed) this.#closedWith = reason;
    this.#closed = true;
    for (const stop of this.#open) stop.abort();
  }

  async *#events<Event extends MirroredEvent>(
    options: Options,
    limits: Limits,
    stop: AbortController,
    { isMirror, decode }: Decoding<Event>,
    start?: OwnStart,
  ): AsyncGenerator<Event, void, undefined> {
    const { signal, bookmarks = false, initial = false } = options;
    const skipped = [bookmarks ? '' : 'bookmark', initial ? '' : 'synced'];
    const isDraining = (): boolean => limits.draining?.aborted === true;
    try {
      const taken = start?.beginLoop();
      const request = { ...requestOf(options, limits), isMirror };
      if (isDraining() && signal?.aborted !== true) throw new FlotillaError(closedRefusal);
      if (this.#closed) stop.abort();
      abortWith(signal, stop);
      abortWith(limits.draining, stop);
      this.#open.add(stop);
      const from = taken === undefined ? request.from : await taken;
      const stream = new ResumableStream(this.#parts, this.#starts, { ...request, from }, stop.signal);
      for await (const line of stream.all()) {
        if (line.cursor !== undefined) start?.onStarted();
        const event = decode(line);
        if (event !== undefined && !skipped.includes(event.type)) yield event;
        if (stop.signal.aborted) break;
      }
    } finally {
      stop.abort();
      this.#open.delete(stop);
    }
    if (this.#closed && signal?.aborted !== true && !isDraining()) throw new FlotillaError(this.#closedWith);
  }
}

function requestOf(options: Options, limits: Limits): Omit<WatchRequest, 'isMirror'> {
  const { prefix, key, initial = false, transactions = false } = options;
  const from = options.from ?? undefined;
  if (prefix !== undefined && key !== undefined) {
    throw invalidArgument('Pass either key or prefix, not both. Omit both to watch all keys.');
  }
  if (from !== undefined && !/^[\x21-\x7e]+$/.test(from)) {
    throw invalidArgument('from must be an unmodified cursor from watchCursor, an event or a bookmark.');
  }
  if (initial && from !== undefined && !isListingCursor(from)) {
    throw invalidArgument(
      'This cursor resumes changes only, so it cannot be combined with initial. ' +
        'Omit from to list the current entries, or omit initial to resume.',
    );
  }
  const keys: WatchedKeys =
    key !== undefined
      ? { type: 'key', bytes: keyBytes(key) }
      : { type: 'prefix', bytes: bytesOf(prefix ?? '', 'prefix') };
  const { timeoutMs, defaultTimeout = false, onBegun, syncs, trace } = limits;
  const query = new URLSearchParams(jsonBytes(keys.type, keys.bytes));
  if (transactions) query.set('transactions', 'true');
  return {
    path: `/v1/watch?${query.toString()}`,
    keys,
    from,
    initial,
    timeoutMs,
    defaultTimeout,
    onBegun,
    syncs,
    trace,
  };
}

/** Returns undefined for an event type that this version does not know. */
function eventOf(line: WatchLine): WatchEvent | undefined {
  const { event: type, cursor = '' } = line;
  if (type === 'bookmark' || type === 'synced') return { type, cursor };
  const change = changeOf(line);
  return change && withJson(Object.assign(change, { cursor }));
}

/**
 * If a listing is resumed without `initial`, each of its remaining entries counts as a transaction, because the caller
 * then expects only transactions.
 */
function wholeEventOf(line: WatchLine, { initial = false }: Options): TransactionWatchEvent | undefined {
  const { event, cursor = '', data } = line;
  const isSingle = event !== 'transaction';
  const isListed = initial && isSingle && isListingCursor(cursor);
  if (event === 'bookmark' || event === 'synced' || isListed) return eventOf(line);
  const lines = isSingle ? [line] : (data as JsonTransaction).changes;
  const changes = lines.map(changeOf).filter((change) => change !== undefined);
  return changes.length === 0 ? undefined : { type: 'transaction', changes: changes.map(withJson), cursor };
}

function changeOf({ event: type, data }: WatchLine): TransactionChange | undefined {
  if (type !== 'put' && type !== 'delete' && type !== 'expire') return undefined;
  const change = data as JsonChange;
  const { revision, etag, partition, contentType = 'application/octet-stream' } = change;
  // Field by field, because spreading the parts is several times slower.
  const { key, keyText } = keyOf(change);
  if (type !== 'put') return { type, key, keyText, revision, etag, partition };
  const { value, text, json } = valueOf(change);
  return { type, key, keyText, revision, etag, partition, value, text, json, contentType };
}
