/** Checks log compaction and snapshot installation (paper 7). */
import { encodeConfiguration } from '../../../../../src/core/raft/configuration.ts';
import type { MachineState } from '../../../../../src/core/kv/types.ts';
import type { LogIndex } from '../../../../../src/core/raft/types.ts';
import { isSameBytes, entryName, type KnownEntry } from './entries.ts';
import type { KnownConfiguration } from './known-configuration.ts';
import type { PartitionRecord } from './partition-record.ts';
import { sharedEnd, type ObservedWrite, type ReplicaRecord } from './replica-record.ts';

/** The last configuration entry that a replica's state covers, which is stored with that state. */
export interface StoredConfiguration {
  readonly index: LogIndex;
  readonly body: Uint8Array;
}

/** A staged snapshot must equal the state that other replicas had at its index. */
export function checkSnapshot(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { machineState, configuration }: { machineState: MachineState; configuration: StoredConfiguration | undefined },
): void {
  const point = { index: machineState.appliedIndex, term: machineState.appliedTerm };
  const entry = committedPoint(partition, replica, point);
  partition.steps.reached(replica.name, machineState, 'was sent a snapshot of');
  checkStoredConfiguration(partition, replica, { covered: entry, configuration });
}

/** An installed snapshot is staged, committed and ahead of the applied index (figure 13). Returns its last entry. */
export function checkInstall(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { install }: ObservedWrite,
): KnownEntry | undefined {
  if (install === undefined) return undefined;
  const { name, staged, appliedIndex } = replica;
  const fail = (why: string): never =>
    partition.fail('snapshot point', `${name} installs a snapshot up to ${entryName(install)}, ${why}`);
  const entry = committedPoint(partition, replica, install);
  if (staged?.index !== install.index || staged.term !== install.term) {
    fail(staged === undefined ? 'of which nothing is staged' : `and ${entryName(staged)} is what is staged`);
  }
  if (install.index <= appliedIndex) fail(`and has applied ${appliedIndex}`);
  return entry;
}

/** A log with the snapshot's last entry keeps the later entries, which may be committed (figure 13, step 6). */
export function checkRetained(partition: PartitionRecord, replica: ReplicaRecord, installed: KnownEntry): void {
  const { log, lastEntry, name } = replica;
  if (lastEntry.index <= installed.index || sharedEnd(log, installed) < installed.index) return;
  const what = `drops what follows in its log up to ${entryName(lastEntry)}`;
  partition.fail(
    'snapshot point',
    `${name} installs a snapshot up to ${entryName(installed)}, which it holds, and ${what}`,
  );
}

/** Compaction removes only entries that the durable state covers, because a restart needs all others. */
export function checkCompaction(
  partition: PartitionRecord,
  replica: ReplicaRecord,
  { write, installed }: { readonly write: ObservedWrite; readonly installed: KnownEntry | undefined },
): void {
  const { compactThrough } = write;
  if (compactThrough === undefined) return;
  const [applied, durable] = [replica.appliedIndex, replica.stateDurable].map((at) =>
    Math.max(at, installed?.index ?? 0),
  );
  const fail = (why: string): never =>
    partition.fail('compaction', `${replica.name} compacts its log up to ${compactThrough}, ${why}`);
  if (compactThrough > partition.committedIndex) fail(`and ${partition.committedIndex} is committed`);
  if (compactThrough > (applied as number)) fail(`and has applied ${applied}`);
  if (compactThrough > (durable as number)) fail(`and its state is durable up to ${durable}`);
}

/** A state must be stored with its configuration, which a restart cannot find in a compacted log. */
export function checkStoredConfiguration(
  partition: PartitionRecord,
  { name }: ReplicaRecord,
  { covered, configuration }: { covered: KnownEntry; configuration: StoredConfiguration | undefined },
): void {
  const expected = partition.roster.activeAt(covered);
  if (isSameConfiguration(expected, configuration)) return;
  const stored =
    configuration === undefined ? 'the bootstrap configuration' : `the configuration of ${configuration.index}`;
  const right = expected.index === 0 ? 'the bootstrap configuration' : `that of ${entryName(expected)}`;
  const what = `${stored} for the one after ${entryName(covered)}`;
  partition.fail('stored configuration', `${name} takes ${what}, and ${right} is, or its content differs`);
}

function isSameConfiguration(expected: KnownConfiguration, configuration: StoredConfiguration | undefined): boolean {
  if (configuration === undefined) return expected.body === undefined;
  // The bootstrap configuration has no entry, so a snapshot encodes it for new replicas, which cannot know it.
  if (expected.body === undefined) {
    return configuration.index === 0 && isSameBytes(encodeConfiguration(expected.content), configuration.body);
  }
  return expected.index === configuration.index && isSameBytes(expected.body, configuration.body);
}

function committedPoint(
  partition: PartitionRecord,
  { name }: ReplicaRecord,
  point: { readonly index: number; readonly term: number },
): KnownEntry {
  const entry = partition.committedAt(point.index);
  if (entry?.term === point.term) return entry;
  const committed =
    entry === undefined ? `only ${partition.committedIndex} is committed` : `${entryName(entry)} is committed`;
  partition.fail('snapshot point', `${name} is given a snapshot up to ${entryName(point)}, and ${committed}`);
}
