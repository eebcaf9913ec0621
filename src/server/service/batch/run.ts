/**
 * Runs a batch on the node that received it. Partitions run in parallel. Each operation is atomic; the batch is not.
 *
 * Safety: the operations on one key take effect in request order, across any retries with the same idempotency key. An
 * operation is sent only after the log has recorded its predecessors on that key, so the recorded operations of a key
 * are always a prefix of those requested. A retry replays that prefix and continues after it.
 *
 * A key that a stalled transaction has locked blocks no other key: its operations are deferred, in order, until the
 * partition's other operations have run.
 *
 * A partition that has been split refuses a step and gets no later one. Its remaining operations are then grouped again.
 */
import { assert } from '../../../base/assert.ts';
import type { Moved } from '../../../cluster/replica/outcomes.ts';
import { isMoved, type KvOutcome, type KvRequest } from '../../../cluster/routing/requests.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import type { Operation } from '../../../core/kv/commands/operation.ts';
import type { OperationResult } from '../../../core/kv/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { planOperations, planSteps, type BatchStep, type PlannedOperation } from './plan.ts';
import { ReadQueue, type BatchReadSlots } from './reads.ts';
import type { BatchDedupOf } from './records.ts';

/** The values read exceed the limit of one batch, or the memory that the node has left. */
export type ReadRefusal = { readonly type: 'reads_too_large' } | { readonly type: 'out_of_memory' };

export interface BatchFailure {
  readonly type: 'failure';
  readonly partition: PartitionId;
  /** `not_retained`: an earlier attempt recorded this get without its value. */
  readonly cause: KvOutcome | ReadRefusal | { readonly type: 'not_retained' };
  /** Set if the operation was not sent: the position of the operation on the same key that failed. */
  readonly blockedBy?: number;
}

export type BatchResult =
  | {
      readonly type: 'result';
      readonly partition: PartitionId;
      readonly result: OperationResult;
      readonly logTime: number;
    }
  | BatchFailure;

export interface BatchPorts {
  partitionOf(key: Uint8Array): PartitionId;
  /** With `partition`, the request goes to no other. */
  execute(request: KvRequest, partition?: PartitionId): Promise<KvOutcome>;
  /** After a split, makes `partitionOf` follow the newer map for these operations. False if that failed. */
  replan(operations: readonly Operation[]): Promise<boolean>;
  /** Reserves memory for a value that was read. */
  maybeReserve(value: Uint8Array): boolean;
  /** Undefined for a batch without an idempotency key. */
  readonly dedupOf: BatchDedupOf | undefined;
  readonly commandBytesMax: number;
  /** The limit on the total size of the values returned. */
  readonly readBytesMax: number;
  readonly readSlots: BatchReadSlots;
  /** Fails the deferred operations, instead of waiting for their keys. */
  readonly failOnStall: boolean;
}

/** Returns one result per operation, in request order. */
export async function runBatch(operations: readonly Operation[], ports: BatchPorts): Promise<BatchResult[]> {
  const batch = new Batch(ports);
  for (let left = planOperations(operations, ports.dedupOf); ;) {
    await Promise.all([...byPartition(left, ports)].map(([partition, part]) => batch.run(partition, part)));
    const moved = batch.takeMoved();
    if (moved === undefined) return batch.results;
    left = left.filter(({ position }) => batch.results[position] === undefined);
    if (await ports.replan(left.map(({ operation }) => operation))) continue;
    for (const { position } of left)
      batch.results[position] = { type: 'failure', partition: moved.partition, cause: moved };
    return batch.results;
  }
}

function byPartition(operations: readonly PlannedOperation[], ports: BatchPorts): Map<PartitionId, PlannedOperation[]> {
  const parts = new Map<PartitionId, PlannedOperation[]>();
  for (const planned of operations) {
    const partition = ports.partitionOf(planned.operation.key);
    const part = parts.get(partition);
    if (part === undefined) parts.set(partition, [planned]);
    else part.push(planned);
  }
  return parts;
}

/** Whether a write that failed with this cause may have been applied, or may still be. */
export function mayApply({ type }: BatchFailure['cause']): boolean {
  return type === 'unknown' || type === 'in_progress';
}

/** Recorded gets are log entries. More of them at once could trip the leader's write admission. */
const recordedReadsAtOnce = 8;

class Batch {
  readonly results: BatchResult[] = [];
  readonly #ports: BatchPorts;
  readonly #reads: ReadQueue;
  readonly #recordedReads = new ReadQueue({ max: recordedReadsAtOnce, used: 0 });
  /** Keys for which nothing more may be sent to the log, with the result to report instead. */
  readonly #blocked = new Map<string, BatchFailure>();
  /** Partitions that had no leader in their current step. Queued reads fail at once instead of waiting in turn. */
  readonly #leaderless = new Map<PartitionId, KvOutcome>();
  /** Keys that a stalled transaction has locked, with the conflict that showed it. */
  readonly #stalled = new Map<string, KvOutcome>();
  /** Partitions that have only such keys left, and now wait for them. */
  readonly #waiting = new Set<PartitionId>();
  /** Partitions that have been split since their operations were grouped. */
  readonly #moved = new Map<PartitionId, Moved>();
  #readRefusal: ReadRefusal | undefined;

  constructor(ports: BatchPorts) {
    this.#ports = ports;
    this.#reads = new ReadQueue(ports.readSlots, ports.readBytesMax);
  }

  async run(partition: PartitionId, part: readonly PlannedOperation[]): Promise<void> {
    await this.#runSteps(partition, part);
    if (this.#stalled.size === 0 || this.#moved.has(partition)) return;
    const deferred = part.filter(({ position }) => this.results[position] === undefined);
    this.#waiting.add(partition);
    if (!this.#ports.failOnStall) await this.#runSteps(partition, deferred);
    if (this.#moved.has(partition)) return;
    for (const { keyId, position } of deferred) {
      this.results[position] ??= { type: 'failure', partition, cause: this.#stalled.get(keyId) as KvOutcome };
    }
  }

  /** Once all partitions have run: a refusal that left operations without a result, if there was one. */
  takeMoved(): Moved | undefined {
    const [moved] = this.#moved.values();
    this.#moved.clear();
    this.#waiting.clear();
    return moved;
  }

  async #runSteps(partition: PartitionId, part: readonly PlannedOperation[]): Promise<void> {
    const isWaiting = this.#waiting.has(partition);
    for (const { type, operations } of planSteps(part, this.#ports.commandBytesMax)) {
      if (this.#moved.has(partition)) return;
      const ready = operations.filter((one) => (isWaiting || !this.#stalled.has(one.keyId)) && !this.#maybeSkip(one));
      if (ready.length === 0) continue;
      if (isWaiting) {
        if (!(await this.#runWaiting(partition, { type, operations: ready }))) return;
      } else if (type === 'write') await this.#write(partition, ready);
      else await Promise.all(ready.map((get) => this.#queueRead(partition, get)));
      this.#leaderless.delete(partition);
    }
  }

  /** Reads go one at a time, and take none of the node's read slots. False if a key stayed locked or has moved. */
  async #runWaiting(partition: PartitionId, { type, operations }: BatchStep): Promise<boolean> {
    for (const some of type === 'write' ? [operations] : operations.map((get) => [get])) {
      const [first] = some as [PlannedOperation];
      await (type === 'write' ? this.#write(partition, some) : this.#read(partition, first));
      const result = this.results[first.position];
      if (result === undefined || (result.type === 'failure' && result.cause.type === 'conflict')) return false;
    }
    return true;
  }

  #maybeSkip({ operation, dedup, keyId, position }: PlannedOperation): boolean {
    const failure = this.#blocked.get(keyId);
    if (failure === undefined || (operation.type === 'get' && dedup === undefined)) return false;
    this.results[position] = failure;
    return true;
  }

  async #write(partition: PartitionId, writes: readonly PlannedOperation[]): Promise<void> {
    const outcome = await this.#propose(partition, writes);
    if (outcome.type === 'done' && outcome.result.type === 'batch') {
      const { logTime } = outcome;
      for (const [i, result] of outcome.result.results.entries()) {
        this.results[(writes[i] as PlannedOperation).position] = { type: 'result', partition, result, logTime };
      }
      return;
    }
    if (isStalled(outcome) && writes.length > 1) {
      // None of them was applied. Halving finds the locked keys without an entry for each of the others.
      const half = writes.length >>> 1;
      await Promise.all([writes.slice(0, half), writes.slice(half)].map((some) => this.#write(partition, some)));
      return;
    }
    // A full disk still accepts deletes. The keys of a step are distinct, so they overtake no put of their key.
    const deletes = writes.filter(isDelete);
    const resend = outcome.type === 'disk_full' && deletes.length > 0 && deletes.length < writes.length;
    for (const write of writes) if (!(resend && isDelete(write))) this.#fail(partition, write, outcome);
    if (resend) await this.#write(partition, deletes);
  }

  #queueRead(partition: PartitionId, get: PlannedOperation): Promise<void> {
    const read = (): Promise<void> => this.#reads.run(() => this.#read(partition, get));
    return get.dedup === undefined ? read() : this.#recordedReads.run(read);
  }

  async #read(partition: PartitionId, get: PlannedOperation): Promise<void> {
    const earlierFailure = this.#readRefusal ?? this.#leaderless.get(partition);
    if (earlierFailure?.type === 'reads_too_large' && get.dedup !== undefined) return this.#omit(partition, get);
    if (earlierFailure !== undefined) return this.#fail(partition, get, earlierFailure);
    const outcome = await (get.dedup === undefined ? this.#readKey(partition, get) : this.#record(partition, get));
    if (outcome.type !== 'value' && outcome.type !== 'done') {
      if (outcome.type === 'no_leader' && !isMoved(outcome)) this.#leaderless.set(partition, outcome);
      return this.#fail(partition, get, outcome);
    }
    const result = readResult(outcome);
    if (result.type === 'condition_failed') return this.#fail(partition, get, { type: 'not_retained' });
    this.#reads.count(result.type === 'value' ? result.record.value.length : 0);
    const refusal = result.type === 'value' ? this.#admit(result.record.value) : undefined;
    if (refusal !== undefined) return this.#fail(partition, get, refusal);
    this.results[get.position] = { type: 'result', partition, result, logTime: outcome.logTime };
  }

  /** A recorded get has an entry to itself, because the result of an entry must fit into one peer message. */
  async #record(partition: PartitionId, get: PlannedOperation): Promise<KvOutcome> {
    const recorded = await this.#propose(partition, [get]);
    if (recorded.type !== 'disk_full') return recorded;
    const read = await this.#readKey(partition, get);
    if (read.type !== 'value') return read;
    // Safety: if the placeholder is the first record of this get, no attempt had sent its successors before the read.
    const placed = await this.#recordPlaceholder(partition, get);
    return placed.type === 'done' && !placed.replayed && placed.result.type === 'condition_failed' ? read : placed;
  }

  /** Fails a get beyond the read limit without holding up the writes after it. */
  async #omit(partition: PartitionId, get: PlannedOperation): Promise<void> {
    const placed = await this.#recordPlaceholder(partition, get);
    this.#fail(partition, get, placed.type === 'done' ? { type: 'reads_too_large' } : placed);
  }

  /**
   * Records a get without its value, as a delete whose condition cannot hold. A retry finds that result and fails the
   * get, instead of reading what the batch wrote afterwards.
   */
  #recordPlaceholder(partition: PartitionId, { operation: { key }, dedup }: PlannedOperation): Promise<KvOutcome> {
    const body = encodeCommand({ type: 'delete', key, conditions: { match: 'any', noneMatch: 'any' } }, dedup);
    return this.#ports.execute({ type: 'write', key, body, failOnStall: !this.#waiting.has(partition) }, partition);
  }

  #admit(value: Uint8Array): ReadRefusal | undefined {
    if (this.#readRefusal !== undefined) return this.#readRefusal;
    if (this.#reads.exceedsLimit) this.#readRefusal = { type: 'reads_too_large' };
    else if (!this.#ports.maybeReserve(value)) this.#readRefusal = { type: 'out_of_memory' };
    return this.#readRefusal;
  }

  #readKey(partition: PartitionId, { operation: { key } }: PlannedOperation): Promise<KvOutcome> {
    return this.#ports.execute({ type: 'read', key, failOnStall: !this.#waiting.has(partition) });
  }

  #propose(partition: PartitionId, items: readonly PlannedOperation[]): Promise<KvOutcome> {
    const { key } = (items[0] as PlannedOperation).operation;
    const body = encodeCommand({ type: 'batch', items });
    return this.#ports.execute({ type: 'write', key, body, failOnStall: !this.#waiting.has(partition) }, partition);
  }

  #fail(partition: PartitionId, planned: PlannedOperation, cause: BatchFailure['cause']): void {
    const { operation, dedup, keyId, position } = planned;
    if (isMoved(cause)) return void this.#moved.set(partition, cause);
    if (isStalled(cause) && !this.#waiting.has(partition)) return void this.#stalled.set(keyId, cause as KvOutcome);
    const failure: BatchFailure = { type: 'failure', partition, cause };
    this.results[position] = failure;
    // These gets are recorded, so their place in the order is settled.
    if (cause.type === 'reads_too_large' || cause.type === 'not_retained') return;
    // The operation can still take effect after its successors: through a retry, or because it is in flight.
    if (dedup !== undefined || (operation.type !== 'get' && mayApply(cause))) {
      this.#blocked.set(keyId, { ...failure, cause: causeOfSkip(cause), blockedBy: position });
    }
  }
}

/**
 * An operation that was never sent has had no effect, even if the one that blocked it may have. `in_progress` stays,
 * because the earlier attempt that is still running may go on to send it.
 */
function causeOfSkip(cause: BatchFailure['cause']): BatchFailure['cause'] {
  return cause.type === 'unknown' ? { type: 'no_leader', partition: cause.partition, detail: cause.detail } : cause;
}

function isStalled(cause: BatchFailure['cause']): boolean {
  return cause.type === 'conflict' && cause.stalled === true;
}

function isDelete({ operation }: PlannedOperation): boolean {
  return operation.type === 'delete';
}

function readResult(outcome: Extract<KvOutcome, { type: 'value' | 'done' }>): OperationResult {
  if (outcome.type === 'value') {
    return outcome.record === undefined ? { type: 'not_found' } : { type: 'value', record: outcome.record };
  }
  const result = outcome.result.type === 'batch' ? outcome.result.results[0] : outcome.result;
  assert(
    result?.type === 'value' ||
      result?.type === 'not_found' ||
      result?.type === 'condition_failed' ||
      result?.type === 'key_reused',
    'a recorded get has the result of a get or of its placeholder',
  );
  return result;
}
