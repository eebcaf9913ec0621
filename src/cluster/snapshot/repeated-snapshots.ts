/**
 * Tracks the replicas that need another snapshot before they have caught up from the last one. Each of those transfers
 * succeeds, but the repair or move gets nowhere.
 */
import type { Clock } from '../../base/clock.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { LogIndex, ProgressStatus } from '../../core/raft/types.ts';
import { keyOf } from './kept-snapshots.ts';
import type { SnapshotTarget } from './transfer-link.ts';

/** A group as its local leader sees it. */
interface Followers {
  readonly lastIndex: LogIndex;
  readonly progress: readonly Pick<ProgressStatus, 'replicaId' | 'state' | 'matchIndex'>[];
}

interface Lagging {
  readonly target: SnapshotTarget;
  /** The snapshots that it has installed since it was last up to date. */
  installed: number;
  /** The number of the snapshot that it has asked for last. */
  needed: number;
  /** The end of the leader's log at the last check. */
  goal: number;
  cancelCheck: () => void;
}

const checkIntervalMs = 1000;

export class RepeatedSnapshots {
  readonly #clock: Clock;
  readonly #followersOf: (partition: PartitionId) => Followers | undefined;
  readonly #byReplica = new Map<string, Lagging>();

  constructor(clock: Clock, followersOf: (partition: PartitionId) => Followers | undefined) {
    this.#clock = clock;
    this.#followersOf = followersOf;
  }

  /** The replicas that have needed a second snapshot, until they catch up. */
  all(): readonly SnapshotTarget[] {
    return this.#repeated().map(({ target }) => target);
  }

  describe(partition: PartitionId, to: NodeId): string | undefined {
    const { needed } =
      this.#repeated().find(({ target }) => target.partition === partition && target.to.nodeId === to) ?? {};
    if (needed === undefined) return undefined;
    return (
      `the replica has needed ${needed} snapshots in a row, because the leader's log moves on before it catches up; ` +
      "check its link and disk, and the leader's free space"
    );
  }

  /** Returns whether this is the first attempt at a repeated snapshot. */
  started(target: SnapshotTarget): boolean {
    const lagging = this.#byReplica.get(keyOf(target));
    if (lagging === undefined || lagging.needed > lagging.installed) return false;
    lagging.needed += 1;
    return true;
  }

  installed(target: SnapshotTarget): void {
    const known = this.#byReplica.get(keyOf(target));
    if (known !== undefined) {
      known.installed = known.needed;
      return;
    }
    const lagging = { target, installed: 1, needed: 1, goal: Infinity, cancelCheck: () => undefined };
    this.#byReplica.set(keyOf(target), lagging);
    this.#check(lagging);
  }

  /** Without a partition, it forgets all. */
  forget(partition?: PartitionId): void {
    for (const [key, { target, cancelCheck }] of this.#byReplica) {
      if (partition !== undefined && target.partition !== partition) continue;
      cancelCheck();
      this.#byReplica.delete(key);
    }
  }

  #repeated(): readonly Lagging[] {
    return [...this.#byReplica.values()].filter(({ needed }) => needed > 1);
  }

  /** Under steady writes, a follower that keeps up is still never quite at the end of the log. */
  #check(lagging: Lagging): void {
    const { partition, to } = lagging.target;
    const group = this.#followersOf(partition);
    const follower = group?.progress.find(({ replicaId }) => replicaId === to.replicaId);
    const hasCaughtUp = follower?.state === 'replicate' && follower.matchIndex >= lagging.goal;
    if (group === undefined || follower === undefined || hasCaughtUp) {
      this.#byReplica.delete(keyOf(lagging.target));
      return;
    }
    lagging.goal = group.lastIndex;
    lagging.cancelCheck = this.#clock.after(checkIntervalMs, () => this.#check(lagging));
  }
}
