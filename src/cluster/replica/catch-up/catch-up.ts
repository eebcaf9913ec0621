/**
 * Lets a leader's followers catch up under any load: it holds the log that they need, and delays the writes that would
 * outrun them. `lagging-follower.ts` decides how much. Safety is not at stake, because it only postpones compactions and
 * writes that were not admitted yet.
 */
import type { Clock } from '../../../base/clock.ts';
import { decodeCommand } from '../../../core/kv/command.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { SnapshotProgress } from '../../../core/ports/snapshot.ts';
import type { Raft } from '../../../core/raft/raft.ts';
import type { LogIndex, ProgressStatus, ReplicaId } from '../../../core/raft/types.ts';
import type { ReplicaLimits } from '../limits.ts';
import { entryOverheadBytes, type LogSizes } from '../log-sizes.ts';
import type { MemberHosts } from '../member-hosts.ts';
import { type PacedWrite, WriteMeter } from '../write/write-meter.ts';
import { type FollowerNeed, LaggingFollower, type LogSpace } from './lagging-follower.ts';

/** What the catch-ups of all groups need from their node. */
export interface CatchUpPorts {
  readonly space: () => LogSpace;
  readonly transferTo: (partition: PartitionId, replicaId: ReplicaId) => SnapshotProgress | undefined;
  /** Called for each write that has to wait. */
  readonly onDelayed: (partition: PartitionId, follower: NodeId | undefined) => void;
  readonly onOutrun: (partition: PartitionId, follower: NodeId | undefined, lagBytes: number) => void;
}

export interface CatchUpOptions {
  readonly partition: PartitionId;
  readonly raft: Pick<Raft, 'status' | 'configuration'>;
  readonly log: LogSizes;
  readonly hosts: Pick<MemberHosts, 'hostOf'>;
  readonly lowDisks: ReadonlyMap<NodeId, string>;
  readonly clock: Clock;
  readonly limits: Pick<ReplicaLimits, 'logKeepBytes' | 'logBytesMax' | 'promotionLagMax'>;
  readonly ports: CatchUpPorts;
}

/** Besides `raft.promotionLagMax`, whose entries can make gigabytes. Commits may have to wait for a new voter. */
export const promotionLagBytesMax = 8 * 1024 * 1024;

export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #followers = new Map<ReplicaId, LaggingFollower>();
  readonly #meter: WriteMeter;
  #heldIndex: LogIndex | undefined;
  /** The follower that allows the fewest writes. */
  #slowest: NodeId | undefined;
  #isSnapshotDue = false;

  constructor(options: CatchUpOptions) {
    this.#options = options;
    this.#meter = new WriteMeter({ clock: options.clock, costOf: logBytesOf });
  }

  /** The entries after this one must stay. */
  get heldIndex(): LogIndex | undefined {
    return this.#heldIndex;
  }

  /** Whether `holds` can return true. */
  get isMetering(): boolean {
    return this.#meter.isOn;
  }

  /** See `WriteMeter.holds`. */
  holds(write: PacedWrite): boolean {
    const { partition, ports } = this.#options;
    const isHeld = this.#meter.holds(write);
    if (isHeld) ports.onDelayed(partition, this.#slowest);
    return isHeld;
  }

  /** The size of the retained entries that a follower lacks. */
  lagBytes(matchIndex: LogIndex): number {
    return Math.round(this.#options.log.bytesAfter(matchIndex));
  }

  /** Called once the transfer was requested. It may end before the next tick, and its index must be known by then. */
  snapshotDue(): void {
    this.#isSnapshotDue = true;
    this.#review();
  }

  /** Called on a leader, before it compacts its log. */
  tick(): void {
    const { raft, log, limits } = this.#options;
    const mayLag =
      this.#followers.size > 0 ||
      this.#isSnapshotDue ||
      raft.configuration.configuration.learners.length > 0 ||
      log.bytes() > Math.min(limits.logKeepBytes, limits.logBytesMax / 2);
    if (!mayLag) return;
    this.#isSnapshotDue = false;
    this.#meter.setAllowance(this.#review());
  }

  /** The replica has stopped, or its leadership has changed. */
  reset(): void {
    this.#followers.clear();
    this.#heldIndex = undefined;
    this.#meter.turnOff();
  }

  /** Updates what is held, and returns the bytes that clients may write. */
  #review(): number {
    const { partition, raft, hosts, ports } = this.#options;
    const { progress: members } = raft.status();
    for (const id of this.#followers.keys()) {
      if (!members.some(({ replicaId }) => replicaId === id)) this.#followers.delete(id);
    }
    let allowanceBytes = Infinity;
    this.#heldIndex = undefined;
    for (const progress of members) {
      const need = this.#needOf(progress);
      const nodeId = hosts.hostOf(progress.replicaId);
      if (need?.type === 'outrun') ports.onOutrun(partition, nodeId, Math.round(need.lagBytes));
      if (need?.type !== 'log') continue;
      this.#heldIndex = Math.min(this.#heldIndex ?? Infinity, need.index) as LogIndex;
      if (need.allowanceBytes >= allowanceBytes) continue;
      allowanceBytes = need.allowanceBytes;
      this.#slowest = nodeId;
    }
    return allowanceBytes;
  }

  /** Undefined for a voter that has caught up. A learner is followed until it is promoted, so that it stays near. */
  #needOf(progress: ProgressStatus): FollowerNeed | undefined {
    const { partition, raft, log, hosts, lowDisks, clock, limits, ports } = this.#options;
    const { replicaId, matchIndex, state } = progress;
    const lagBytes = log.bytesAfter(matchIndex);
    const isLearner = raft.configuration.configuration.learners.includes(replicaId);
    // Half of each limit leaves a margin for the writes that arrive until the promotion.
    const isNear =
      state === 'replicate' &&
      log.lastIndex() - matchIndex <= limits.promotionLagMax / 2 &&
      lagBytes <= promotionLagBytesMax / 2;
    if (isNear && !isLearner && lagBytes <= limits.logBytesMax / 2) {
      this.#followers.delete(replicaId);
      return undefined;
    }
    const nowMs = clock.monotonicMs();
    const follower = this.#followers.get(replicaId) ?? new LaggingFollower(nowMs, matchIndex);
    this.#followers.set(replicaId, follower);
    const nodeId = hosts.hostOf(replicaId);
    const isLow = nodeId !== undefined && lowDisks.has(nodeId);
    const transfer = ports.transferTo(partition, replicaId);
    return follower.need({ nowMs, log, space: ports.space(), matchIndex, transfer, isLearner, isLow, isNear });
  }
}

/** The steps that end a lease cost nothing, because they release locks. */
function logBytesOf(body: Buffer): number {
  const { command } = decodeCommand(body);
  return command.type === 'lease' && !anyCommand.grows(command) ? 0 : body.length + entryOverheadBytes;
}
