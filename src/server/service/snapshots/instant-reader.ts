/**
 * Serves one request's reads of an instant. Scans and counts read through its `ports` as they would through the node's.
 *
 * A chunk comes from the partition's view, or else from its leader, with the proof that its keys have not changed since
 * the instant's position. A lost view is opened again at the leader if the log shows that the instant's whole range is
 * unchanged. Safety: once a chunk lacks its proof, `hasChanged` is set, and the caller must discard what it has read.
 */
import { successor } from '../../../base/bytes.ts';
import { isMoved, type KvOutcome, type RequestOptions } from '../../../cluster/routing/requests.ts';
import type { ReadRequest, SharedOutcomes } from '../../../cluster/routing/shared-read-messages.ts';
import type { SharedReadOptions } from '../../../cluster/routing/shared-reads.ts';
import { isEmptyRange } from '../../../core/kv/folders.ts';
import { isWithin, type KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { KeyValue, StatePosition } from '../../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { ServicePorts } from '../backend.ts';
import type { Layout } from '../layout.ts';
import type { Instant, InstantPart } from './instant.ts';
import { viewsName } from './messages.ts';
import { openViews, timesOfCall, type InstantPorts } from './open-views.ts';

type RangeRequest = Extract<ReadRequest, { type: 'range' }>;
type ViewReadLimits = Pick<RequestOptions, 'deadlineAt' | 'account'>;

export interface InstantReaderOptions {
  readonly instant: Instant;
  /** The partitions at the instant. */
  readonly layout: Layout;
  /** The token that further views count against. Undefined while the instant is only being tried, and has no views. */
  readonly owner: string | undefined;
  /** Receives each position that a leader reports. */
  readonly onPosition: (partition: PartitionId, position: StatePosition) => void;
}

/** No generation is 0, so nothing is unchanged since this position. */
export const unknownPosition: StatePosition = { generation: 0, index: 0, logTime: 0 };

/** Without a view, each key of a lookup takes a read of its own. */
const singleReadsMax = 16;

export class InstantReader {
  readonly ports: ServicePorts;
  hasChanged = false;
  readonly #ports: InstantPorts;
  readonly #options: InstantReaderOptions;
  readonly #parts = new Map<PartitionId, InstantPart>();
  /** The partitions that have responded. */
  readonly #read = new Set<PartitionId>();
  /** `lost`: its view has not responded. `absent`: it could not be opened again, so the leader serves the partition. */
  readonly #withoutView = new Map<PartitionId, 'lost' | 'absent'>();
  /** The holders that are connected but have not responded in time. Their views probably still exist. */
  readonly #slowHolders = new Set<NodeId | undefined>();
  #bounds: KeyBounds;
  #reopening: Promise<KvOutcome | undefined> | undefined;

  constructor(ports: InstantPorts, options: InstantReaderOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#bounds = options.instant.bounds;
    for (const part of options.instant.parts) {
      this.#parts.set(part.partition, part);
      if (part.holder === undefined && options.owner !== undefined) this.#withoutView.set(part.partition, 'lost');
    }
    const backend: ServicePorts['backend'] = {
      ...ports.backend,
      layout: () => options.layout,
      execute: (request, routing) => this.#execute(request as RangeRequest, routing),
      readShared: (reads, shared) => this.#readShared(reads as readonly RangeRequest[], shared),
    };
    this.ports = { ...ports, backend };
  }

  /** With the latest positions and holders. */
  get instant(): Instant {
    return { name: this.#options.instant.name, bounds: this.#bounds, parts: [...this.#parts.values()] };
  }

  /**
   * The caller will read only within these bounds from now on. A lost view can then be opened again although the keys
   * that were read have changed, as they do in a loop that updates them.
   */
  narrowTo({ from, to }: KeyBounds): void {
    if (!isEmptyRange({ from, to }) && isWithin({ from, to }, this.#bounds)) this.#bounds = { from, to };
  }

  /** Reads the first of some keys of one partition. The page has those that exist of the first `counted`. */
  async lookUp(
    partition: PartitionId,
    keys: readonly Uint8Array[],
    { bytesMax, ...options }: ViewReadLimits & { readonly bytesMax: number },
  ): Promise<KvOutcome> {
    const { views, clock } = this.#ports;
    const { name, bounds } = this.instant;
    const fromView = await this.#fromView(partition, options, async (holder) => {
      const { waitMs, timeoutMs } = timesOfCall(clock.monotonicMs(), options.deadlineAt);
      const { position } = this.#part(partition);
      const request = { ...viewsName(name, bounds), partition, position, keys, bytesMax, timeoutMs };
      const outcome = await views.lookUp(holder, { ...request, account: options.account }, waitMs);
      return outcome === undefined ? this.#lose(partition, true) : this.#takeFromView(partition, outcome);
    });
    return fromView ?? this.#lookUpAtLeader(partition, keys.slice(0, singleReadsMax), options);
  }

  /**
   * Keeps the views for another period, and opens the lost ones again. It also advances the positions of unchanged
   * ranges, so that the log still reaches back to them when a view is lost. Resolves with any failure.
   */
  async renew(deadlineAt: number): Promise<KvOutcome | undefined> {
    const { views, clock } = this.#ports;
    const { name, bounds } = this.instant;
    const { waitMs } = timesOfCall(clock.monotonicMs(), deadlineAt);
    const renewAt = async (holder: NodeId | undefined, held: readonly InstantPart[]): Promise<void> => {
      const parts = held.map(({ partition, position }) => ({ partition, position }));
      const positions = holder && (await views.renew(holder, { ...viewsName(name, bounds), parts }, waitMs));
      for (const [at, { partition }] of held.entries()) {
        const position = positions?.[at];
        if (!position) this.#lose(partition, false);
        else {
          this.#withoutView.delete(partition);
          this.#update(partition, { position, holder });
        }
      }
    };
    const byHolder = Map.groupBy(this.#parts.values(), ({ holder }) => holder);
    await Promise.all(byHolder.entries().map(([holder, held]) => renewAt(holder, held)));
    return this.#reopen(deadlineAt);
  }

  async #readShared(reads: readonly RangeRequest[], options: SharedReadOptions): Promise<SharedOutcomes> {
    if (this.#isPointless(reads)) return [];
    if (this.#options.owner === undefined) {
      const checked = reads.map((read) => this.#withSince(read));
      const outcomes = await this.#ports.backend.readShared(checked, options);
      return reads.map(({ partition }, at) => outcomes[at] && this.#takeFromLeader(partition, outcomes[at]));
    }
    const outcomes = new Map<RangeRequest, KvOutcome | undefined>();
    const readAt = async (holder: NodeId | undefined, held: readonly RangeRequest[]): Promise<void> => {
      const found = holder === undefined ? [] : await this.#readViews(holder, held, options);
      for (const [at, read] of held.entries()) outcomes.set(read, found[at]);
    };
    const byHolder = Map.groupBy(reads, ({ partition }) => this.#holderOf(partition));
    await Promise.all(byHolder.entries().map(([holder, held]) => readAt(holder, held)));
    return reads.map((read) => outcomes.get(read));
  }

  async #execute(read: RangeRequest, options: RequestOptions): Promise<KvOutcome> {
    const { partition } = read;
    if (this.#isPointless([read])) return { type: 'conflict', partition };
    const readView = async (holder: NodeId) => (await this.#readViews(holder, [read], options))[0];
    const fromView = await this.#fromView(partition, options, readView);
    return (
      fromView ?? this.#takeFromLeader(partition, await this.#ports.backend.execute(this.#withSince(read), options))
    );
  }

  /** After a change, only the first read of each partition is still made: the next attempt needs its position. */
  #isPointless(reads: readonly RangeRequest[]): boolean {
    return this.hasChanged && reads.every(({ partition }) => this.#read.has(partition));
  }

  /** `read` resolves with undefined if it gets no outcome. So does this, if the leader must serve the partition. */
  async #fromView(
    partition: PartitionId,
    { deadlineAt }: ViewReadLimits,
    read: (holder: NodeId) => Promise<KvOutcome | undefined>,
  ): Promise<KvOutcome | undefined> {
    for (let attempts = 0; attempts < 2; attempts += 1) {
      while (this.#withoutView.get(partition) === 'lost') {
        const failure = await this.#reopen(deadlineAt);
        if (failure !== undefined) return failure;
      }
      const holder = this.#holderOf(partition);
      if (holder === undefined) {
        if (this.#slowHolders.has(this.#part(partition).holder)) break;
        return undefined;
      }
      const outcome = await read(holder);
      if (outcome !== undefined) return outcome;
    }
    const detail = 'the node that holds the snapshot is too slow to read it within the timeout';
    return { type: 'overloaded', partition, detail, retryAfterMs: 0 };
  }

  async #readViews(
    holder: NodeId,
    reads: readonly RangeRequest[],
    { deadlineAt, account, bytesEach = Infinity }: SharedReadOptions,
  ): Promise<SharedOutcomes> {
    const { views, clock, frameBytesMax } = this.#ports;
    const { name, bounds } = this.instant;
    const { waitMs, timeoutMs: remainingMs } = timesOfCall(clock.monotonicMs(), deadlineAt);
    const bytesMax = Math.min(frameBytesMax, reads.length * bytesEach);
    const shared = { reads: reads.map((read) => this.#withSince(read)), termStamp: 0, remainingMs, bytesMax, account };
    const response = await views.read(holder, { views: viewsName(name, bounds), shared }, waitMs);
    return reads.map(({ partition }, at) => {
      if (response === undefined) return this.#lose(partition, true);
      const outcome = response.outcomes[at];
      return outcome && this.#takeFromView(partition, outcome);
    });
  }

  async #lookUpAtLeader(
    partition: PartitionId,
    keys: readonly Uint8Array[],
    options: ViewReadLimits,
  ): Promise<KvOutcome> {
    const { splits } = this.#part(partition);
    const one = { reverse: false, keysOnly: false, limit: 1, bytesMax: 0, markLeased: true } as const;
    const routing = { route: 'forward', hops: 0, ...options } as const;
    const outcomes = await Promise.all(
      keys.map((key) => {
        const range = { from: key, to: successor(key), ...one };
        return this.#execute({ type: 'range', partition, splits, range }, routing);
      }),
    );
    const values: KeyValue[] = [];
    for (const outcome of outcomes) {
      if (outcome.type !== 'values') return outcome;
      values.push(...outcome.page.values);
    }
    const first = outcomes[0] as Extract<KvOutcome, { type: 'values' }>;
    return { ...first, page: { values, moreAfter: undefined, counted: keys.length } };
  }

  #takeFromView(partition: PartitionId, outcome: KvOutcome): KvOutcome | undefined {
    if (outcome.type === 'partition_stopped') return this.#lose(partition, false);
    const checked = outcome.type === 'values' ? outcome.page.checked : undefined;
    if (checked !== undefined) {
      const { generation, index, logTime } = checked;
      this.#update(partition, { position: { generation, index, logTime } });
    }
    return outcome;
  }

  #takeFromLeader(partition: PartitionId, outcome: KvOutcome): KvOutcome {
    const { owner, onPosition } = this.#options;
    // The log of a parent does not show the changes of its child.
    if (isMoved(outcome) && owner !== undefined) this.hasChanged = true;
    if (outcome.type !== 'values') return outcome;
    const { checked } = outcome.page;
    const isFirst = !this.#read.has(partition);
    this.#read.add(partition);
    if (checked !== undefined) onPosition(partition, checked);
    if (checked?.isUnchanged === true) return outcome;
    // Any linearizable read of a lone partition is an instant.
    if (checked !== undefined && isFirst && owner === undefined && this.#parts.size === 1) {
      const { generation, index, logTime } = checked;
      this.#update(partition, { position: { generation, index, logTime } });
      return outcome;
    }
    this.hasChanged = true;
    // Safety: a stream would send the chunk before its caller could discard it.
    return owner === undefined ? outcome : { type: 'conflict', partition };
  }

  /** The instant keeps the holder, which may only be unreachable for a moment. */
  #lose(partition: PartitionId, isUnanswered: boolean): undefined {
    const { holder } = this.#part(partition);
    this.#withoutView.set(partition, 'lost');
    if (isUnanswered && holder !== undefined && this.#ports.views.isConnected(holder)) this.#slowHolders.add(holder);
    else this.#slowHolders.delete(holder);
    return undefined;
  }

  #reopen(deadlineAt: number): Promise<KvOutcome | undefined> {
    return (this.#reopening ??= this.#openLost(deadlineAt).finally(() => (this.#reopening = undefined)));
  }

  async #openLost(deadlineAt: number): Promise<KvOutcome | undefined> {
    const { owner = '' } = this.#options;
    const lost = [...this.#parts.values()].filter(({ partition }) => this.#withoutView.get(partition) === 'lost');
    const parts = lost.map(({ partition, splits, position }) => ({ partition, splits, since: position }));
    const results = await openViews(this.#ports, { ...this.instant, owner, parts, deadlineAt });
    if (!(results instanceof Map)) return results;
    for (const [partition, { type, position, holder }] of results) {
      if (type !== 'opened') this.#withoutView.set(partition, 'absent');
      else {
        this.#withoutView.delete(partition);
        this.#update(partition, { position, holder });
      }
    }
    return undefined;
  }

  #withSince(read: RangeRequest): RangeRequest {
    return { ...read, since: this.#part(read.partition).position };
  }

  #holderOf(partition: PartitionId): NodeId | undefined {
    return this.#withoutView.has(partition) ? undefined : this.#part(partition).holder;
  }

  #part(partition: PartitionId): InstantPart {
    return this.#parts.get(partition) as InstantPart;
  }

  #update(partition: PartitionId, change: Partial<InstantPart>): void {
    this.#parts.set(partition, { ...this.#part(partition), ...change });
  }
}
