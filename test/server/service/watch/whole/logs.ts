/** A hub over scripted logs, whose transactions advance one step at a time and whose pages can be delayed. */
import { defaults, type WatchConfig } from '../../../../../src/config/config.ts';
import type { PartitionMap } from '../../../../../src/cluster/map/partition-map.ts';
import type { EntryChanges, EntryTransaction } from '../../../../../src/cluster/replica/change-log.ts';
import { TransactionShareSpans } from '../../../../../src/cluster/replica/transaction-share-spans.ts';
import type { ChildRecord } from '../../../../../src/core/kv/range-record.ts';
import { KeyRanges } from '../../../../../src/core/kv/key-ranges.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { MemoryBudget } from '../../../../../src/server/service/memory-budget.ts';
import type { ChangeSource, Polled } from '../../../../../src/server/service/watch/change-source.ts';
import { parseCursor, type WatchCursor } from '../../../../../src/server/service/watch/cursor.ts';
import { WatchHub, type WatchCall } from '../../../../../src/server/service/watch/hub.ts';
import { ListingPage } from '../../../../../src/server/service/watch/listing-page.ts';
import type { WatchSink } from '../../../../../src/server/service/watch/watcher.ts';
import { VirtualClock } from '../../../../cluster/virtual-clock.ts';

/** Keys that start with `_` are not watched. */
const watchedFrom = Buffer.from('w/');
const target = { type: 'prefix', bytes: watchedFrom } as const;
const stored = (key: string) => Buffer.from(key.startsWith('_') ? key : `w/${key}`);

export class Log {
  readonly entries: EntryChanges[] = [];
  readonly children: ChildRecord[] = [];
  /** Polls and reads wait while this is so. */
  isDelayed = false;
  /** Only polls wait while this is so. */
  arePollsDelayed = false;
  /** The leader does not respond while this is so. */
  isLeaderSlow = false;
  valueBytes = 1;
  readonly #intents = new Map<string, { readonly keys: readonly string[]; readonly begunBy: number }>();
  readonly #spans = new TransactionShareSpans(0);

  get last(): number {
    return this.entries.length;
  }

  get lockedIds(): string[] {
    return [...this.#intents].filter(([, { keys }]) => keys.some((key) => !key.startsWith('_'))).map(([id]) => id);
  }

  isLocked(key: string): boolean {
    return this.#intents.values().some(({ keys }) => keys.includes(key));
  }

  holds(id: string): boolean {
    return this.#intents.has(id);
  }

  /** Independent writes. */
  put(...keys: string[]): void {
    this.#append(keys, undefined);
  }

  transact(...keys: string[]): void {
    this.#append(keys, { type: 'local' });
  }

  prepare(id: string, ...keys: string[]): void {
    this.#append([], undefined);
    this.#intents.set(id, { keys, begunBy: this.last });
  }

  decide(id: string, participants = 1): void {
    const { keys, begunBy } = this.#take(id);
    this.#append(keys, { type: 'home', id, begunBy, participants });
  }

  /** Begins a transaction of two rounds at its home. The result appends its commit. */
  issue(id: string, keys: readonly string[], participants = 1): () => void {
    const begunBy = this.last + 1;
    return () => this.#append(keys, { type: 'home', id, begunBy, participants });
  }

  finish(id: string): void {
    const { keys, begunBy } = this.#take(id);
    this.#append(keys, { type: 'participant', id, begunBy });
    this.#spans.add({ preparedAt: begunBy, appliedAt: this.last }, 1);
  }

  release(id: string): void {
    this.#take(id);
    this.#append([], undefined);
  }

  page(after: number, entriesMax: number): Polled {
    const index = Math.max(after, Math.min(this.last, after + entriesMax));
    const entries = this.entries.slice(after, index).filter(({ changes }) => changes.length > 0);
    const lockedSince = Math.min(...this.lockedIds.map((id) => this.#intents.get(id)!.begunBy));
    const unfinished = {
      finishedThrough: this.#spans.finishedThrough(index),
      ...(lockedSince <= index && { locked: KeyRanges.all, lockedSince }),
    };
    const lineage = { revisionBase: 0, children: [...this.children] };
    return { type: 'changes', entries, through: at(index), lineage, ...(entries.length > 0 && unfinished) };
  }

  #take(id: string) {
    const intent = this.#intents.get(id)!;
    this.#intents.delete(id);
    return intent;
  }

  #append(keys: readonly string[], transaction: EntryTransaction | undefined): void {
    const index = this.last + 1;
    const content = { value: Buffer.alloc(this.valueBytes), contentType: '', revision: index, generation: 1 };
    const changes = keys.map((key) => ({ type: 'put', key: stored(key), ...content }) as const);
    this.entries.push({ index, changes, ...(transaction && { transaction }) });
  }
}

const at = (index: number) => ({ generation: 1, index });

export class Logs {
  readonly clock = new VirtualClock();
  readonly hub: WatchHub;
  /** How often a leader was asked for its position. */
  points = 0;
  /** Called when a leader is asked for its position. */
  onPoint: ((partition: number) => unknown) | undefined;
  pageEntriesMax = Infinity;
  readonly #logs: Log[];
  readonly #partitions: { id: number; parent?: number }[];
  #waiting: (() => void)[] = [];

  constructor(count = 2, limits: Partial<WatchConfig> = {}) {
    this.#logs = Array.from({ length: count }, () => new Log());
    this.#partitions = this.#logs.map((_, n) => ({ id: n + 1 }));
    const source: Pick<ChangeSource, 'read' | 'poll'> = {
      read: (id, { index }) => this.#pageWhen(id, index, () => true),
      poll: (id, { index }) =>
        this.#pageWhen(id, index, () => !this.of(id).arePollsDelayed && this.of(id).last > index),
    };
    this.hub = new WatchHub({
      map: { partitions: this.#partitions, partitionOf: () => ({ id: 1 }) } as unknown as PartitionMap,
      source: source as ChangeSource,
      clock: this.clock,
      limits: { ...defaults.watch, ...limits },
      cluster: () => 1,
      point: async (id, _deadlineAt, keys) => {
        const log = this.of(id);
        this.points += 1;
        this.onPoint?.(id);
        await this.#until(() => !log.isLeaderSlow);
        const awaited = keys === undefined ? [] : log.lockedIds;
        await this.#until(() => !log.lockedIds.some((one) => awaited.includes(one)));
        const locked = keys === undefined && log.lockedIds.length > 0 ? KeyRanges.all.bounds : [];
        const lineage = { revisionBase: 0, children: [...log.children] };
        return { type: 'point', origin: undefined as never, point: at(log.last), locked, lineage };
      },
    });
  }

  of(partition: number): Log {
    return this.#logs[partition - 1]!;
  }

  split(parent: number): Log {
    const partition = this.#logs.push(new Log());
    this.#partitions.push({ id: partition, parent });
    const log = this.of(parent);
    log.put();
    log.children.push({ partition, from: 0, to: 0, index: log.last, revision: log.last, start: at(0) });
    return this.of(partition);
  }

  /** Lets the hub read whatever is not delayed. */
  async run(forMs = 0): Promise<void> {
    for (const check of this.#waiting.splice(0)) check();
    await this.clock.advance(forMs);
  }

  async watch(call: Partial<WatchCall> = {}): Promise<Reader> {
    const reader = new Reader();
    const deadlineAt = this.clock.monotonicMs() + 5000;
    const begin = () => reader.sink;
    void this.hub.watch({ target, from: undefined, transactions: true, deadlineAt, begin, ...call }).then((outcome) => {
      reader.outcome = outcome.type;
      if (outcome.type === 'watching') reader.close = outcome.close;
    });
    await this.run();
    return reader;
  }

  /** A watch whose listing has no entries, and reads each partition where it is after `meanwhile`. */
  list(meanwhile: () => void): Promise<Reader> {
    return this.watch({
      list: (from) => {
        meanwhile();
        const spans = new Map(this.#logs.map(({ last }, n) => [n + 1, { first: at(last), last: at(last) }]));
        const extent = { from, to: undefined, more: false, spans: spans as never };
        return Promise.resolve(new ListingPage(extent, new MemoryBudget(1e9)));
      },
    });
  }

  async #pageWhen(id: PartitionId, after: number, isDue: () => boolean): Promise<Polled> {
    await this.#until(() => !this.of(id).isDelayed && isDue());
    return this.of(id).page(after, this.pageEntriesMax);
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
}

export class Reader {
  /** The keys of each transaction, joined by `+`, and the other events but bookmarks by name. */
  readonly told: string[] = [];
  /** The partition and index of each change, by transaction. */
  readonly entries: string[][] = [];
  /** The events in `told` that were marked as a backlog. */
  readonly backlog: string[] = [];
  /** For each bookmark, how many events preceded it. */
  readonly bookmarks: number[] = [];
  /** The cursor of each event in `told`. */
  readonly cursors: WatchCursor[] = [];
  cursor: WatchCursor | undefined;
  outcome: string | undefined;
  queuedBytes = 0;
  close: () => void = () => undefined;
  #drained = Promise.withResolvers<undefined>();

  readonly sink: WatchSink = {
    event: (_change, _partition, cursor) => this.#take('a single change', cursor),
    transaction: (parts, cursor, { isBacklog }) => {
      const keys = parts.flatMap(({ changes }) => changes.map(({ key }) => Buffer.from(key).toString().slice(2)));
      this.entries.push(
        parts.flatMap(({ partition, changes }) => changes.map(({ revision }) => `${partition}-${revision}`)),
      );
      if (isBacklog) this.backlog.push(keys.join('+'));
      this.#take(keys.join('+'), cursor);
    },
    bookmark: (cursor) => {
      this.bookmarks.push(this.told.length);
      this.cursor = parseCursor(target, cursor) as WatchCursor;
    },
    synced: (cursor) => this.#take('synced', cursor),
    end: ({ type }) => this.told.push(type),
    queuedBytes: () => this.queuedBytes,
    drained: () => (this.queuedBytes === 0 ? Promise.resolve() : this.#drained.promise),
  };

  drain(): void {
    this.queuedBytes = 0;
    this.#drained.resolve(undefined);
    this.#drained = Promise.withResolvers();
  }

  #take(event: string, cursor: string): void {
    this.told.push(event);
    this.cursor = parseCursor(target, cursor) as WatchCursor;
    this.cursors.push(this.cursor);
  }
}
