/**
 * Runs on a partition's leader and removes expired keys and old idempotency records. It finds them in time order and
 * proposes one bounded batch at a time, so that other writes get in between. The state machine checks each item again
 * (`core/kv/machine.ts`), so a late proposal is harmless.
 *
 * After each batch the sweeper rests in proportion to the time the batch took, which limits its share of the group's
 * time. It skips the rest for items that are long overdue; otherwise the backlog could grow without bound. It remembers
 * how far it has swept and when the next item expires, so it reads nothing until then.
 *
 * A key that a transaction has locked cannot expire. The sweeper passes over it, and returns when the lock has ended.
 *
 * The sweeper also checkpoints the log clock of an idle partition that holds leases or keys with a TTL.
 */
import { encodeCommand } from '../../../core/kv/command.ts';
import type { SweepCommand } from '../../../core/kv/commands/sweep.ts';
import type { Intent } from '../../../core/kv/intents.ts';
import { lockName } from '../../../core/kv/transaction-table.ts';
import type { ExpiringKey, MachineState, RememberedAt, StateReader, StateWrite } from '../../../core/kv/types.ts';
import type { LimitsConfig, StateConfig } from '../../../config/config.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Storage, TimePosition, TimeRange } from '../../../core/ports/storage.ts';
import { isCommitted, type ReplicaOutcome } from '../outcomes.ts';

export type SweepLimits = Pick<
  StateConfig,
  'sweepItemsMax' | 'sweepItemsUnhurried' | 'sweepPercent' | 'sweepLateMs' | 'idempotencyRetentionMs'
> &
  Pick<LimitsConfig, 'commandBytesMax'>;

export interface SweeperOptions {
  readonly partition: PartitionId;
  readonly state: Pick<StateReader, 'transactions'>;
  readonly storage: Pick<Storage, 'expiringKeys' | 'rememberedResults'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly limits: SweepLimits;
  /** Proposes on this replica, like `Proposals.admitOwn`. */
  readonly propose: (body: Buffer, answer: (outcome: ReplicaOutcome) => void) => void;
  readonly hasLeases: () => boolean;
  readonly onFailure: (error: unknown) => void;
}

/**
 * Only commands make log time durable, so restarting all replicas loses the time since the last command. While a key or
 * lease can expire, the leader proposes an empty sweep after this long without a command, which bounds the loss.
 * Idempotency records need no checkpoints: their retention is only a minimum. A checkpoint uses a revision, but
 * produces no event for watches.
 *
 * Safety: a checkpoint is stamped like any write, with time that has really elapsed, so no key expires early.
 */
const clockCheckpointMs = 5000;
/** An upper bound for what an item takes in a sweep, besides its name. */
const itemOverheadBytes = 16;

export class Sweeper {
  readonly #options: SweeperOptions;
  readonly #expiringKeys = new SweepCursor();
  readonly #idempotencyRecords = new SweepCursor();
  /** The intents whose expired keys were passed over, each with the earliest of their expiry times. */
  readonly #skipped = new Map<Intent, number>();
  #busy = false;
  #stopped = false;
  /** Monotonic ms. Ignored while items are long overdue. */
  #restsUntil = -Infinity;
  /** Monotonic ms. */
  readonly #startedAt: number;
  /** The expiring keys and idempotency records when the last sweep began. */
  #itemsBefore = Infinity;

  constructor(options: SweeperOptions) {
    this.#options = options;
    this.#startedAt = options.clock.monotonicMs();
  }

  /** An entry may add an item that expires before all known ones. */
  applied(writes: readonly StateWrite[]): void {
    for (const write of writes) {
      if (write.type === 'put' && write.record.expiresAt !== 0) this.#expiringKeys.added(write.record.expiresAt);
      else if (write.type === 'remember') this.#idempotencyRecords.added(write.remembered.at);
    }
  }

  /** A snapshot has replaced the state. */
  installed(): void {
    this.#expiringKeys.forget();
    this.#idempotencyRecords.forget();
  }

  stop(): void {
    this.#stopped = true;
  }

  isDue(state: MachineState, logTime: number): boolean {
    if (this.#busy) return false;
    if (this.#skipped.size > 0) this.#revisitUnlocked();
    const needsCheckpoint =
      logTime - state.logTime >= clockCheckpointMs && (state.expiring > 0 || this.#options.hasLeases());
    return needsCheckpoint || this.#hasItemsToSweep(state, logTime);
  }

  #revisitUnlocked(): void {
    const table = this.#options.state.transactions();
    for (const [intent, expiresAt] of this.#skipped) {
      if (table.find(intent.id)?.record === intent) continue;
      this.#skipped.delete(intent);
      this.#expiringKeys.added(expiresAt);
    }
  }

  #maybeSkip({ key, expiresAt }: ExpiringKey): boolean {
    const holder = this.#options.state.transactions().holderOf(lockName(key));
    if (holder !== undefined) this.#skipped.set(holder, Math.min(expiresAt, this.#skipped.get(holder) ?? Infinity));
    return holder !== undefined;
  }

  #hasItemsToSweep(state: MachineState, logTime: number): boolean {
    const lateMs = this.#lateMs(state, logTime);
    return lateMs >= 0 && (this.#isUrgent(state, lateMs) || this.#options.clock.monotonicMs() >= this.#restsUntil);
  }

  /** How long the oldest item has been expired, in ms. Negative if none has. */
  #lateMs({ expiring, remembered }: MachineState, logTime: number): number {
    const ofKeys = expiring > 0 ? this.#expiringKeys.lateMs(logTime) : -1;
    const { idempotencyRetentionMs } = this.#options.limits;
    return remembered > 0
      ? Math.max(ofKeys, this.#idempotencyRecords.lateMs(logTime - idempotencyRetentionMs))
      : ofKeys;
  }

  /**
   * Items that were overdue at the start, as in an embedded store that was closed, do not show that the sweeper is too
   * slow. Hurrying would starve the first requests, so it does that only if their number stops falling.
   */
  #isUrgent({ expiring, remembered }: MachineState, lateMs: number): boolean {
    const { clock, limits } = this.#options;
    if (lateMs < limits.sweepLateMs) return false;
    return clock.monotonicMs() - this.#startedAt >= limits.sweepLateMs || expiring + remembered >= this.#itemsBefore;
  }

  /** Call it on a leader when `isDue` is true. */
  sweep(state: MachineState, logTime: number): void {
    if (!this.#hasItemsToSweep(state, logTime)) return this.#checkpointClock();
    const { sweepItemsMax, sweepItemsUnhurried } = this.#options.limits;
    const limit = this.#isUrgent(state, this.#lateMs(state, logTime)) ? sweepItemsMax : sweepItemsUnhurried;
    this.#itemsBefore = state.expiring + state.remembered;
    this.#busy = true;
    this.#sweep(logTime, Math.min(limit, sweepItemsMax)).catch((error: unknown) => {
      this.#busy = false;
      if (!this.#stopped) this.#options.onFailure(error);
    });
  }

  /** If the proposal fails, the checkpoint is still due at the next tick. */
  #checkpointClock(): void {
    this.#busy = true;
    this.#options.propose(encodeCommand(sweepOf([], [])), () => (this.#busy = false));
  }

  async #sweep(logTime: number, limit: number): Promise<void> {
    const { partition, storage, clock, limits, propose } = this.#options;
    const { idempotencyRetentionMs, sweepPercent } = limits;
    const startedAt = clock.monotonicMs();
    // Keys and idempotency records share the entry.
    const bytesMax = limits.commandBytesMax / 2;
    const due = await this.#expiringKeys.scan((range) => storage.expiringKeys(partition, range), {
      through: logTime,
      limit,
      bytesMax,
      positionOf: positionOfKey,
    });
    const old = await this.#idempotencyRecords.scan((range) => storage.rememberedResults(partition, range), {
      through: logTime - idempotencyRetentionMs,
      limit: limit - due.length,
      bytesMax,
      positionOf: (record) => record,
    });
    const unlocked = this.#stopped ? [] : due.filter((item) => !this.#maybeSkip(item));
    if (this.#stopped || unlocked.length + old.length === 0) {
      this.#expiringKeys.swept(due.map(positionOfKey));
      this.#busy = false;
      return;
    }
    propose(encodeCommand(sweepOf(unlocked, old)), (outcome) => {
      this.#busy = false;
      const now = clock.monotonicMs();
      this.#restsUntil = now + (now - startedAt) * (100 / sweepPercent - 1);
      // After any other outcome, the next scan finds the remaining items again.
      if (!isCommitted(outcome)) return;
      // A key that was locked in the meantime is still there, and must be found again.
      if (outcome.type === 'done' && outcome.result.type === 'swept' && outcome.result.expired === unlocked.length)
        this.#expiringKeys.swept(due.map(positionOfKey));
      this.#idempotencyRecords.swept(old);
    });
  }
}

interface ScanOptions<Item> {
  readonly through: number;
  readonly limit: number;
  /** What the items may take in a sweep. The first is returned whatever its size. */
  readonly bytesMax: number;
  readonly positionOf: (item: Item) => TimePosition;
}

/** A cursor over one time index: how far it has been swept, and when its next item expires. */
class SweepCursor {
  /** No item remains at or before this position. */
  #sweptThrough: TimePosition | undefined;
  /** No item is earlier than this log time. 0 if unknown. */
  #nextAt = 0;
  /** The time of the earliest item added since the last scan began. */
  #addedAt = Infinity;

  /** How long the first item has been expired at `logTime`, in ms. 0 if unknown, negative if none has. */
  lateMs(logTime: number): number {
    return this.#nextAt === 0 ? 0 : logTime - this.#nextAt;
  }

  added(at: number): void {
    this.#nextAt = Math.min(this.#nextAt, at);
    this.#addedAt = Math.min(this.#addedAt, at);
    // Rarely, an item is added in the swept range. The empty name sorts first, so this moves the cursor before it.
    if (this.#sweptThrough !== undefined && at <= this.#sweptThrough.at) this.#sweptThrough = { at, name: noName };
  }

  swept(positions: readonly TimePosition[]): void {
    const last = positions.at(-1);
    if (last === undefined) return;
    // An item that was added in the meantime may sort before `last`.
    this.#sweptThrough = this.#addedAt <= last.at ? { at: this.#addedAt, name: noName } : last;
  }

  forget(): void {
    this.#sweptThrough = undefined;
    this.#nextAt = 0;
  }

  /** Returns up to `limit` items that have expired by `through`, and updates `#nextAt`. */
  async scan<Item>(
    read: (range: TimeRange) => Promise<readonly Item[]>,
    { through, limit, bytesMax, positionOf }: ScanOptions<Item>,
  ): Promise<readonly Item[]> {
    if (this.#nextAt > through || limit === 0) return [];
    const after = this.#sweptThrough;
    // Reset before the read, so that `added` records the items that the read may miss.
    this.#nextAt = Infinity;
    this.#addedAt = Infinity;
    const found = await read({ after, through: Infinity, limit: limit + 1 });
    const due: Item[] = [];
    let bytes = 0;
    for (const item of found.slice(0, limit)) {
      const { at, name } = positionOf(item);
      bytes += name.length + itemOverheadBytes;
      if (at > through || (bytes > bytesMax && due.length > 0)) break;
      due.push(item);
    }
    const next = found[due.length];
    // An expired item stays due until it is removed.
    const first = due[0] ?? next;
    if (first !== undefined) this.#nextAt = Math.min(this.#nextAt, positionOf(first).at);
    return due;
  }
}

const noName = Buffer.alloc(0);

function positionOfKey({ key, expiresAt }: ExpiringKey): TimePosition {
  return { at: expiresAt, name: key };
}

function sweepOf(due: readonly ExpiringKey[], old: readonly RememberedAt[]): SweepCommand {
  const expire = due.map(({ key, revision, generation }) => ({ key, version: { revision, generation } }));
  return { type: 'sweep', expire, forget: old };
}
