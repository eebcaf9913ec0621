/**
 * A sample of the calls that this node has received in the last minute, and its open watches. Only the node that
 * receives a call counts it, so a forwarded call keeps its caller and counts once.
 *
 * A table of counters would have to fix its groups, such as key prefixes, beforehand, and build a key's name for every
 * call. A report instead merges the samples of all nodes, and only then groups them.
 */
import { topLimits } from '../../../api/limits.ts';
import { asBuffer } from '../../../base/bytes.ts';
import type { Clock } from '../../../base/clock.ts';
import { callerText, programOf, type CallerId } from './caller.ts';
import { PrioritySample, type Scaled } from './priority-sample.ts';

export const measures = ['calls', 'read', 'written', 'cost', 'refusals', 'watches'] as const;
export type Measure = (typeof measures)[number];

/** `read` and `written` are the bytes of keys and values. `cost` is in the units of the scheduler. */
export interface CallUsage<Name = string> extends Readonly<Record<Measure, number>> {
  readonly caller: CallerId;
  readonly operation: string;
  readonly target: 'key' | 'prefix' | 'none';
  /** The key or the prefix. As text it is latin1. */
  readonly name: Name;
  /** The width of the transaction that this is a part of, or 0. */
  readonly transactionKeys: number;
}

export interface UsageQuery {
  readonly lastMs: number;
  /** In latin1. */
  readonly prefix: string;
  /** Token ids, addresses, clients or programs, of which one must match. Empty for all callers. */
  readonly callers: readonly string[];
  readonly writesOnly: boolean;
  /** Applies to the calls, and again to the watches. */
  readonly samplesMax: number;
}

/** Each kind has its own sample, so that a flood of reads or overwrites does not hide a prefix that grows slowly. */
export type UsageKind = 'insert' | 'write' | 'other';

interface Interval {
  readonly endMs: number;
  readonly samples: Readonly<Record<UsageKind, PrioritySample<{ readonly atMs: number; readonly usage: CallUsage }>>>;
}

const intervalMs = 5000;
const samplesPerInterval = 512;
/** A longer key is kept as a prefix. */
export const nameBytesMax = 256;

export class RecentCalls {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #random: () => number;
  /** Newest first. */
  #intervals: Interval[] = [];
  /** By caller and target. `watch.watchersMax` bounds it. */
  readonly #watches = new Map<string, { readonly usage: CallUsage; count: number }>();

  constructor(clock: Pick<Clock, 'monotonicMs'>, random: () => number) {
    this.#clock = clock;
    this.#random = random;
  }

  /** The cost must be positive. It runs for every operation. */
  add(kind: UsageKind, usage: CallUsage<Uint8Array>): void {
    const atMs = this.#clock.monotonicMs();
    const newest = this.#intervals[0];
    const { samples } = newest !== undefined && atMs < newest.endMs ? newest : this.#beginInterval(atMs);
    samples[kind].offer(usage.cost, () => ({ atMs, usage: withOwnName(usage) }));
  }

  /** Counts a watch until the returned function is called, which must happen once. */
  openWatch(watch: CallUsage<Uint8Array>): () => void {
    const usage = withOwnName(watch);
    const id = `${callerText(usage.caller)} ${usage.target} ${usage.name}`;
    const open = this.#watches.getOrInsertComputed(id, () => ({ usage, count: 0 }));
    open.count += 1;
    return () => {
      open.count -= 1;
      if (open.count === 0) this.#watches.delete(id);
    };
  }

  /** A sample of a sample is unbiased too, with the product of the scales. */
  select(query: UsageQuery): Scaled<CallUsage>[] {
    const sinceMs = this.#clock.monotonicMs() - query.lastMs;
    const calls = new PrioritySample<Scaled<CallUsage>>(query.samplesMax, this.#random);
    for (const { samples } of this.#intervals.filter(({ endMs }) => endMs > sinceMs)) {
      for (const { item, scale } of Object.values(samples).flatMap((sample) => sample.items())) {
        const { atMs, usage } = item;
        if (atMs > sinceMs && matches(usage, query)) calls.offer(usage.cost, () => ({ item: usage, scale }));
      }
    }
    const watches = new PrioritySample<CallUsage>(query.samplesMax, this.#random);
    for (const { usage, count } of this.#watches.values()) {
      if (matches(usage, query)) watches.offer(count, () => ({ ...usage, watches: count }));
    }
    const rescaled = calls.items().map(({ item: first, scale }) => ({ item: first.item, scale: first.scale * scale }));
    return [...rescaled, ...watches.items()];
  }

  #beginInterval(nowMs: number): Interval {
    for (const sample of Object.values(this.#intervals[0]?.samples ?? {})) sample.trim();
    const empty = (): Interval['samples'][UsageKind] => new PrioritySample(samplesPerInterval, this.#random);
    const interval = { endMs: nowMs + intervalMs, samples: { insert: empty(), write: empty(), other: empty() } };
    this.#intervals = [interval, ...this.#intervals.filter(({ endMs }) => endMs > nowMs - topLimits.lastMsMax)];
    return interval;
  }
}

/** The name is copied, because a key may be a view of a whole request. */
function withOwnName(usage: CallUsage<Uint8Array>): CallUsage {
  const target = usage.name.length > nameBytesMax ? 'prefix' : usage.target;
  return { ...usage, target, name: asBuffer(usage.name).toString('latin1', 0, nameBytesMax) };
}

function matches({ caller, name, written }: CallUsage, { prefix, callers, writesOnly }: UsageQuery): boolean {
  const isCaller = (one: string): boolean =>
    [caller.tokenId, caller.address, caller.client, programOf(caller)].includes(one);
  return name.startsWith(prefix) && (!writesOnly || written > 0) && (callers.length === 0 || callers.some(isCaller));
}
