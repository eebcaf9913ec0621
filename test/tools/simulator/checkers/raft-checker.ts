/**
 * Checks Raft's safety during a simulation. It observes everything that a replica writes, applies and sends, and throws
 * a `Violation` at the first broken rule. The rules are those of the paper's figures 3 and 13 and the thesis's chapter
 * 4, and the durability that they assume. It shares only the configuration codec with the code under test, and costs a
 * few lookups per event. A replica is created by its first `started` call, on any node.
 *
 * The rules, by the names that violations report:
 *
 * - `election safety` (5.2): a term has one leader, elected by durable votes from a quorum of the configuration in its
 *   log. A crash ends its leadership.
 * - `leader append-only` (5.3): a leader never removes entries from its log, and sends only entries that are in it.
 * - `log matching` (5.3): an index and a term identify one entry and the log before it.
 * - `leader completeness` (5.4): a leader has all entries that were committed in earlier terms.
 * - `state machine safety` (5.4.3): all replicas apply the same entries, with the same changes and resulting state.
 * - `applied in order`: between restarts, each index is applied once, and only a snapshot skips any.
 * - `applied uncommitted`, `commit quorum` (5.3, 5.4.2, 6): an entry is committed only if a quorum of the leader's
 *   configuration durably holds it, and it or a later one is of the leader's term.
 * - `commit index`: a leader's never decreases, and a heartbeat's is durable at its receiver (docs/internals/raft.md).
 * - `freshness`: heartbeats and command timestamps correctly bound what was committed by a given log time
 *   (cluster/replica/read/freshness.ts).
 * - `durable term and vote`, `durable log` (figure 2): writes that were reported durable survive every crash.
 * - `recovered state`: a disk holds all durable writes and a prefix of the pending ones. Its applied index is neither
 *   beyond the end of its log nor before the compacted prefix.
 * - `spoke too early` (figure 2): no message vouches for a term, vote or entry that is not durable.
 * - `false match` (5.3): a successful response means that the follower has that leader's entries.
 * - `confirmed unasked`: a heartbeat response confirms only a read round or log time that the term's leader sent.
 * - `acknowledged entry lost`, `committed entry lost`: acknowledged and committed entries are never truncated.
 *
 * Compaction and snapshots:
 *
 * - `compaction` (7): only entries whose applied state is durable are compacted, and a leader sends none of them.
 * - `snapshot point` (figure 13): a snapshot is committed, complete and ahead of its replica. A log that has its last
 *   entry keeps the later ones.
 * - `stored configuration`: each state is stored with the configuration that it covers.
 *
 * Membership:
 *
 * - `joint steps` (6): voters change only through a joint configuration, and new voters were learners first.
 * - `one change at a time`, `change without a committed entry in the term` (thesis 4.1, and Ongaro's post of 2015).
 * - `replica ids`: an id is assigned once, is higher than all earlier ones, and stays on one node.
 * - `removed replica speaks`: a replica that has applied its own removal neither votes nor campaigns.
 * - `dead replicas`: a destroyed replica never restarts, and a quarantined one sends nothing.
 * - `told removed falsely`, `destroyed too early`: both actions require that the replica's removal is committed.
 * - `transfer to a lagging target` (thesis 3.10): TimeoutNow goes to a voter that durably holds the whole log.
 * - `quiesce`: a group quiesces only when its whole log is committed and durable on all connected members.
 * - `redundancy`: no change reduces the number of voters with intact disks below the required minimum.
 * - `directory`: it lists only committed, non-joint configurations, and a removed node hosts no replica.
 */
import type { MachineState, StateWrite } from '../../../../src/core/kv/types.ts';
import {
  EntryKind,
  type HardState,
  type LogIndex,
  type LogReader,
  type Message,
  type ReplicaId,
  type Term,
} from '../../../../src/core/raft/types.ts';
import type { NodeId, PartitionId, ReplicaDescriptor } from '../../../../src/core/ports/ids.ts';
import { checkDestroyed, checkSentForDead } from './raft/change-rules.ts';
import { entryName, type KnownEntry } from './raft/entries.ts';
import type { KnownConfiguration } from './raft/known-configuration.ts';
import { claimCommitted } from './raft/leadership.ts';
import { toleratesLoss, checkListed, checkPresent, checkRetired, possibleConfigurations } from './raft/lost-disks.ts';
import { checkClaims, checkMessage, checkQuiesce } from './raft/messages.ts';
import { PartitionRecord } from './raft/partition-record.ts';
import type { ObservedWrite, ReplicaRecord } from './raft/replica-record.ts';
import { checkFreshState, compareStored, failRecovery, recoverState } from './raft/rules.ts';
import { checkSnapshot, checkStoredConfiguration, type StoredConfiguration } from './raft/snapshot-rules.ts';
import { checkWrite } from './raft/writes.ts';

export interface ReplicaKey {
  readonly nodeId: NodeId;
  readonly partition: PartitionId;
  readonly replicaId: ReplicaId;
}

export interface RaftCounts {
  /** Terms that had a leader. */
  readonly elections: number;
  /** Entries known to be committed. */
  readonly committed: number;
  readonly checks: number;
  readonly installs: number;
  readonly compactions: number;
  /** TimeoutNow messages sent. */
  readonly transfers: number;
  /** Destructions begun. One that a crash undid is counted again. */
  readonly destructions: number;
  /** Replicas created on a node where an earlier one was destroyed. */
  readonly returns: number;
  /** Heartbeats that quiesced a follower. */
  readonly silences: number;
}

interface Recovered {
  readonly hardState: HardState;
  readonly log: LogReader;
  readonly machineState: MachineState;
  /** Active at `machineState.appliedIndex`. Undefined for the bootstrap configuration. */
  readonly configuration?: StoredConfiguration | undefined;
}

export class RaftChecker {
  /** Called when a new leader sends its first message. */
  onElected: (partition: PartitionId) => void = () => undefined;
  /** Called when the controller has recorded a move that leaves a group with fewer voters, on the `target` nodes. */
  onShrinking: (target: readonly NodeId[]) => void = () => undefined;
  /** Whether a node is permanently down. It may then be removed without confirming that it hosts no replica. */
  isLost: (nodeId: NodeId) => boolean = () => false;
  readonly #initialMembers: (partition: PartitionId) => readonly ReplicaDescriptor[];
  readonly #intactVotersMin: number;
  #retiredThrough = 0;
  #plannedThrough = 0;
  readonly #partitions = new Map<PartitionId, PartitionRecord>();
  /** The nodes that were wiped, and have not rejoined. */
  readonly #wiped = new Set<NodeId>();
  readonly #abandoned = new Set<PartitionId>();
  readonly #tally = {
    elections: 0,
    committed: 0,
    checks: 0,
    installs: 0,
    compactions: 0,
    transfers: 0,
    silences: 0,
    destructions: 0,
    returns: 0,
  };

  /** `intactVotersMin` is the minimum of the `redundancy` rule. */
  constructor(initialMembers: (partition: PartitionId) => readonly ReplicaDescriptor[], intactVotersMin = 0) {
    this.#initialMembers = initialMembers;
    this.#intactVotersMin = intactVotersMin;
  }

  get counts(): RaftCounts {
    return this.#tally;
  }

  committed(partition: PartitionId): LogIndex {
    return this.#partition(partition).committedIndex;
  }

  /** The node that has acted as the leader of this term, if one has. */
  leaderOf(partition: PartitionId, term: Term): string | undefined {
    return this.#partitions.get(partition)?.leaderOf(term)?.replica.nodeId;
  }

  /**
   * A replica started or restarted with this state, which counts as durable from now on. A corrupt disk may have an
   * older machine state, which the log repairs.
   */
  started(key: ReplicaKey, { hardState, log, machineState, configuration }: Recovered, corrupted = false): void {
    const partition = this.#partition(key.partition);
    this.#tally.checks += 1;
    const replica = partition.roster.hosted(key.replicaId, key.nodeId);
    if (replica.starts === 0 && partition.roster.hasDestroyedReplicaOn(key.nodeId)) this.#tally.returns += 1;
    if (replica.gone) partition.fail('dead replicas', `${replica.name} starts again, and was destroyed`);
    if (!replica.recover(hardState, log)) failRecovery(partition, replica, { hardState, log });
    partition.voteDurable(replica, hardState);
    compareStored(partition, replica, log);
    recoverState(partition, replica, { machineState, configuration, corrupted });
    replica.staged = undefined;
    replica.leaving = false;
    replica.unstored = false;
    replica.up = !replica.quarantined;
    replica.starts += 1;
    replica.leading = 0;
    replica.led = 0;
  }

  /** Its node has found its data corrupt and quarantined it. */
  quarantined(key: ReplicaKey): void {
    const replica = recordOf(this.#partition(key.partition), key);
    replica.quarantined = true;
    replica.up = false;
  }

  /** A node has started with exactly these replicas on its disk. */
  opened(nodeId: NodeId, keys: ReadonlyMap<PartitionId, ReplicaKey>): void {
    this.#wiped.delete(nodeId);
    for (const [id, partition] of this.#partitions) checkPresent(partition, nodeId, keys.get(id)?.replicaId);
  }

  /** The process died. Its pending writes may still have reached the disk. */
  crashed(key: ReplicaKey): void {
    const replica = recordOf(this.#partition(key.partition), key);
    replica.up = false;
    replica.claims.length = 0;
    replica.leading = 0;
  }

  /** The replica has stopped, and its data is being deleted. A crash may still bring it back intact. */
  destroyed(key: ReplicaKey): void {
    const partition = this.#partition(key.partition);
    const replica = recordOf(partition, key);
    this.#tally.checks += 1;
    this.#tally.destructions += 1;
    if (!this.#abandoned.has(key.partition)) checkDestroyed(partition, replica);
    replica.leaving = true;
    replica.up = false;
    replica.claims.length = 0;
    replica.leading = 0;
  }

  /** The replica's data is deleted, so it must never start again. */
  gone(key: ReplicaKey): void {
    const replica = recordOf(this.#partition(key.partition), key);
    replica.gone = true;
  }

  /** The node's disk was wiped. Its replicas never start again, but their earlier acknowledgements still count. */
  wiped(nodeId: NodeId): void {
    this.#wiped.add(nodeId);
    for (const { roster } of this.#partitions.values()) {
      for (const replica of roster.all()) if (replica.nodeId === nodeId) replica.gone = true;
    }
  }

  /** A split's child was recorded. Like its parent, it lacks the replica of a node whose loss is not known yet. */
  created(id: PartitionId): void {
    if (this.#partitions.has(id)) return;
    for (const replica of this.#partition(id).roster.all()) replica.gone = this.#wiped.has(replica.nodeId as NodeId);
  }

  /** A split's child was abandoned. It needs no quorum any more, so its replicas may be destroyed as they are. */
  abandoned(id: PartitionId): void {
    this.#abandoned.add(id);
  }

  /** While `isKnown` holds, no group may keep a replica of this wiped node and give up a live one. */
  lossKnown(nodeId: NodeId, isKnown: () => boolean): void {
    for (const { roster } of this.#partitions.values()) {
      for (const replica of roster.all()) if (replica.nodeId === nodeId) replica.isLossKnown = isKnown;
    }
  }

  /** Whether every group would keep a quorum without this node's disk, however its pending changes end. */
  toleratesLossOf(nodeId: NodeId): boolean {
    return [...this.#partitions].every(
      ([id, partition]) => this.#abandoned.has(id) || toleratesLoss(partition, nodeId),
    );
  }

  /** The generation of the group's committed configuration. A restore raises it. */
  generation(id: PartitionId): number {
    return this.#partition(id).committedConfiguration.content.generation;
  }

  /** The group's newest committed configuration, and then the uncommitted ones that may follow it. */
  configurations(id: PartitionId): readonly KnownConfiguration[] {
    return possibleConfigurations(this.#partition(id));
  }

  /** A directory record that lists these voters was applied. The group must have committed them. */
  listed(id: PartitionId, replicas: readonly ReplicaDescriptor[]): void {
    checkListed(this.#partition(id), replicas);
  }

  /** The record of a move was applied, as entry `index` of the metadata group. */
  planned(id: PartitionId, target: readonly NodeId[], index: number): void {
    if (index <= this.#plannedThrough) return;
    this.#plannedThrough = index;
    if (target.length < this.#partition(id).committedConfiguration.content.voters.length) this.onShrinking(target);
  }

  /** The node of the group's only voter, if its committed configuration has just one. */
  soleVoter(id: PartitionId): NodeId | undefined {
    const configuration = this.#partition(id).committedConfiguration;
    return configuration.members.find((member) => configuration.isSoleVoter(member))?.nodeId;
  }

  /** The directory's entry `index` removed this node from the cluster, so it must host no replica. */
  retired(nodeId: NodeId, index: number): void {
    // A lagging replica may apply the entry after the node has rejoined.
    if (index <= this.#retiredThrough) return;
    this.#retiredThrough = index;
    if (this.isLost(nodeId)) return;
    for (const partition of this.#partitions.values()) checkRetired(partition, nodeId);
  }

  /** A node sends a message on behalf of a replica that it does not host. */
  sentForDead(key: ReplicaKey, message: Message): void {
    const partition = this.#partition(key.partition);
    this.#tally.checks += 1;
    checkSentForDead(partition, recordOf(partition, key), message);
  }

  /** A write was submitted to storage. It changes the log in memory, but is not durable yet. */
  appended(key: ReplicaKey, write: ObservedWrite): void {
    const [partition, replica] = this.#event(key);
    if (!replica.up) return;
    if (write.install !== undefined) this.#tally.installs += 1;
    if (write.compactThrough !== undefined) this.#tally.compactions += 1;
    checkWrite(partition, replica, write);
    checkClaims(partition, replica);
  }

  /** Storage is about to call the write's `onDurable`. */
  durable(key: ReplicaKey, write: ObservedWrite): void {
    const [partition, replica] = this.#event(key);
    if (!replica.up) return;
    checkClaims(partition, replica);
    if (!replica.markDurable(write)) {
      partition.fail('durable log', `${replica.name} has a write reported durable out of order`);
    }
    if (write.hardState !== undefined) partition.voteDurable(replica, write.hardState);
  }

  /** An entry was applied, with these changes and this resulting state. `configuration` is set if the entry is one. */
  staged(
    key: ReplicaKey,
    writes: readonly StateWrite[],
    machineState: MachineState,
    configuration?: StoredConfiguration,
  ): void {
    const [partition, replica] = this.#event(key);
    if (!replica.up) return;
    checkClaims(partition, replica);
    const { appliedIndex: index, appliedTerm: term } = machineState;
    if (index !== replica.appliedIndex + 1) {
      partition.fail('applied in order', `${replica.name} applies ${index} after ${replica.appliedIndex}`);
    }
    const entry = replica.log[index];
    if (entry?.term !== term) {
      const held = entry === undefined ? 'nothing' : entryName(entry);
      const what = `${replica.name} applies ${entryName({ index, term })}, its log has ${held}`;
      return partition.fail('state machine safety', what);
    }
    if (index < replica.first) {
      partition.fail(
        'applied in order',
        `${replica.name} applies ${entryName(entry)}, its log begins at ${replica.first}`,
      );
    }
    claimCommitted(partition, replica, { index, term: replica.led, rule: 'applied uncommitted', does: 'applies' });
    checkFreshState(partition, replica, machineState);
    partition.steps.applied(replica.name, writes, machineState);
    replica.appliedIndex = index;
    replica.appliedMax = Math.max(replica.appliedMax, index);
    if (entry.kind === EntryKind.configuration) {
      checkStoredConfiguration(partition, replica, { covered: entry, configuration });
      replica.removed = partition.roster.activeAt(entry).hasRemoved(replica);
    } else if (configuration !== undefined) {
      partition.fail('stored configuration', `${replica.name} stores one with ${entryName(entry)}, which brings none`);
    }
  }

  /** Storage reports that the state at `appliedIndex` is durable. Call this before each write that compacts. */
  stateDurable(key: ReplicaKey, appliedIndex: LogIndex): void {
    const [partition, replica] = this.#event(key);
    if (!replica.up) return;
    if (appliedIndex > replica.appliedMax) {
      const applied = `its state after ${appliedIndex} durable, and has applied no more than ${replica.appliedMax}`;
      partition.fail('recovered state', `${replica.name} calls ${applied}`);
    }
    replica.stateDurable = Math.max(replica.stateDurable, appliedIndex);
  }

  /** A snapshot with this state is completely and durably staged. Call this before the write that installs it. */
  snapshotStaged(key: ReplicaKey, machineState: MachineState, configuration: StoredConfiguration | undefined): void {
    const [partition, replica] = this.#event(key);
    if (!replica.up) return;
    checkSnapshot(partition, replica, { machineState, configuration });
    const { appliedIndex, appliedTerm } = machineState;
    replica.staged = { index: appliedIndex as LogIndex, term: appliedTerm as KnownEntry['term'] };
  }

  snapshotDropped(key: ReplicaKey): void {
    this.#event(key)[1].staged = undefined;
  }

  /** `mayLag` says whether the sender may quiesce without the replica on a node. */
  sent(key: ReplicaKey, message: Message, mayLag: (nodeId: NodeId) => boolean = () => false): void {
    const [partition, replica] = this.#event(key);
    if (replica.quarantined)
      partition.fail('dead replicas', `${replica.name} is quarantined, but sends a ${message.type}`);
    if (!replica.up) return;
    if (message.type === 'TimeoutNow') this.#tally.transfers += 1;
    if (message.type === 'Heartbeat' && message.quiesce) this.#tally.silences += 1;
    const { elections } = this.#tally;
    checkMessage(partition, replica, message);
    if (message.type === 'Heartbeat' && message.quiesce) checkQuiesce(partition, replica, message, mayLag);
    if (this.#tally.elections > elections) this.onElected(key.partition);
  }

  #event(key: ReplicaKey): readonly [PartitionRecord, ReplicaRecord] {
    const partition = this.#partition(key.partition);
    const replica = recordOf(partition, key);
    if (replica.up) this.#tally.checks += 1;
    return [partition, replica];
  }

  #partition(id: PartitionId): PartitionRecord {
    let partition = this.#partitions.get(id);
    if (partition === undefined) {
      partition = new PartitionRecord(id, this.#initialMembers(id), {
        tally: this.#tally,
        intactVotersMin: this.#intactVotersMin,
      });
      this.#partitions.set(id, partition);
    }
    return partition;
  }
}

function recordOf(partition: PartitionRecord, { nodeId, replicaId }: ReplicaKey): ReplicaRecord {
  const replica = partition.roster.replica(replicaId);
  if (replica?.nodeId !== nodeId) throw new Error(`partition ${partition.id} has no replica ${replicaId} on ${nodeId}`);
  return replica;
}
