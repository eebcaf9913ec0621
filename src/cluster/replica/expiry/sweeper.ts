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
import type { DueKey, MachineState, RememberedAt, StateReader, StateWrite } from '../../../core/kv/types.ts';
import type { ReplicaOutcome } from '../options.ts';
import type { StateConfig } from '../../../config/config.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Storage, TimePlace, TimeRange } from '../../../core/ports/storage.ts';

export type SweepLimits = Pick<
  StateConfig,
  'sweepItemsMax' | 'sweepItemsUnhurried' | 'sweepPercent' | 'sweepLateMs' | 'idempotencyRetentionMs'
>;

export interface SweeperOptions {
  readonly partition: PartitionId;
  readonly state: Pick<StateReader, 'transactions'>;
  readonly storage: Pick<Storage, 'dueKeys' | 'rememberedResults'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly limits: SweepLimits;
  /** Hands a command to the leader that this replica is; answers like `Replica.propose`. */
  readonly propose: (body: Buffer, answer: (outcome: ReplicaOutcome) => void) => void;
  readonly hasLeases: () => boolean;
  readonly onFailure: (error: unknown) => void;
}

/**
 * Only commands make log time durable, so restarting all replicas loses the time since the last command. While a key
 * or lease can expire, the leader proposes an empty sweep after this long without a command, which bounds the loss. Idempotency
 * records need no checkpoints: their retention is only a minimum.
 *
 * Safety: a checkpoint is stamped like any write, with time that has really elapsed, so no key expires early.
 */
const clockCheckpointMs = 5000;

export class Sweeper {
  readonly #options: SweeperOptions;
  readonly #due = new Order();
  readonly #remembered = new Order();
  /** The intents whose expired keys were passed over, each with the earliest of their expiry times. */
  readonly #skipped = new Map<Intent, number>();
  #busy = false;
  #stopped = false;
  /** Monotonic, ms: unless there is hurry. */
  #restsUntil = -Infinity;

  constructor(options: SweeperOptions) {
    this.#options = options;
  }

  /** What an entry has changed: something may be due earlier than anything before. */
  applied(writes: readonly StateWrite[]): void {
    for (const write of writes) {
      if (write.type === 'put' && write.record.expiresAt !== 0) this.#due.added(write.record.expiresAt);
      else if (write.type === 'remember') this.#remembered.added(write.remembered.at);
    }
  }

  /** Another state took the place of the one that it knew. */
  installed(): void {
    this.#due.forget();
    this.#remembered.forget();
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
      this.#due.added(expiresAt);
    }
  }

  #maybeSkip({ key, expiresAt }: DueKey): boolean {
    const holder = this.#options.state.transactions().holderOf(lockName(key));
    if (holder !== undefined) this.#skipped.set(holder, Math.min(expiresAt, this.#skipped.get(holder) ?? Infinity));
    return holder !== undefined;
  }

  #hasItemsToSweep(state: MachineState, logTime: number): boolean {
    const lateMs = this.#lateMs(state, logTime);
    return lateMs >= 0 && (this.#hurries(lateMs) || this.#options.clock.monotonicMs() >= this.#restsUntil);
  }

  /** For how long the first has been due, ms; below 0 when nothing is. */
  #lateMs({ expiring, remembered }: MachineState, logTime: number): number {
    const ofKeys = expiring > 0 ? this.#due.lateMs(logTime) : -1;
    const { idempotencyRetentionMs } = this.#options.limits;
    return remembered > 0 ? Math.max(ofKeys, this.#remembered.lateMs(logTime - idempotencyRetentionMs)) : ofKeys;
  }

  #hurries(lateMs: number): boolean {
    return lateMs >= this.#options.limits.sweepLateMs;
  }

  /** On a leader, when something `isDue`. */
  sweep(state: MachineState, logTime: number): void {
    if (!this.#hasItemsToSweep(state, logTime)) return this.#checkpointClock();
    const { sweepItemsMax, sweepItemsUnhurried } = this.#options.limits;
    const limit = this.#hurries(this.#lateMs(state, logTime)) ? sweepItemsMax : sweepItemsUnhurried;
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
    const due = await this.#due.look((range) => storage.dueKeys(partition, range), {
      through: logTime,
      limit,
      placeOf: placeOfDue,
    });
    const old = await this.#remembered.look((range) => storage.rememberedResults(partition, range), {
      through: logTime - idempotencyRetentionMs,
      limit: limit - due.length,
      placeOf: placeOfRemembered,
    });
    const unlocked = this.#stopped ? [] : due.filter((item) => !this.#maybeSkip(item));
    if (this.#stopped || unlocked.length + old.length === 0) {
      this.#due.gone(due.map(placeOfDue));
      this.#busy = false;
      return;
    }
    propose(encodeCommand(sweepOf(unlocked, old)), (outcome) => {
      this.#busy = false;
      const now = clock.monotonicMs();
      this.#restsUntil = now + (now - startedAt) * (100 / sweepPercent - 1);
      // Whatever else became of it: what is left is found again by the next look.
      if (outcome.type !== 'result') return;
      // A key that was locked in the meantime is still there, and must be found again.
      if (outcome.result.type === 'swept' && outcome.result.expired === unlocked.length)
        this.#due.gone(due.map(placeOfDue));
      this.#remembered.gone(old.map(placeOfRemembered));
    });
  }
}

interface Look<Item> {
  readonly through: number;
  readonly limit: number;
  readonly placeOf: (item: Item) => TimePlace;
}

/** One order by time: how far all is gone, and when there is something again. */
class Order {
  /** Nothing is left at or before it. */
  #goneThrough: TimePlace | undefined;
  /** Log time, ms: nothing is earlier. 0: it is not known what there is. */
  #nextAt = 0;
  /** The earliest that was added since the last look began. */
  #addedAt = Infinity;

  /** For how long the first has been due by `logTime`, ms; 0 while it is not known when that was, below 0 when nothing is due. */
  lateMs(logTime: number): number {
    return this.#nextAt === 0 ? 0 : logTime - this.#nextAt;
  }

  added(at: number): void {
    this.#nextAt = Math.min(this.#nextAt, at);
    this.#addedAt = Math.min(this.#addedAt, at);
    // Later than what is gone, mostly: time goes on. A place right before it, as names begin with nothing.
    if (this.#goneThrough !== undefined && at <= this.#goneThrough.at) this.#goneThrough = { at, name: noName };
  }

  gone(places: readonly TimePlace[]): void {
    const last = places.at(-1);
    if (last === undefined) return;
    // What was added meanwhile may have its place before it.
    this.#goneThrough = this.#addedAt <= last.at ? { at: this.#addedAt, name: noName } : last;
  }

  forget(): void {
    this.#goneThrough = undefined;
    this.#nextAt = 0;
  }

  /** What there is up to a time; and if that is all, notes when the next one comes. */
  async look<Item>(
    read: (range: TimeRange) => Promise<readonly Item[]>,
    { through, limit, placeOf }: Look<Item>,
  ): Promise<readonly Item[]> {
    if (this.#nextAt > through || limit === 0) return [];
    const after = this.#goneThrough;
    // From here on what is added counts, also what the read does not see.
    this.#nextAt = Infinity;
    this.#addedAt = Infinity;
    const found = await read({ after, through: Infinity, limit: limit + 1 });
    const due = found.filter((item) => placeOf(item).at <= through).slice(0, limit);
    const next = found[due.length];
    // What is due stays so until it is gone.
    const first = due[0] ?? next;
    if (first !== undefined) this.#nextAt = Math.min(this.#nextAt, placeOf(first).at);
    return due;
  }
}

const noName = Buffer.alloc(0);

function placeOfDue({ key, expiresAt }: DueKey): TimePlace {
  return { at: expiresAt, name: key };
}

function placeOfRemembered(remembered: RememberedAt): TimePlace {
  return remembered;
}

function sweepOf(due: readonly DueKey[], old: readonly RememberedAt[]): SweepCommand {
  const expire = due.map(({ key, revision, incarnation }) => ({ key, version: { revision, incarnation } }));
  return { type: 'sweep', expire, forget: old };
}
