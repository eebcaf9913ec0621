/**
 * The views that this node holds for readers, and the limits on them. Closing a view is always safe: its reader then
 * continues at the leader, for as long as the keys that it still needs are unchanged.
 *
 * So a limit never refuses a new view. It closes the one that was used least recently, among those of the token that
 * has the most. Abandoned snapshots thus go first, and one token cannot displace the few snapshots of another.
 */
import { snapshotLimits } from '../../../api/limits.ts';
import type { Clock } from '../../../base/clock.ts';
import type { OpenedView } from '../../../cluster/replica/pending.ts';
import { isWithin, type KeyBounds } from '../../../core/kv/key-bounds.ts';
import type { StatePosition } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';

export interface ViewRegistryPorts {
  readonly clock: Clock;
  /** The free space above the reserve, or Infinity if it is unknown. */
  readonly spareDiskBytes: () => number;
  readonly isDiskLow: () => boolean;
}

export interface NewView extends OpenedView {
  /** The name of its instant. */
  readonly id: string;
  /** The id of the token that it counts against. */
  readonly owner: string;
  readonly bounds: KeyBounds;
  /** A state whose keys within `bounds` it shows. */
  readonly position: StatePosition;
}

export interface HeldView extends NewView {
  /** Monotonic ms. */
  readonly openedAt: number;
}

interface ViewCosts {
  count: number;
  /** As of the last sweep. */
  pinnedBytes: number;
}

/** The holdings of one token, and the sums of their costs. */
interface OwnedViews extends ViewCosts {
  /** The least recently used first. */
  readonly holdings: Set<Holding>;
}

/** The views of one instant. */
interface Holding extends ViewCosts {
  readonly id: string;
  readonly owner: string;
  readonly views: Map<PartitionId, HeldView[]>;
  /** Monotonic ms. */
  readonly openedAt: number;
  usedAt: number;
  /** Set by the first sweep that finds one of its views pinned. */
  pinned: { readonly at: number; readonly spareDiskBytes: number } | undefined;
}

export type CloseCause = 'idle' | 'age' | 'count' | 'memory' | 'disk';

const sweepMs = 1000;

export class ViewRegistry {
  /** The instants whose views were closed without a release. */
  readonly closed: Record<CloseCause, number> = { idle: 0, age: 0, count: 0, memory: 0, disk: 0 };
  readonly #ports: ViewRegistryPorts;
  readonly #holdings = new Map<string, Holding>();
  readonly #byOwner = new Map<string, OwnedViews>();
  #views = 0;
  #cancelSweep: (() => void) | undefined;
  #stopped = false;

  constructor(ports: ViewRegistryPorts) {
    this.#ports = ports;
  }

  get openViews(): number {
    return this.#views;
  }

  add(view: NewView): void {
    if (this.#stopped) return view.view.close();
    const { clock } = this.#ports;
    const { id, owner } = view;
    const openedAt = clock.monotonicMs();
    const holding = this.#holdings.getOrInsertComputed(id, () => {
      return { id, owner, views: new Map(), openedAt, usedAt: openedAt, count: 0, pinnedBytes: 0, pinned: undefined };
    });
    holding.views.getOrInsert(view.origin.partition, []).push({ ...view, openedAt });
    holding.count += 1;
    this.#ownerOf(holding).count += 1;
    this.#views += 1;
    this.#use(holding);
    while (this.#views > snapshotLimits.viewsMax) this.#closeLeastUsed('count', 'count');
    this.#cancelSweep ??= clock.after(sweepMs, () => this.#sweep());
  }

  /**
   * The view that shows `bounds` as they were at `position`. Finding one renews all views of its instant.
   *
   * Safety: the name alone is not enough. A delayed request can open a later state under the same name, and a view that
   * was opened again may cover only the rest of a scan.
   */
  find(id: string, partition: PartitionId, bounds: KeyBounds, position: StatePosition): HeldView | undefined {
    const holding = this.#holdings.get(id);
    const found = holding?.views.get(partition)?.find((held) => shows(held, position) && isWithin(bounds, held.bounds));
    if (holding !== undefined && found !== undefined) this.#use(holding);
    return found;
  }

  release(id: string): void {
    const holding = this.#holdings.get(id);
    if (holding === undefined) return;
    this.#holdings.delete(id);
    const owned = this.#ownerOf(holding);
    owned.holdings.delete(holding);
    owned.count -= holding.count;
    owned.pinnedBytes -= holding.pinnedBytes;
    if (owned.holdings.size === 0) this.#byOwner.delete(holding.owner);
    this.#views -= holding.count;
    for (const { view } of viewsOf(holding)) view.close();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelSweep?.();
    for (const id of this.#holdings.keys()) this.release(id);
  }

  #use(holding: Holding): void {
    holding.usedAt = this.#ports.clock.monotonicMs();
    const { holdings } = this.#ownerOf(holding);
    holdings.delete(holding);
    holdings.add(holding);
  }

  #ownerOf({ owner }: Holding): OwnedViews {
    return this.#byOwner.getOrInsertComputed(owner, () => ({ holdings: new Set(), count: 0, pinnedBytes: 0 }));
  }

  #sweep(): void {
    const { clock, spareDiskBytes } = this.#ports;
    const now = clock.monotonicMs();
    let pinnedBytes = 0;
    for (const holding of this.#holdings.values()) {
      const bytes = viewsOf(holding).reduce((sum, { view }) => sum + (view.pinnedBytes ?? 0), 0);
      this.#ownerOf(holding).pinnedBytes += bytes - holding.pinnedBytes;
      holding.pinnedBytes = bytes;
      if (holding.pinnedBytes > 0) holding.pinned ??= { at: now, spareDiskBytes: spareDiskBytes() };
      const cause = this.#causeToClose(holding, now);
      if (cause === undefined) pinnedBytes += holding.pinnedBytes;
      else this.#close(holding, cause);
    }
    while (pinnedBytes > snapshotLimits.memoryBytesMax) {
      pinnedBytes -= this.#closeLeastUsed('memory', 'pinnedBytes');
    }
    this.#cancelSweep = this.#holdings.size === 0 ? undefined : clock.after(sweepMs, () => this.#sweep());
  }

  #causeToClose({ openedAt, usedAt, pinned }: Holding, now: number): CloseCause | undefined {
    const { spareDiskBytes, isDiskLow } = this.#ports;
    if (now - usedAt >= snapshotLimits.idleMsMax) return 'idle';
    if (now - openedAt >= snapshotLimits.ageMsMax) return 'age';
    if (pinned === undefined || now - pinned.at < snapshotLimits.lowDiskMsMax) return undefined;
    // A pinned view retains the overwritten data of all partitions of the node. How much that is, only the disk shows.
    return isDiskLow() || spareDiskBytes() < pinned.spareDiskBytes / 2 ? 'disk' : undefined;
  }

  /** Returns the cost of what it has closed. Some holding must have such a cost. */
  #closeLeastUsed(cause: CloseCause, cost: keyof ViewCosts): number {
    const { holdings } = this.#byOwner.values().reduce((most, one) => (one[cost] > most[cost] ? one : most));
    const holding = holdings.values().find((one) => one[cost] > 0) as Holding;
    this.#close(holding, cause);
    return holding[cost];
  }

  #close({ id }: Holding, cause: CloseCause): void {
    this.closed[cause] += 1;
    this.release(id);
  }
}

/** The latest state whose keys the view shows. */
export function latestPosition({ position, view }: HeldView): StatePosition {
  return { generation: position.generation, index: view.unchangedThrough, logTime: position.logTime };
}

function shows({ position: own, view }: HeldView, { generation, index, logTime }: StatePosition): boolean {
  return (
    generation === own.generation && logTime === own.logTime && index >= own.index && index <= view.unchangedThrough
  );
}

function viewsOf({ views }: Holding): IteratorObject<HeldView> {
  return views.values().flatMap((held) => held);
}
