/** A node's side of a snapshot: it opens views of the partitions that it leads, and serves reads from its views. */
import { sleep, type Clock } from '../../../base/clock.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import type { ViewResult } from '../../../cluster/replica/pending.ts';
import { Deadlines } from '../../../cluster/routing/deadlines.ts';
import type { StampedRead } from '../../../cluster/routing/local-replicas.ts';
import { ReadResults } from '../../../cluster/routing/read-results.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { ReadRequest, SharedResponse } from '../../../cluster/routing/shared-read-messages.ts';
import { nodeAccount } from '../../../cluster/scheduler/account.ts';
import type { RangeRead, RangeSlots } from '../../../cluster/scheduler/range-queue.ts';
import type { PeerStamp } from '../../../cluster/stamps/confirmers.ts';
import type { Config } from '../../../config/config.ts';
import { isKeyWithin, isWithin } from '../../../core/kv/key-bounds.ts';
import type { KeyValue, RangePage, StatePosition } from '../../../core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import {
  boundsIn,
  type LookUpRequest,
  type OpenRequest,
  type OpenResult,
  type RenewRequest,
  type ViewReadRequest,
  type ViewsName,
} from './messages.ts';
import { latestPosition, type HeldView, type ViewRegistry } from './view-registry.ts';

export interface ViewServerPorts {
  readonly nodeId: NodeId;
  readonly registry: ViewRegistry;
  readonly replica: (partition: PartitionId) => Pick<Replica, 'readWithStamp'> | undefined;
  readonly slots: RangeSlots;
  readonly clock: Clock;
  readonly config: Pick<Config, 'limits' | 'transport' | 'state'>;
  readonly onCorruption: (error: unknown) => void;
}

/** Lookups block the event loop, so they let it run after this time. */
const lookUpSliceMs = 4;

export class ViewServer {
  readonly #ports: ViewServerPorts;
  readonly #deadlines: Deadlines;

  constructor(ports: ViewServerPorts) {
    this.#ports = ports;
    this.#deadlines = new Deadlines(ports.clock, ports.config.limits.deadlineSweepMs);
  }

  open(request: OpenRequest, stamp?: PeerStamp): Promise<OpenResult[]> {
    const deadlineAt = this.#deadlineAfter(request.timeoutMs);
    return Promise.all(request.parts.map((part) => this.#openOne(request, part, { deadlineAt, stamp })));
  }

  renew({ parts, ...views }: RenewRequest): (StatePosition | null)[] {
    return parts.map(({ partition, position }) => {
      const held = this.#find(views, partition, position);
      return held === undefined ? null : latestPosition(held);
    });
  }

  async read({ views, shared: { reads, remainingMs, bytesMax, account } }: ViewReadRequest): Promise<SharedResponse> {
    const { nodeId, config } = this.#ports;
    const deadlineAt = this.#deadlineAfter(remainingMs);
    const { frameBytesMax } = config.transport;
    const counts = { reads: reads.length, expected: reads.length };
    const results = new ReadResults(this.#deadlines, { deadlineAt, bytesMax, frameBytesMax, ...counts });
    for (const [at, read] of reads.entries()) {
      if (read.type !== 'range') results.add(at, undefined);
      else {
        const slot = { account: account ?? nodeAccount, keys: read.range.limit, giveUpAt: deadlineAt };
        this.#readPage(views, read, slot).then((outcome) => results.addIfFits(at, outcome), results.fail);
      }
    }
    return { nodeId, outcomes: await results.done, termStamp: 0 };
  }

  async lookUp(request: LookUpRequest): Promise<KvOutcome> {
    const { clock, config } = this.#ports;
    const { partition, position, keys, account = nodeAccount } = request;
    const held = this.#find(request, partition, position);
    if (held === undefined || !keys.every((key) => isKeyWithin(key, held.bounds))) return gone(partition);
    const giveUpAt = this.#deadlineAfter(request.timeoutMs);
    const bytesMax = Math.min(request.bytesMax, config.transport.frameBytesMax / 2);
    return this.#inSlot(held, { account, keys: keys.length, giveUpAt }, async (isLate) => {
      const values: KeyValue[] = [];
      let bytes = 0;
      let counted = 0;
      let sliceEndsAt = clock.monotonicMs() + lookUpSliceMs;
      for (const key of keys) {
        const found = held.view.lookUp(key);
        if (found !== undefined) {
          bytes += key.length + found.record.value.length + found.record.contentType.length;
          if (bytes > bytesMax && values.length > 0) break;
          values.push(found);
        }
        counted += 1;
        if (clock.monotonicMs() < sliceEndsAt) continue;
        if (isLate()) break;
        await sleep(clock, 0);
        sliceEndsAt = clock.monotonicMs() + lookUpSliceMs;
      }
      return { values, moreAfter: undefined, counted };
    });
  }

  #openOne(
    request: OpenRequest,
    part: OpenRequest['parts'][number],
    { deadlineAt, stamp }: StampedRead,
  ): Promise<OpenResult> {
    const { registry, replica } = this.#ports;
    const { id, owner } = request;
    const bounds = boundsIn(request);
    const since = part.since ?? undefined;
    // Several readers of one snapshot may have lost the same view.
    const held = since && this.#find(request, part.partition, since);
    if (held !== undefined) return Promise.resolve({ type: 'opened', position: latestPosition(held) });
    return new Promise((resolve) => {
      const onResult = (result: ViewResult): void => {
        if (result.type !== 'opened') return resolve(result);
        const position = since ?? result.position;
        registry.add({ id, owner, bounds, position, ...result.opened });
        resolve({ type: 'opened', position });
      };
      const leader = replica(part.partition);
      if (leader === undefined) return resolve(null);
      const query = { type: 'view', bounds, since, splits: part.splits, onResult } as const;
      leader.readWithStamp({ query, deadlineAt, answer: () => resolve(null) }, stamp);
    });
  }

  async #readPage(
    views: ViewsName,
    { partition, range, since }: Extract<ReadRequest, { type: 'range' }>,
    slot: RangeRead,
  ): Promise<KvOutcome> {
    const held = since && this.#find(views, partition, since);
    if (held === undefined || !isWithin(range, held.bounds)) return gone(partition);
    const expiredMax = this.#ports.config.state.sweepItemsMax;
    return this.#inSlot(held, slot, async (isLate) => {
      const { generation, index } = latestPosition(held);
      const { values, moreAfter, counted = 0 } = await held.view.values({ ...range, expiredMax, isLate });
      if (range.countOnly === true) return { values: [], moreAfter, counted: counted + values.length };
      return { values, moreAfter, point: range.reportsPoint && { generation, index } };
    });
  }

  /** A view needs neither a leader nor a quorum, and has no locks. `isLate` is true once half of the time is used. */
  async #inSlot(
    held: HeldView,
    wanted: RangeRead,
    read: (isLate: () => boolean) => Promise<RangePage>,
  ): Promise<KvOutcome> {
    const { slots, clock, onCorruption } = this.#ports;
    const { origin, openedAt, logTimeNow } = held;
    const { partition } = origin;
    const slot = slots.maybeTake(wanted) ?? (await slots.wait(wanted));
    if (typeof slot === 'string') return { type: 'overloaded', partition, detail: slot, retryAfterMs: 0 };
    const halfTimeAt = (clock.monotonicMs() + wanted.giveUpAt) / 2;
    let page: RangePage | undefined;
    try {
      page = await read(() => clock.monotonicMs() > halfTimeAt);
      const logTime = logTimeNow + Math.floor(clock.monotonicMs() - openedAt);
      const checked = { ...latestPosition(held), isUnchanged: true };
      return { type: 'values', origin, page: { ...page, checked }, logTime };
    } catch (error) {
      // Any other error means that the view was closed meanwhile, or that storage has failed, which the node knows.
      if (error instanceof Error && error.name === 'StorageCorruption') onCorruption(error);
      return gone(partition);
    } finally {
      slot.release(page?.moreAfter === undefined ? (page?.values.length ?? 0) : wanted.keys);
    }
  }

  #find(views: ViewsName, partition: PartitionId, position: StatePosition): HeldView | undefined {
    return this.#ports.registry.find(views.id, partition, boundsIn(views), position);
  }

  #deadlineAfter(timeoutMs: number): number {
    const { clock, config } = this.#ports;
    return clock.monotonicMs() + Math.min(timeoutMs, config.limits.requestTimeoutMsMax);
  }
}

function gone(partition: PartitionId): KvOutcome {
  return { type: 'partition_stopped', partition, detail: 'the node no longer has this view' };
}
