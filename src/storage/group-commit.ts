/**
 * Group commit for all Raft groups of a node. The log database and the state database each have one queue and at most
 * one synced batch in flight.
 *
 * Safety: the state is never durable ahead of its log, or a crash would leave an applied index past the end of the log.
 * This needs enforcing because a leader can apply an entry that only its followers have made durable. A replica submits
 * an entry before it stages the entry's changes, both get ordinals from one counter, and a state batch takes only
 * ordinals below that of the oldest log write that is not durable yet.
 *
 * The state may lag, because a restart reapplies the log. Responses wait only for log writes, so only those advance the
 * high-water mark.
 *
 * The same rule makes a snapshot install atomic across both databases. The log batch is the commit point, and the state
 * batch that switches areas follows it. After a crash between the two, `recovery.ts` completes the switch.
 */
import { assert } from '../base/assert.ts';
import type { StorageMeter } from '../core/ports/meters.ts';
import type { StorageConfig } from '../config/config.ts';
import type { MachineState, StateWrite } from '../core/kv/types.ts';
import type { Clock } from '../base/clock.ts';
import type { LogWrite, StoredConfiguration } from '../core/ports/storage.ts';
import { BatchSequence, type RecoveredSequence } from './batch-sequence.ts';
import { CommitQueue, type QueuedCommit } from './commit-queue.ts';
import type { Databases, DatabaseName } from './database.ts';
import type { DestructionWrite } from './destruction.ts';
import type { Group } from './group.ts';
import type { EntriesInBatch } from './log/group-log.ts';
import type { HighWaterMark, HighWaterPosition } from './high-water.ts';
import { indexKeyBytes } from './format/keys.ts';
import { recordOverheadBytes } from './format/records.ts';
import type { StagingWrite } from './snapshot/staging-area.ts';
import type { StateHeaders } from './state/state-headers.ts';
import { StateQueue } from './state/state-queue.ts';
import type { StateBarriers } from './state/state-barriers.ts';

export interface GroupCommitOptions {
  readonly databases: Databases;
  readonly highWater: HighWaterMark;
  readonly config: StorageConfig;
  /** The node's start counter. */
  readonly startCount: number;
  readonly after: Clock['after'];
  /**
   * Runs its callback after the replicas that were just notified of a durable log batch have run, so that their new
   * writes join the next batch. If omitted, the next batch starts immediately.
   */
  readonly afterTurn?: ((callback: () => void) => void) | undefined;
  /** Called once, if a batch cannot be made durable. The node must stop, because its memory is ahead of its disk. */
  readonly onFailure: (error: unknown) => void;
  /** Called after each fsync, before any durability callback. For power failure tests. */
  readonly onSynced?: (database: DatabaseName) => void;
  readonly meter?: StorageMeter | undefined;
}

/** What the queues continue from, and what they share with the groups. */
export interface GroupCommitParts {
  readonly logSequence: RecoveredSequence;
  readonly stateSequence: RecoveredSequence;
  readonly stateHeaders: StateHeaders;
  readonly barriers: StateBarriers;
  readonly inBatch: EntriesInBatch;
}

type QueuedLogWrite =
  | (QueuedCommit & {
      readonly type: 'append';
      readonly group: Group;
      readonly write: LogWrite;
      readonly onDurable: () => void;
    })
  | (QueuedCommit & { readonly type: 'destruction'; readonly write: DestructionWrite; readonly onDurable: () => void });

export class GroupCommit {
  readonly #options: GroupCommitOptions;
  readonly #log: CommitQueue<QueuedLogWrite>;
  readonly #state: StateQueue;
  readonly #barriers: StateBarriers;
  /** These reject the log writes of replica deletions if the storage fails. */
  readonly #destructionFailed = new Set<(error: unknown) => void>();
  #ordinal = 0;
  #failed = false;
  /** True while durability callbacks run. The writes they queue share the next batch. */
  #runningCallbacks = false;
  /** Set by `close`, and called once the queues are idle. */
  #closing: (() => void) | undefined;

  constructor(options: GroupCommitOptions, parts: GroupCommitParts) {
    const { config, databases, startCount, meter } = options;
    this.#options = options;
    this.#barriers = parts.barriers;
    const onFailure = (error: unknown): void => this.fail(error);
    const { batchBytesMax } = config;
    this.#log = new CommitQueue({
      database: databases.log,
      sequence: new BatchSequence({ config, startCount, recovered: parts.logSequence }),
      batchBytesMax,
      encode: (items, batch, scratch) => {
        parts.inBatch.clear();
        const encode = (item: QueuedLogWrite): number =>
          item.type === 'append'
            ? item.group.encodeLogWrite(item.write, batch, scratch)
            : item.write.encode(batch, scratch);
        return items.reduce((bytes, item) => bytes + encode(item), 0);
      },
      onDurable: (items, mark) => this.#logDurable(items, mark),
      onFailure,
      onBatch: meter && ((batch) => meter.batchBegun('log', batch)),
    });
    this.#state = new StateQueue({
      database: databases.state,
      sequence: new BatchSequence({ config, startCount, recovered: parts.stateSequence }),
      config,
      stateHeaders: parts.stateHeaders,
      after: options.after,
      barriers: this.#barriers,
      onDue: () => this.flush(),
      onSynced: () => this.#tryStep(() => this.#synced('state')),
      onSettled: () => {
        this.flush();
        this.#resolveIfIdle();
      },
      onFailure,
      onBatch: meter && ((batch) => meter.batchBegun('state', batch)),
    });
  }

  get acceptsWrites(): boolean {
    return !this.#failed && this.#closing === undefined;
  }

  get isClosing(): boolean {
    return this.#closing !== undefined;
  }

  /** Call it only while `acceptsWrites`. */
  appendLog(group: Group, write: LogWrite, onDurable: () => void): void {
    const bytes = bytesOf(write) + indexKeyBytes * group.queued(write);
    this.#log.push({ type: 'append', group, ordinal: this.#nextOrdinal(), bytes, write, onDurable });
  }

  /** Call it only while `acceptsWrites`. */
  stageState(
    group: Group,
    writes: readonly StateWrite[],
    machineState: MachineState,
    configuration: StoredConfiguration | undefined,
    kept: Uint8Array | undefined,
  ): void {
    const ordinal = this.#nextOrdinal();
    const logStart = group.state.keepsChanges ? group.log.firstIndex() : undefined;
    const change = group.state.stage(ordinal, writes, machineState, { configuration, kept, logStart });
    this.#state.push(group.state, change, change.bytes);
    this.#barriers.staged(group.state.partition, machineState.appliedIndex, ordinal);
  }

  pushStaging(write: StagingWrite): Promise<void> {
    if (!this.acceptsWrites) return Promise.reject(closed());
    const durable = this.#state.pushStaging(this.#nextOrdinal(), write);
    this.flush();
    return durable;
  }

  readonly pushDestruction = (write: DestructionWrite): Promise<void> => {
    if (!this.acceptsWrites) return Promise.reject(closed());
    return new Promise((resolve, reject) => {
      this.#destructionFailed.add(reject);
      const onDurable = (): void => {
        this.#destructionFailed.delete(reject);
        resolve();
      };
      this.#log.push({ type: 'destruction', ordinal: this.#nextOrdinal(), bytes: write.bytes, write, onDurable });
      this.flush();
    });
  };

  flush(): void {
    if (this.#failed || this.#runningCallbacks) return;
    this.#log.start();
    this.#state.flush(this.#log.oldestOrdinal(), this.#closing !== undefined);
  }

  pendingBytes(): number {
    return this.#log.pendingBytes() + this.#state.pendingBytes();
  }

  stagedBytes(): number {
    return this.#state.pendingBytes();
  }

  /** Never retries: the disk's content is now unknown, and LevelDB may acknowledge later writes and lose them. */
  fail(error: unknown): void {
    if (!this.#failed) {
      this.#failed = true;
      this.#options.onFailure(error);
      this.#state.failed(error);
      this.#barriers.failed(error);
      for (const reject of this.#destructionFailed) reject(error);
    }
    this.#resolveIfIdle();
  }

  /** Refuses further writes, and resolves when no batch is left to write. */
  async close(): Promise<void> {
    assert(this.#closing === undefined, 'storage is closed once');
    const idle = new Promise<void>((resolve) => {
      this.#closing = resolve;
    });
    this.#barriers.failed(closed());
    this.flush();
    this.#resolveIfIdle();
    await idle;
    this.#state.stop();
  }

  #logDurable(items: readonly QueuedLogWrite[], mark: HighWaterPosition): void {
    if (!this.#tryStep(() => this.#synced('log', mark))) return;
    for (const item of items) if (item.type === 'append') item.group.log.durable(item.write);
    this.#runningCallbacks = true;
    for (const { onDurable } of items) onDurable();
    this.#runningCallbacks = false;
    this.#flushAfterTurn();
    this.#resolveIfIdle();
  }

  /** A replica's turn usually ends with a flush, but a batch may not have woken any replica. */
  #flushAfterTurn(): void {
    const { afterTurn } = this.#options;
    if (afterTurn === undefined || this.#closing) this.flush();
    else afterTurn(() => this.flush());
  }

  #synced(database: DatabaseName, mark?: HighWaterPosition): void {
    this.#options.onSynced?.(database);
    if (mark !== undefined) this.#options.highWater.write(mark);
  }

  /** Runs `step` unless the storage has failed. Returns whether it succeeded; if not, acknowledge nothing. */
  #tryStep(step: () => void): boolean {
    if (!this.#failed) {
      try {
        step();
        return true;
      } catch (error) {
        this.fail(error);
      }
    }
    this.#resolveIfIdle();
    return false;
  }

  /** After a failure the queues never drain, but a batch in flight must still end before its database closes. */
  #resolveIfIdle(): void {
    const idle = this.#failed
      ? !this.#log.hasBatchInFlight() && !this.#state.hasBatchInFlight()
      : this.#log.isEmpty() && this.#state.isEmpty();
    if (idle) this.#closing?.();
  }

  #nextOrdinal(): number {
    this.#ordinal += 1;
    return this.#ordinal;
  }
}

/** Upper bound on the bytes that a write puts. */
export function bytesOf({ entries }: LogWrite): number {
  return entries.reduce((bytes, { body }) => bytes + recordOverheadBytes + body.length, 2 * recordOverheadBytes);
}

function closed(): Error {
  return new Error('the storage is closing and accepts no more writes');
}
