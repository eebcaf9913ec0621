/** Splits the operations that a batch has for one partition into steps, which run one after another. */
import { asBuffer } from '../../../base/bytes.ts';
import type { Operation } from '../../../core/kv/commands/operation.ts';
import { keyHash } from '../../../core/kv/key-hash.ts';
import { anyOperation } from '../../../core/kv/commands/table.ts';
import type { BatchItem } from '../../../core/kv/commands/batch.ts';
import type { BatchDedupOf } from './records.ts';

export interface PlannedOperation extends BatchItem {
  /** The index in the request. */
  readonly position: number;
  /** The key with one character per byte, for use in maps. */
  readonly keyId: string;
}

/** The reads of a step run in parallel. The writes of a step form one log entry. */
export interface BatchStep {
  readonly type: 'read' | 'write';
  readonly operations: PlannedOperation[];
}

/** The header and frame of a batch command. */
const commandOverheadBytes = 64;
/** An upper bound for the length, name and digest of one operation. */
const itemOverheadBytes = 300;

/**
 * With an idempotency key every write gets a record. So does a get whose key the batch writes afterwards: a retry that
 * read the key again would see that later write.
 */
export function planOperations(
  operations: readonly Operation[],
  dedupOf: BatchDedupOf | undefined,
): PlannedOperation[] {
  const planned: PlannedOperation[] = [];
  const written = new Set<string>();
  for (let position = operations.length - 1; position >= 0; position -= 1) {
    const operation = operations[position] as Operation;
    const keyId = asBuffer(operation.key).toString('latin1');
    if (dedupOf !== undefined && operation.type !== 'get') written.add(keyId);
    const dedup = written.has(keyId) ? dedupOf?.(operation, position) : undefined;
    planned.push({ operation, dedup, position, keyId });
  }
  return planned.reverse();
}

/** A run of reads forms one step. A run of writes forms as few as its keys and its size allow. */
export function planSteps(operations: readonly PlannedOperation[], commandBytesMax: number): BatchStep[] {
  return runsOf(operations).flatMap((run) =>
    run.type === 'read' ? [run] : splitByKey(run.operations).flatMap((round) => splitBySize(round, commandBytesMax)),
  );
}

/**
 * Groups the operations into alternating runs of reads and of writes. Each joins the first run of its kind that keeps it
 * after the earlier operations of its hash, so those of one key or tag stay in order. Other keys might as well be in
 * other partitions, and keeping their order would cost a commit for each write that follows a read.
 */
function runsOf(operations: readonly PlannedOperation[]): BatchStep[] {
  const runs: BatchStep[] = [];
  /** The position of each hash's latest run, unless that is the first. */
  const latest = new Map<number, number>();
  for (const planned of operations) {
    const { key } = planned.operation;
    const type = planned.operation.type === 'get' ? 'read' : 'write';
    let at = latest.size === 0 ? 0 : (latest.get(keyHash(key)) ?? 0);
    if ((runs[at]?.type ?? type) !== type) {
      at += 1;
      latest.set(keyHash(key), at);
    }
    (runs[at] ??= { type, operations: [] }).operations.push(planned);
  }
  return runs;
}

/**
 * Puts the nth write of each key into the nth round. Safety: a log entry has one revision and one watch event per key,
 * so two writes of a key in one entry would share an ETag.
 */
function splitByKey(writes: readonly PlannedOperation[]): PlannedOperation[][] {
  const rounds: PlannedOperation[][] = [];
  const counts = new Map<string, number>();
  for (const write of writes) {
    const round = counts.get(write.keyId) ?? 0;
    counts.set(write.keyId, round + 1);
    (rounds[round] ??= []).push(write);
  }
  return rounds;
}

function splitBySize(writes: readonly PlannedOperation[], commandBytesMax: number): BatchStep[] {
  const steps: BatchStep[] = [];
  let bytes = 0;
  for (const write of writes) {
    const size = anyOperation.bytes(write.operation) + itemOverheadBytes;
    const step = steps.at(-1);
    if (step !== undefined && bytes + size <= commandBytesMax) {
      step.operations.push(write);
      bytes += size;
    } else {
      steps.push({ type: 'write', operations: [write] });
      bytes = commandOverheadBytes + size;
    }
  }
  return steps;
}
