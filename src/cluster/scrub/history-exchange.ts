/**
 * Asks the other replicas about every partition once after a start, and later about those whose scrub seems late.
 * Otherwise a rolling restart would erase the history and hide an overdue scrub, and a replica that missed the end of one
 * would raise a false alarm. An idle node sends nothing after that first round.
 */
import * as v from 'valibot';
import type { Clock } from '../../base/clock.ts';
import type { ScrubConfig } from '../../config/config.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import * as field from '../../network/rpc/fields.ts';
import { tryCall, type Caller } from '../../network/rpc/rpc.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { positionSchema } from './digest-messages.ts';
import type { ScrubHistory, SharedHistory } from './scrub-history.ts';

export interface HistoryExchangeOptions {
  readonly clock: Clock;
  readonly limits: Pick<ScrubConfig, 'everyMs' | 'retryMs' | 'askEveryMs' | 'askTimeoutMs'>;
  readonly request: Caller['request'];
  readonly history: ScrubHistory;
  readonly partitions: () => readonly PartitionId[];
  /** The other nodes of a partition, or none if this node has no replica of it. */
  readonly peersOf: (partition: PartitionId) => readonly NodeId[];
  readonly onFailure: (error: unknown) => void;
}

/** A history with ages in place of times, because clocks differ. */
const agesSchema = v.object({
  partition: field.partitionId,
  keptMs: field.count,
  endedMs: v.nullable(field.count),
  position: field.orNull(positionSchema),
  positionMs: field.count,
});
type HistoryAges = Infer<typeof agesSchema>;

/** A position holds a key, and a response must fit in a frame. */
const partitionsPerCallMax = 64;
/** A scrub is late after this many intervals, well before it is overdue. */
const lateFactor = 1.5;
/** The delay between exchanges doubles up to this fraction of `everyMs`. */
const delayFractionMax = 1 / 20;

export const digestHistoryRpc = defineRpc({
  name: 'digest.history',
  request: v.pipe(v.array(field.partitionId), v.maxLength(partitionsPerCallMax)),
  response: field.validItems(agesSchema),
});

export class HistoryExchange {
  readonly #options: HistoryExchangeOptions;
  /** The partitions that this node had at its start, and the peers that have not responded about each. */
  #unasked: Map<PartitionId, Set<NodeId>> | undefined;
  #cancelTimer: () => void = () => undefined;
  #stopped = false;

  constructor(options: HistoryExchangeOptions) {
    this.#options = options;
  }

  register(server: RpcRegistry): void {
    const { clock, history, peersOf } = this.#options;
    server.register(digestHistoryRpc, (partitions, from) =>
      partitions
        .filter((partition) => peersOf(partition).includes(from))
        .map((partition) => agesOf(partition, history.of(partition), clock.monotonicMs())),
    );
  }

  /** The first exchanges follow each other closely, because a peer may be the next to restart. */
  start(): void {
    const { everyMs, askEveryMs } = this.#options.limits;
    if (everyMs > 0) this.#exchangeAfter(askEveryMs / 4);
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelTimer();
  }

  #exchangeAfter(delayMs: number): void {
    if (this.#stopped) return;
    const { clock, limits, onFailure } = this.#options;
    const nextMs = Math.min(2 * delayMs, Math.max(limits.retryMs, limits.everyMs * delayFractionMax));
    this.#cancelTimer = clock.after(delayMs, () => {
      this.#exchange().then(() => this.#exchangeAfter(nextMs), onFailure);
    });
  }

  async #exchange(): Promise<void> {
    const { clock, limits, history, partitions, peersOf } = this.#options;
    const lateIfEndedBy = clock.monotonicMs() - lateFactor * limits.everyMs;
    const byPeer = new Map<NodeId, PartitionId[]>();
    this.#unasked ??= new Map(partitions().map((partition) => [partition, new Set(peersOf(partition))]));
    for (const partition of partitions()) {
      const { endedAt, keptSince } = history.of(partition);
      const isLate = (endedAt ?? keptSince) <= lateIfEndedBy;
      const unasked = endedAt === undefined ? this.#unasked.get(partition) : undefined;
      for (const peer of peersOf(partition).filter((one) => isLate || unasked?.has(one) === true)) {
        byPeer.getOrInsert(peer, []).push(partition);
      }
    }
    await Promise.all([...byPeer].map(([peer, asked]) => this.#ask(peer, asked)));
  }

  async #ask(peer: NodeId, partitions: readonly PartitionId[]): Promise<void> {
    const { clock, limits, history } = this.#options;
    for (let at = 0; at < partitions.length && !this.#stopped; at += partitionsPerCallMax) {
      const asked = partitions.slice(at, at + partitionsPerCallMax);
      const askedAt = clock.monotonicMs();
      const response = await tryCall(this.#options, peer, digestHistoryRpc, asked, limits.askTimeoutMs);
      if (response === undefined) return;
      for (const partition of asked) this.#unasked?.get(partition)?.delete(peer);
      for (const ages of response) history.merge(ages.partition, timesOf(ages, askedAt, clock.monotonicMs()));
    }
  }
}

/** Rounds in the same directions as `timesOf`. */
function agesOf(partition: PartitionId, { keptSince, endedAt, position }: SharedHistory, now: number): HistoryAges {
  return {
    partition,
    keptMs: Math.floor(now - keptSince),
    endedMs: endedAt === undefined ? null : Math.ceil(now - endedAt),
    position: position === undefined ? null : { from: position.from, bytesLeft: position.bytesLeft },
    positionMs: position === undefined ? 0 : Math.ceil(now - position.reachedAt),
  };
}

/** Each time errs towards the side that loses a merge, so that passing it back and forth does not shift it. */
function timesOf(ages: HistoryAges, askedAt: number, answeredAt: number): SharedHistory {
  const { keptMs, endedMs, position, positionMs } = ages;
  return {
    keptSince: answeredAt - keptMs,
    endedAt: endedMs === null ? undefined : askedAt - endedMs,
    position: position === null ? undefined : { ...position, reachedAt: askedAt - positionMs },
  };
}
