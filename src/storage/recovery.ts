/** What the databases hold of each group, read and judged before anything is served. */
import { emptyMachineState } from '../core/kv/machine.ts';
import type { LogIndex, ReplicaId, Term } from '../core/raft/types.ts';
import type { PartitionId } from '../core/ports/ids.ts';
import type { DeadReplicas, RecoveredGroup, StoredConfiguration } from '../core/ports/storage.ts';
import { noReplica } from '../core/raft/types.ts';
import { StorageDamage } from './damage.ts';
import type { Database, DatabaseReader, Databases } from './database.ts';
import { allOrNone } from './all-or-none.ts';
import { nobodyDead } from './destruction.ts';
import type { ChainPosition } from './log/group-log.ts';
import { recoverKept } from './state/kept-changes.ts';
import { groupKey, nodePartition, partitionOfKey, RecordKind, type Area } from './format/keys.ts';
import { upgradeHeads } from './state/heads-upgrade.ts';
import { checkedOfEach, recoverLogEnd, storedLogBytes, type CheckedAtLeast } from './log/log-recovery.ts';
import {
  decodeDead,
  decodeHardState,
  decodeLogStart,
  decodeReplica,
  type DeadRecord,
  type LogStart,
} from './format/records.ts';
import { readHead, readHeads, type StoredHeads } from './state/state-heads.ts';
import {
  decodeConfigurationRecord,
  decodeHeadMark,
  decodeStagedSnapshot,
  decodeUnswept,
  type StagedSnapshot,
  type StateHead,
} from './format/state-records.ts';

export interface StoredGroup extends RecoveredGroup {
  readonly partition: PartitionId;
  readonly start: LogStart;
  readonly last: ChainPosition;
  /** Where the values of `machineState` are. */
  readonly area: Area;
  /** Whether the state's database has a machine state of it. */
  readonly stateFounded: boolean;
  readonly durableAppliedIndex: LogIndex;
  /**
   * An installed snapshot that the log begins behind, and that is not yet the live state on disk. `machineState`, `configuration`
   * and `area` are its own.
   */
  readonly rollForward: StagedSnapshot | undefined;
  /** From where on the area that is not live may hold something. */
  readonly unswept: Buffer | undefined;
  /** Indexes of entries of which something is kept for watchers. */
  readonly kept: readonly LogIndex[];
  readonly dead: DeadReplicas;
  /** Set when there is no log behind it any more, and something is left to be destroyed. */
  readonly tombstone: DeadRecord | undefined;
}

/** A group never written to. */
export function emptyGroup(partition: PartitionId): StoredGroup {
  return {
    partition,
    replicaId: undefined,
    hardState: { currentTerm: 0 as Term, votedFor: noReplica },
    machineState: emptyMachineState,
    configuration: undefined,
    logBytes: 0,
    area: 0,
    stateFounded: false,
    durableAppliedIndex: 0 as LogIndex,
    rollForward: undefined,
    unswept: undefined,
    kept: [],
    dead: nobodyDead,
    tombstone: undefined,
    start: { firstIndex: 1 as LogIndex, previousTerm: 0 as Term, previousChecksum: 0 },
    last: { index: 0 as LogIndex, term: 0 as Term, checksum: 0 },
  };
}

export interface RecoveredGroups {
  /** With at least one record. */
  readonly groups: readonly StoredGroup[];
  readonly heads: StoredHeads;
}

/** Throws a StorageDamage that names the first record in doubt. */
export async function recoverGroups(databases: Databases): Promise<RecoveredGroups> {
  const partitions = await storedPartitions(databases.log);
  const heads = await recoverHeads(databases.state, partitions);
  const checked = checkedOfEach(partitions.length);
  const groups: StoredGroup[] = [];
  for (let at = 0; at < partitions.length; at += recoveredAtOnce) {
    const some = partitions.slice(at, at + recoveredAtOnce);
    groups.push(...(await allOrNone(some.map((partition) => recoverGroup({ databases, heads, checked }, partition)))));
  }
  return { groups, heads };
}

interface RecoveryContext {
  readonly databases: Databases;
  readonly heads: StoredHeads;
  readonly checked: CheckedAtLeast;
}

/** A group whose first state batch is still to come has no state at all; with any, its head was in the same batch. */
async function recoverHeads(state: Database, partitionsWithLog: readonly PartitionId[]): Promise<StoredHeads> {
  const partitions = await storedPartitions(state);
  const stored = await readHeads(state);
  const heads = stored.size > 0 ? stored : await upgradeHeads(state, partitions);
  const withLog = new Set(partitionsWithLog);
  for (const partition of new Set([...partitions, ...heads.keys()])) {
    if (!withLog.has(partition)) {
      throw new StorageDamage(`partition ${partition}: found state but no log`, partition);
    }
    if (!heads.has(partition)) throw new StorageDamage(`partition ${partition}: machine state is missing`, partition);
    required(state, partition, RecordKind.machineState, decodeHeadMark, 'machine state');
  }
  return heads;
}

/** While one is judged the next are read. */
const recoveredAtOnce = 4;

/** In ascending order. What a group has first is never deleted, so nothing that is is stepped over. */
async function storedPartitions(database: Database): Promise<PartitionId[]> {
  const partitions: PartitionId[] = [];
  const end = Buffer.alloc(5, 0xff);
  end.writeUInt32BE(nodePartition - 1, 0);
  let next = 0;
  for (;;) {
    const from = Buffer.alloc(5);
    from.writeUInt32BE(next, 0);
    const partition = await firstPartition(database, from, end);
    if (partition === undefined) return partitions;
    partitions.push(partition);
    next = partition + 1;
  }
}

async function firstPartition(database: Database, from: Buffer, to: Buffer): Promise<PartitionId | undefined> {
  for await (const [key] of database.scan({ from, to, limit: 1 })) return partitionOfKey(key);
  return undefined;
}

function readReplica(log: Database, partition: PartitionId): ReplicaId | undefined {
  const key = groupKey(partition, RecordKind.replica);
  const value = log.get(key);
  return value === undefined ? undefined : decodeReplica(key, value);
}

/**
 * Behind a tombstone there is no log, or that of a replica with a higher id, and then no entry that the tombstone speaks of. Both are made sure
 * of: the one without the other was left by a loss.
 */
async function recoverGroup(context: RecoveryContext, partition: PartitionId): Promise<StoredGroup> {
  const { log } = context.databases;
  const tombstone = optional(log, partition, RecordKind.dead, decodeDead);
  if (tombstone === undefined) return recoverLiving(context, partition, nobodyDead);
  const hasLog = [RecordKind.hardState, RecordKind.logStart, RecordKind.replica].some(
    (kind) => log.get(groupKey(partition, kind)) !== undefined,
  );
  if (!hasLog) return recoverDead(context, partition, tombstone);
  const { through, configuration, firstIndex, lastIndex } = tombstone;
  const replicaId = readReplica(log, partition);
  if (replicaId === undefined || replicaId <= through || firstIndex <= lastIndex) {
    const whose = replicaId === undefined ? 'the initial replica' : `replica ${replicaId}`;
    throw new StorageDamage(
      `partition ${partition}: replica ${through} was removed, but a log exists for ${whose}`,
      partition,
    );
  }
  return recoverLiving(context, partition, { through, configuration, remains: false });
}

async function recoverDead(
  { databases: { state }, heads }: RecoveryContext,
  partition: PartitionId,
  tombstone: DeadRecord,
): Promise<StoredGroup> {
  const { through, configuration, firstIndex, lastIndex } = tombstone;
  const stateFounded = heads.has(partition);
  const { machineState, area } = durableStateOf(state, partition, heads.get(partition));
  const unswept = optional(state, partition, RecordKind.unswept, decodeUnswept);
  const remains = firstIndex <= lastIndex || machineState.appliedIndex > 0 || unswept !== undefined;
  return {
    ...emptyGroup(partition),
    dead: { through, configuration, remains },
    tombstone: remains ? tombstone : undefined,
    machineState,
    area,
    stateFounded,
    unswept,
    // Whatever there is: nobody knows any more where its log began.
    kept: machineState.appliedIndex > 0 ? await recoverKept(state, partition, 1 as LogIndex) : [],
  };
}

async function recoverLiving(
  { databases: { log, state }, heads, checked }: RecoveryContext,
  partition: PartitionId,
  dead: DeadReplicas,
): Promise<StoredGroup> {
  const hardState = required(log, partition, RecordKind.hardState, decodeHardState, 'hard state');
  const start = required(log, partition, RecordKind.logStart, decodeLogStart, 'log start');
  const stateFounded = heads.has(partition);
  const durable = durableStateOf(state, partition, heads.get(partition));
  const rollForward = pendingInstall(state, partition, start, durable);
  const { machineState, area, configuration } = rollForward ?? durable;
  const last = await recoverLogEnd(log, partition, { start, applied: machineState, checked });
  // A vote or term that came back in an older version: no entry is stored before its term is (paper, figure 2).
  if (hardState.currentTerm < last.term) {
    const older = `hard state has term ${hardState.currentTerm}, but the last log entry has term ${last.term}`;
    throw new StorageDamage(`partition ${partition}: ${older}`, partition);
  }
  return {
    partition,
    replicaId: readReplica(log, partition),
    hardState,
    machineState,
    configuration,
    logBytes: await storedLogBytes(log, partition, start, last.index),
    start,
    last,
    area,
    stateFounded,
    durableAppliedIndex: durable.machineState.appliedIndex as LogIndex,
    rollForward,
    unswept: optional(state, partition, RecordKind.unswept, decodeUnswept),
    kept: await recoverKept(state, partition, start.firstIndex),
    dead,
    tombstone: undefined,
  };
}

/**
 * The log's batch is what installs a snapshot; the state's that makes it live may have been lost in a crash, and is made up for.
 * Only for exactly the snapshot that the log begins behind. Any other one that is staged was never installed.
 */
function pendingInstall(
  state: Database,
  partition: PartitionId,
  { firstIndex, previousTerm }: LogStart,
  live: StagedSnapshot,
): StagedSnapshot | undefined {
  if (live.machineState.appliedIndex >= firstIndex - 1) return undefined;
  const staged = optional(state, partition, RecordKind.stagedSnapshot, decodeStagedSnapshot);
  if (staged === undefined || staged.area === live.area) return undefined;
  const { appliedIndex, appliedTerm } = staged.machineState;
  return appliedIndex === firstIndex - 1 && appliedTerm === previousTerm ? staged : undefined;
}

/** Machine state, where its values are, and the configuration that it names. Throws a StorageDamage when they don't fit. */
export function readDurableState(state: Pick<DatabaseReader, 'get'>, partition: PartitionId): StagedSnapshot {
  return durableStateOf(state, partition, readHead(state, partition));
}

function durableStateOf(
  state: Pick<DatabaseReader, 'get'>,
  partition: PartitionId,
  head: StateHead | undefined,
): StagedSnapshot {
  if (head === undefined) return { machineState: emptyMachineState, area: 0, configuration: undefined };
  const { machineState, area, configurationIndex } = head;
  let configuration: StoredConfiguration | undefined;
  if (configurationIndex !== undefined) {
    const what = 'configuration';
    configuration = required(state, partition, RecordKind.configuration, decodeConfigurationRecord, what);
    if (configuration.index !== configurationIndex) {
      const problem =
        `configuration is from entry ${configuration.index}, ` +
        `but the machine state expects entry ${configurationIndex}`;
      throw new StorageDamage(`partition ${partition}: ${problem}`, partition);
    }
  }
  return { machineState, area, configuration };
}

function optional<T>(
  database: Pick<DatabaseReader, 'get'>,
  partition: PartitionId,
  kind: RecordKind,
  decode: (key: Buffer, value: Buffer) => T,
): T | undefined {
  const key = groupKey(partition, kind);
  const value = database.get(key);
  return value === undefined ? undefined : decode(key, value);
}

/** For what some batch has always written before: not being there, it was lost. */
function required<T>(
  database: Pick<DatabaseReader, 'get'>,
  partition: PartitionId,
  kind: RecordKind,
  decode: (key: Buffer, value: Buffer) => T,
  what: string,
): T {
  const found = optional(database, partition, kind, decode);
  if (found === undefined) throw new StorageDamage(`partition ${partition}: ${what} is missing`, partition);
  return found;
}
