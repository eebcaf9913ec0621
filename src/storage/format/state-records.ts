/** The records of the state machine's database but values. Golden bytes in `test/storage/format/records.test.ts` hold these layouts still. */
import { type Scratch, writeU64 } from '../../base/bytes.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { LogIndex } from '../../core/raft/types.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { StoredConfiguration } from '../../core/ports/storage.ts';
import { nodePartition, partitionOfKey, RecordKind, type Area } from './keys.ts';
import {
  checksumBytes,
  damagedRecord,
  decodeNumbers,
  decodeNumbersAndBody,
  encodeNumbers,
  unseal,
  type EncodedRecord,
} from './sealing.ts';

/** All of a group's state but its values and its configuration. */
export interface StateHead {
  readonly machineState: MachineState;
  /** Where the values are. */
  readonly area: Area;
  /**
   * Index of the configuration record that belongs to it; undefined when there is none, and the group has the configuration that it
   * was founded with. Named here so that a configuration that is lost, or an older one, is found out.
   */
  readonly configurationIndex: LogIndex | undefined;
}

/** A snapshot that is staged completely: what becomes of the group once it is installed. */
export interface StagedSnapshot {
  readonly machineState: MachineState;
  /** Where its values are staged. */
  readonly area: Area;
  readonly configuration: StoredConfiguration | undefined;
}

const stateFields = 7;
const headFields = stateFields + 3;
/** The partition's number comes first. */
const headsRowFields = 1 + headFields;
const headMarkVersion = 2;
const headMarkBytes = 1 + checksumBytes;

export const headsRowBytes = 8 * headsRowFields;

/** What a record of heads has of one partition: its number, and what its head says. */
export function writeHeadsRow(rows: Buffer, at: number, partition: PartitionId, head: StateHead): void {
  const { machineState, area, configurationIndex } = head;
  // Not by `fieldsOf`: all groups that are written to come by here ten times a second.
  writeU64(rows, partition, at);
  writeU64(rows, machineState.appliedIndex, at + 8);
  writeU64(rows, machineState.appliedTerm, at + 16);
  writeU64(rows, machineState.logTime, at + 24);
  writeU64(rows, machineState.keys, at + 32);
  writeU64(rows, machineState.bytes, at + 40);
  writeU64(rows, machineState.expiring, at + 48);
  writeU64(rows, machineState.remembered, at + 56);
  writeU64(rows, area, at + 64);
  writeU64(rows, configurationIndex === undefined ? 0 : 1, at + 72);
  writeU64(rows, configurationIndex ?? 0, at + 80);
}

/** Record `number` of the node's heads, of rows that `writeHeadsRow` wrote one behind the other. */
export function encodeHeads(scratch: Scratch, number: number, rows: Buffer): EncodedRecord {
  return encodeNumbers(scratch, nodePartition, RecordKind.heads, [], { index: number, body: rows });
}

export function decodeHeads(key: Buffer, value: Buffer): ReadonlyMap<PartitionId, StateHead> {
  const what = (): string => 'machine states';
  const count = Math.max(0, Math.floor((value.length - checksumBytes) / 8 / headsRowFields));
  const fields = decodeNumbers(key, value, count * headsRowFields, what);
  const heads = new Map<PartitionId, StateHead>();
  for (let at = 0; at < fields.length; at += headsRowFields) {
    const partition = fields[at] as PartitionId;
    heads.set(
      partition,
      headOf(fields.slice(at + 1, at + headsRowFields), (found) => checkedFlag(key, what, found)),
    );
  }
  return heads;
}

/**
 * Comes with a group's first head and stays: so a head that is lost is missed, and what the group has first is not behind all that was ever
 * deleted of it.
 */
export function encodeHeadMark(scratch: Scratch, partition: PartitionId): EncodedRecord {
  return encodeNumbers(scratch, partition, RecordKind.machineState, [], { recordVersion: headMarkVersion });
}

/** Says nothing: a mark that does not verify tells of a damaged disk. */
export function decodeHeadMark(key: Buffer, value: Buffer): true {
  decodeNumbers(key, value, 0, () => 'machine state', headMarkVersion);
  return true;
}

/** Up to format 3 the head itself stood where its mark is now. Undefined for a mark. */
export function decodeOldHead(key: Buffer, value: Buffer): StateHead | undefined {
  if (value.length === headMarkBytes) return undefined;
  const what = (): string => 'machine state';
  return headOf(decodeNumbers(key, value, headFields, what), (found) => checkedFlag(key, what, found));
}

function headOf(fields: readonly number[], checked: (found: number | undefined) => Area): StateHead {
  const [area, configured, index] = fields.slice(stateFields);
  return {
    machineState: machineStateOf(fields),
    area: checked(area),
    configurationIndex: checked(configured) === 1 ? (index as LogIndex) : undefined,
  };
}

export function encodeConfigurationRecord(
  scratch: Scratch,
  partition: PartitionId,
  { index, body }: StoredConfiguration,
): EncodedRecord {
  return encodeNumbers(scratch, partition, RecordKind.configuration, [index], { body });
}

export function decodeConfigurationRecord(key: Buffer, value: Buffer): StoredConfiguration {
  const { fields, body } = decodeNumbersAndBody(key, value, 1, () => 'configuration');
  return { index: fields[0] as LogIndex, body };
}

/** An empty body says that the snapshot has no configuration of its own: those of entries are never empty. */
export function encodeStagedSnapshot(
  scratch: Scratch,
  partition: PartitionId,
  { machineState, area, configuration }: StagedSnapshot,
): EncodedRecord {
  const fields = [...fieldsOf(machineState), area, configuration?.index ?? 0];
  const options = configuration === undefined ? {} : { body: configuration.body };
  return encodeNumbers(scratch, partition, RecordKind.stagedSnapshot, fields, options);
}

export function decodeStagedSnapshot(key: Buffer, value: Buffer): StagedSnapshot {
  const what = (): string => 'staged snapshot';
  const { fields, body } = decodeNumbersAndBody(key, value, stateFields + 2, what);
  const [area, index] = fields.slice(stateFields);
  return {
    machineState: machineStateOf(fields),
    area: checkedFlag(key, what, area),
    configuration: body.length === 0 ? undefined : { index: index as LogIndex, body },
  };
}

/** There while the area that is not live may hold anything: only keys from `from` on. */
export function encodeUnswept(scratch: Scratch, partition: PartitionId, from: Uint8Array): EncodedRecord {
  return encodeNumbers(scratch, partition, RecordKind.unswept, [], { body: from });
}

export function decodeUnswept(key: Buffer, value: Buffer): Buffer {
  unseal(key, value, 1, () => 'sweeping mark');
  return value.subarray(1, value.length - checksumBytes);
}

function fieldsOf(state: MachineState): number[] {
  const { appliedIndex, appliedTerm, logTime, keys, bytes, expiring, remembered } = state;
  return [appliedIndex, appliedTerm, logTime, keys, bytes, expiring, remembered];
}

function machineStateOf(fields: readonly number[]): MachineState {
  const [appliedIndex = 0, appliedTerm = 0, logTime = 0, keys = 0, bytes = 0, expiring = 0, remembered = 0] = fields;
  return { appliedIndex, appliedTerm, logTime, keys, bytes, expiring, remembered };
}

/** An area, or whether there is something. */
function checkedFlag(key: Buffer, what: () => string, found: number | undefined): Area {
  if (found === 0 || found === 1) return found;
  throw damagedRecord(partitionOfKey(key), what(), `has the invalid flag ${found}: expected 0 or 1`);
}
