/**
 * Whatever fails, a cluster serves all of one intact backup or none of any (docs/operations/backup.md). The checker
 * follows the entries that replicas apply, and requires the following:
 *
 * - A partition closes only while it is empty, so a restore destroys no key that a client wrote or may have read.
 * - Once any partition has opened with a backup, every partition opens with exactly its share of that backup. Until
 *   then, each opens empty.
 * - The restored keys have revisions of a generation above the backup's.
 * - A client reads no key of any other file. It finds a key absent only in a partition that is open without that key.
 * - A restore succeeds only if its backup is served. Once the last call has succeeded, no partition is closed.
 */
import type { BackupRecord } from '../../../../../src/api/backup/format.ts';
import { keyHash } from '../../../../../src/core/kv/key-hash.ts';
import { metadataPartition } from '../../../../../src/cluster/map/records.ts';
import type { PartitionMap } from '../../../../../src/cluster/map/partition-map.ts';
import type { RestorePhase, RestoreRecord } from '../../../../../src/core/kv/restore-record.ts';
import { revisionOf } from '../../../../../src/core/kv/revision.ts';
import type { MachineState, StateWrite, ValueRecord } from '../../../../../src/core/kv/types.ts';
import type { PartitionId } from '../../../../../src/core/ports/ids.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';
import type { BackupFile } from './files.ts';

/** A partition has entered this phase, has imported keys, or is the first to open with a backup. */
export type RestoreMoment = RestorePhase | 'imported' | 'served';

type Contents = ReadonlyMap<string, ValueRecord>;

interface RestoredPartition {
  appliedIndex: number;
  phase: RestorePhase;
  /** How often it has opened without keys. */
  emptyOpenings: number;
  readonly contents: Map<string, ValueRecord>;
}

const rule = 'restore';

export class RestoreChecker {
  /** Called when the first replica applies the entry in question. */
  onMoment: (partition: PartitionId, moment: RestoreMoment) => void = () => undefined;
  readonly #map: PartitionMap;
  readonly #files: readonly BackupFile[];
  readonly #partitions = new Map<PartitionId, RestoredPartition>();
  #served: BackupFile | undefined;
  #isOver = false;

  constructor(map: PartitionMap, files: readonly BackupFile[]) {
    this.#map = map;
    this.#files = files;
  }

  /** The backup with which a partition has opened. */
  get served(): BackupFile | undefined {
    return this.#served;
  }

  /** Whether an open partition has keys, for which a restore is rightly refused. */
  holdsData(): boolean {
    return [...this.#partitions.values()].some(({ phase, contents }) => phase === 'open' && contents.size > 0);
  }

  applied(id: PartitionId, { appliedIndex }: MachineState, writes: readonly StateWrite[]): void {
    if (id === metadataPartition) return;
    const partition = this.#partition(id);
    if (appliedIndex <= partition.appliedIndex) return;
    partition.appliedIndex = appliedIndex;
    for (const write of writes) {
      if (write.type === 'restore') this.#enter(id, write.record);
      if (this.#isOver) continue;
      if (write.type === 'put') partition.contents.set(textOf(write.key), write.record);
      if (write.type === 'delete') partition.contents.delete(textOf(write.key));
    }
    if (partition.phase === 'loading' && writes.some(({ type }) => type === 'put')) this.onMoment(id, 'imported');
  }

  /** The operator was told that this backup is restored. */
  acknowledged(file: BackupFile): void {
    if (this.#served !== file)
      throw new Violation(rule, `the restore of ${nameOf(file)} succeeded, but it is not served`);
  }

  /** A restore or an abort has succeeded, and no other call is in flight or will follow. */
  ended(): void {
    this.#isOver = true;
    for (const [id, { phase }] of this.#partitions) {
      if (phase !== 'open') throw new Violation(rule, `partition ${id} is still ${phase} after the last call`, id);
    }
  }

  /** Call it before a get is sent. Returns the check of its response. A stale get may miss the restored keys. */
  beginGet(key: string, isStale: boolean): (record: ValueRecord | undefined) => void {
    const id = this.#ownerOf(key);
    const partition = this.#partition(id);
    const { phase, emptyOpenings } = partition;
    const wasAbsent = phase === 'open' && this.#restored(key) === undefined;
    return (record) => {
      const restored = this.#restored(key);
      const hasOpenedWithout = partition.emptyOpenings > emptyOpenings || (partition.phase === 'open' && !restored);
      if (record === undefined && (isStale || wasAbsent || hasOpenedWithout)) return;
      if (record !== undefined && describe(record) === describe(restored)) return;
      const expected =
        restored === undefined ? 'which no restored backup has' : `but ${describe(restored)} is restored`;
      throw new Violation(
        rule,
        `a get of ${key} in the ${phase} partition ${id} gave ${describe(record)}, ${expected}`,
        id,
      );
    };
  }

  /** A scan of all partitions found these keys with the prefix of the files. */
  scanned(contents: Contents): void {
    const difference = firstDifference(contents, this.#served?.records ?? []);
    if (difference !== undefined) throw new Violation(rule, `the cluster ends with ${difference}`);
  }

  #enter(id: PartitionId, record: RestoreRecord): void {
    const partition = this.#partition(id);
    const before = partition.phase;
    partition.phase = record.phase;
    if (before === 'open' && record.phase === 'open') return;
    if (this.#isOver) throw new Violation(rule, `partition ${id} closes after the last call has succeeded`, id);
    const [key] = partition.contents.keys();
    if (before === 'open' && key !== undefined)
      throw new Violation(rule, `partition ${id} closes with the key ${key}`, id);
    const served = this.#served;
    if (record.phase === 'open') this.#opened(id, record);
    this.onMoment(id, this.#served === served ? record.phase : 'served');
  }

  #opened(id: PartitionId, { backupId }: RestoreRecord): void {
    const partition = this.#partition(id);
    const { contents } = partition;
    if (contents.size === 0) partition.emptyOpenings += 1;
    this.#served ??= this.#files.find(({ header, isIntact }) => isIntact && header.id === backupId);
    const share = this.#served?.records.filter(({ key }) => this.#ownerOf(textOf(key)) === id) ?? [];
    const difference = firstDifference(contents, share);
    if (difference !== undefined) throw new Violation(rule, `partition ${id} opens with ${difference}`, id);
    const revisionMin = revisionOf((this.#served?.header.generation ?? 0) + 1, 0);
    if ([...contents.values()].every(({ revision }) => revision > revisionMin)) return;
    throw new Violation(rule, `partition ${id} opens with revisions that the backup's source may have issued`, id);
  }

  #restored(key: string): BackupRecord | undefined {
    return this.#served?.records.find((record) => textOf(record.key) === key);
  }

  #ownerOf(key: string): PartitionId {
    return this.#map.partitionOf(keyHash(Buffer.from(key))).id;
  }

  #partition(id: PartitionId): RestoredPartition {
    let partition = this.#partitions.get(id);
    if (partition === undefined) {
      partition = { appliedIndex: 0, phase: 'open', emptyOpenings: 0, contents: new Map() };
      this.#partitions.set(id, partition);
    }
    return partition;
  }
}

function firstDifference(contents: Contents, records: readonly BackupRecord[]): string | undefined {
  const expected = new Map(records.map((record) => [textOf(record.key), record]));
  for (const key of new Set([...expected.keys(), ...contents.keys()])) {
    const held = describe(contents.get(key));
    const wanted = describe(expected.get(key));
    if (held !== wanted) return `${held} under ${key}, instead of ${wanted}`;
  }
  return undefined;
}

function describe(record: ValueRecord | BackupRecord | undefined): string {
  if (record === undefined) return 'nothing';
  const expires = ('ttlMs' in record ? record.ttlMs : record.expiresAt) > 0;
  const type = record.contentType === '' ? '' : ` as ${record.contentType}`;
  return `"${textOf(record.value.subarray(0, 50))}"${type}${expires ? ' with a TTL' : ''}`;
}

function nameOf({ header }: BackupFile): string {
  return `backup ${header.id}`;
}
