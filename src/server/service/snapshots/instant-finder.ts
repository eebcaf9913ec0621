/**
 * Finds an instant for a range: a position in each partition, such that the partitions had those states at one moment.
 * It takes the first of these ways that succeeds, and only the last one delays a write.
 *
 * 1. A *trial* takes positions that this node knows to be committed, and reads at the leaders, which report whether the
 *    keys are unchanged since. A read that needs no more than that opens no view.
 * 2. The leaders open views of the whole range, if it is unchanged since such positions.
 * 3. The reader joins a cut (`shared-cuts.ts`).
 *
 * Safety of 1 and 2: take the moment after the positions were chosen and before the first request was sent. Each
 * position was committed before it, and each linearizable read happens after it. A key that is unchanged between the two
 * had its value at that moment. No transaction is half visible: a share that is not applied yet holds its lock, for
 * which the read waits, and its write then counts as a change.
 *
 * A range within one partition needs no agreement, so any state without locks in the range will do.
 */
import { sleep } from '../../../base/clock.ts';
import type { KvOutcome } from '../../../cluster/routing/requests.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { StatePosition } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Layout } from '../layout.ts';
import { partitionsOf, partitionsOfKey } from '../scan/mark.ts';
import type { Instant, InstantPart } from './instant.ts';
import { InstantReader, unknownPosition } from './instant-reader.ts';
import { openViews, type InstantPorts } from './open-views.ts';

export interface InstantRequest {
  /** The token that the views count against. */
  readonly owner: string;
  readonly deadlineAt: number;
}

/** The second round starts from the positions that the first has just seen. */
const openRoundsMax = 2;
/** A reader joins again after this time, because the node that takes the cuts may be frozen. */
const cutWaitMsMax = 2000;
const retryDelayMs = 20;

export class InstantFinder {
  /** The instants that were found, by the way. */
  readonly counts = { unchanged: 0, views: 0, cut: 0 };
  readonly #ports: InstantPorts;
  /** The position that each leader has reported last. This node may have no replica, or one that lags. */
  readonly #reported = new Map<PartitionId, StatePosition>();

  constructor(ports: InstantPorts) {
    this.#ports = ports;
  }

  readonly notePosition = (partition: PartitionId, position: StatePosition): void => {
    this.#reported.set(partition, position);
  };

  trial(bounds: KeyBounds): InstantReader {
    const layout = this.#ports.backend.layout();
    const instant = { name: '', bounds, parts: this.#recentParts(layout, bounds) };
    return new InstantReader(this.#ports, { instant, layout, owner: undefined, onPosition: this.notePosition });
  }

  /** Opens the views of a trial that has succeeded so far. Undefined if the rest of its range has changed. */
  keep(trial: Instant, request: InstantRequest): Promise<Instant | KvOutcome | undefined> {
    return this.#open(trial, request, false);
  }

  /** Finds an instant and opens its views. */
  async hold(bounds: KeyBounds, request: InstantRequest): Promise<Instant | KvOutcome> {
    const { backend, clock } = this.#ports;
    for (;;) {
      for (let round = 0; round < openRoundsMax; round += 1) {
        const parts = this.#recentParts(backend.layout(), bounds);
        const opened = await this.#open({ bounds, parts }, request, parts.length === 1);
        if (opened !== undefined) return opened;
      }
      const parts = this.#recentParts(backend.layout(), bounds);
      const { partition } = parts[0] as InstantPart;
      const cut = parts.length > 1 ? await this.#joinCut(partition, bounds, request) : undefined;
      if (cut !== undefined) return cut;
      if (clock.monotonicMs() + 2 * retryDelayMs >= request.deadlineAt) return noInstant(partition);
      await sleep(clock, retryDelayMs);
    }
  }

  /** With `takesAnyState`, the parts' positions are ignored. */
  async #open(
    { bounds, parts }: Omit<Instant, 'name'>,
    { owner, deadlineAt }: InstantRequest,
    takesAnyState: boolean,
  ): Promise<Instant | KvOutcome | undefined> {
    const { views } = this.#ports;
    const name = views.drawId();
    const wanted = parts.map(({ partition, splits, position: { generation, index, logTime } }) => {
      return { partition, splits, since: takesAnyState ? null : { generation, index, logTime } };
    });
    const results = await openViews(this.#ports, { name, bounds, owner, parts: wanted, deadlineAt });
    if (!(results instanceof Map)) {
      views.release([name]);
      return results;
    }
    const kept: InstantPart[] = [];
    for (const part of parts) {
      const { type, position, holder } = results.get(part.partition) ?? { type: 'changed', position: unknownPosition };
      if (type !== 'opened') this.notePosition(part.partition, position);
      // Without a view, each chunk is checked by itself. A stalled lock then fails only the page that reaches it. With
      // several partitions a cut is better, because it needs the locks' transactions only to be decided or not.
      const needsNoView = type === 'unreachable' || (type === 'locked' && parts.length === 1);
      const found = type === 'opened' || takesAnyState ? position : part.position;
      if (type === 'opened' || (needsNoView && found !== unknownPosition))
        kept.push({ ...part, position: found, holder });
    }
    if (kept.length < parts.length) {
      views.release([name], new Set(kept.flatMap(({ holder }) => holder ?? [])));
      return undefined;
    }
    this.counts.views += 1;
    return { name, bounds, parts: kept };
  }

  async #joinCut(first: PartitionId, bounds: KeyBounds, request: InstantRequest): Promise<Instant | undefined> {
    const { backend, views, clock, farthestMs } = this.#ports;
    const node = backend.leaderOf(first);
    const travelMs = retryDelayMs + (farthestMs?.() ?? 0);
    const timeoutMs = Math.floor(Math.min(cutWaitMsMax, request.deadlineAt - clock.monotonicMs() - 2 * travelMs));
    if (node === undefined || timeoutMs <= 0) return undefined;
    const wanted = { from: bounds.from, to: bounds.to ?? null, owner: request.owner, timeoutMs };
    const cut = await views.cut(node, wanted, timeoutMs + 2 * travelMs);
    if (!cut) return undefined;
    this.counts.cut += 1;
    return { ...cut, bounds };
  }

  #recentParts(layout: Layout, bounds: KeyBounds): InstantPart[] {
    const partitions = partitionsOf(layout, bounds);
    return (partitions.length > 0 ? partitions : partitionsOfKey(layout, bounds.from)).map(({ id, splits = 0 }) => {
      const position = partitions.length > 1 ? this.#recentPosition(id) : unknownPosition;
      return { partition: id, splits, position, holder: undefined };
    });
  }

  #recentPosition(partition: PartitionId): StatePosition {
    const local = this.#ports.views.localPosition(partition) ?? unknownPosition;
    const reported = this.#reported.get(partition) ?? unknownPosition;
    return (reported.generation - local.generation || reported.index - local.index) > 0 ? reported : local;
  }
}

export function noInstant(partition: PartitionId): KvOutcome {
  const detail =
    'the keys keep changing, and writes could not be paused for a snapshot within the timeout; ' +
    'retry, raise the timeout, or read with consistency=latest';
  return { type: 'overloaded', partition, detail, retryAfterMs: 0, awaitsCut: true };
}
