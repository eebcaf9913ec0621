/**
 * Runs on a partition's leader and finds the lease records that need work: leases past their deadline, ended records
 * whose cleanup is unfinished, and stubs that are due for a check with their home. The work involves other partitions,
 * so the node does it (`server/service/leases/reaper.ts`). It also drops obsolete attachments.
 *
 * Nothing here is needed for safety: every step is checked again when it is applied.
 */
import type { PartitionId } from '../../../core/ports/ids.ts';
import { Usage } from '../../scheduler/quotas.ts';
import { encodeCommand } from '../../../core/kv/command.ts';
import { formatLeaseId, isStub, leaseGraceMs, type LeaseRecord } from '../../../core/kv/leases.ts';
import { isExpired, type StateWrite } from '../../../core/kv/types.ts';
import type { LeaseRows, LeaseTableName, RowPage, Storage } from '../../../core/ports/storage.ts';
import type { ReplicaOutcome } from '../outcomes.ts';
import { isAttached, LeaseKeyPage, type LeaseTables } from '../read/lease-reads.ts';

export interface LeaseTimersOptions extends Omit<LeaseTables, 'storage'> {
  readonly storage: Pick<Storage, 'leaseRows'>;
  /** The most batches of records that one tick hands to the node. */
  readonly limitFactor: number;
  /** Log time in ms. */
  readonly now: () => number;
  readonly propose: (body: Buffer, answer: (outcome: ReplicaOutcome) => void) => void;
  /** Asks the node to expire, clean up or check these records. Runs on the leader, and again if needed. */
  readonly onLeasesDue: (partition: PartitionId, records: readonly LeaseRecord[]) => Promise<void>;
  readonly onFailure: (error: unknown) => void;
}

/**
 * A new leader lets holders find it before it expires their leases. A lease that is `leaseGraceMs` overdue gets no such
 * time, so leader changes cannot keep it alive.
 */
const newLeaderGraceMs = 1000;
/** The delay before an ended lease is cleaned up, or that is retried. A revoking node cleans up by itself meanwhile. */
const retryMs = 1000;
const auditIntervalMs = 30_000;
/** After pruning, the pause is this many times as long as the run. */
const pruneRestFactor = 50;
/** One tick hands the node at most `limitFactor` batches of this size. In a mass expiry, the other leases end later. */
const batchRecordsMax = 256;
const pageRows = 256;

interface Timer {
  record: LeaseRecord;
  dueAt: number;
  /** The node is working on the record. */
  busy: boolean;
}

/** State that only a leader keeps. It is discarded when the leadership ends. */
interface LeaderTimerState {
  /** When the first record was seen. Reading the log clock of an unused partition would start it. */
  since: number | undefined;
  readonly timers: Map<string, Timer>;
  /** The timers by the owner of their record. */
  readonly owners: Usage;
  /** While the records are loaded: the ids of those that entries have removed meanwhile. */
  removed: Set<string> | undefined;
  /** No timer is due earlier. */
  nextAt: number;
  /** Undefined until the first tick with a record. */
  pruneAt: number | undefined;
}

export class LeaseTimers {
  readonly #options: LeaseTimersOptions;
  #leading: LeaderTimerState | undefined;

  constructor(options: LeaseTimersOptions) {
    this.#options = options;
  }

  /** False on a follower. */
  get hasRecords(): boolean {
    return this.#leading !== undefined && this.#leading.timers.size > 0;
  }

  /** The leases and stubs by owner. Undefined on a follower, and until a new leader has loaded them. */
  get usage(): Usage | undefined {
    const owners = this.#leading?.owners;
    return owners?.total === this.#options.state.leaseCount() ? owners : undefined;
  }

  /** The ids of the records whose cleanup is unfinished. Undefined like `usage`. */
  ended(): readonly string[] | undefined {
    if (this.#leading === undefined || this.usage === undefined) return undefined;
    const ids: string[] = [];
    for (const [id, { record }] of this.#leading.timers) if (record.state === 'ended') ids.push(id);
    return ids;
  }

  /** The active leases of a partition that is led here. */
  countActive(): number {
    let count = 0;
    for (const { record } of this.#leading?.timers.values() ?? []) {
      if (record.state === 'active' && !isStub(record)) count += 1;
    }
    return count;
  }

  /** Entries that are applied later reach `applied`, so the state need not be complete yet. */
  lead(): void {
    const leading: LeaderTimerState = {
      since: undefined,
      timers: new Map(),
      owners: new Usage(),
      removed: undefined,
      nextAt: Infinity,
      pruneAt: undefined,
    };
    this.#leading = leading;
    if (this.#options.state.leaseCount() > 0) this.#run(leading, () => this.#load(leading));
  }

  stop(): void {
    this.#leading = undefined;
  }

  /** No holder could renew while the node stalled. If this leader stays, they get the grace of a new one. */
  stalled(): void {
    const leading = this.#leading;
    if (leading === undefined) return;
    leading.since = undefined;
    for (const timer of leading.timers.values()) {
      if (timer.record.state === 'active' && !isStub(timer.record)) this.#schedule(leading, timer);
    }
  }

  applied(writes: readonly StateWrite[]): void {
    const leading = this.#leading;
    if (leading === undefined) return;
    for (const write of writes) {
      if (write.type !== 'lease') continue;
      if (write.record === undefined) this.#remove(leading, formatLeaseId(write.id));
      else this.#set(leading, write.record);
    }
  }

  tick(): void {
    const leading = this.#leading;
    if (leading === undefined || leading.timers.size === 0) return;
    const now = this.#options.now();
    if (now >= leading.nextAt) this.#dispatchDue(leading, now);
    // Pruning reads every attachment, which would compete with a new leader's other work on cold caches.
    leading.pruneAt ??= now + auditIntervalMs;
    if (now < leading.pruneAt) return;
    leading.pruneAt = Infinity;
    this.#run(leading, () => this.#prune(leading, now));
  }

  async #load(leading: LeaderTimerState): Promise<void> {
    const removed = (leading.removed = new Set());
    for await (const { row } of this.#rowsOf('records')) {
      if (this.#leading !== leading) return;
      // A row that an entry has changed may be outdated, and `applied` has seen the newer one.
      const name = formatLeaseId(row.id);
      if (!leading.timers.has(name) && !removed.has(name)) this.#set(leading, row);
    }
    leading.removed = undefined;
  }

  async *#rowsOf<Name extends LeaseTableName>(table: Name): AsyncGenerator<RowPage<LeaseRows[Name]>['rows'][number]> {
    const { storage, partition } = this.#options;
    for (let from: Uint8Array | undefined = Buffer.alloc(0); from !== undefined;) {
      const page: RowPage<LeaseRows[Name]> = await storage.leaseRows(partition, table, { from, limit: pageRows });
      yield* page.rows;
      from = page.next;
    }
  }

  #set(leading: LeaderTimerState, record: LeaseRecord): void {
    const name = formatLeaseId(record.id);
    const timer = leading.timers.get(name) ?? { record, dueAt: 0, busy: false };
    timer.record = record;
    // A lease that was renewed just in time must not wait for the cleanups that were handed out with it.
    if (record.state === 'active' && !isStub(record)) timer.busy = false;
    if (!leading.timers.has(name)) leading.owners.add(record.owner, 1);
    leading.timers.set(name, timer);
    this.#schedule(leading, timer);
  }

  #remove({ timers, owners, removed }: LeaderTimerState, name: string): void {
    removed?.add(name);
    const timer = timers.get(name);
    if (timer !== undefined) owners.add(timer.record.owner, -1);
    timers.delete(name);
  }

  #schedule(leading: LeaderTimerState, timer: Timer): void {
    const { record } = timer;
    const now = this.#options.now();
    leading.since ??= now;
    if (record.state === 'ended') timer.dueAt = now + retryMs;
    // Stubs become due together, so that their checks share requests.
    else if (isStub(record)) timer.dueAt = now - (now % auditIntervalMs) + auditIntervalMs;
    else {
      const graceEndsAt = Math.min(leading.since + newLeaderGraceMs, record.expiresAt + leaseGraceMs);
      timer.dueAt = Math.max(record.expiresAt, graceEndsAt);
    }
    leading.nextAt = Math.min(leading.nextAt, timer.dueAt);
  }

  #dispatchDue(leading: LeaderTimerState, now: number): void {
    const dueMax = batchRecordsMax * this.#options.limitFactor;
    const overdue: Timer[] = [];
    const others: Timer[] = [];
    leading.nextAt = Infinity;
    for (const timer of leading.timers.values()) {
      if (timer.busy) continue;
      if (timer.dueAt > now) leading.nextAt = Math.min(leading.nextAt, timer.dueAt);
      else (timer.record.state === 'active' && !isStub(timer.record) ? overdue : others).push(timer);
    }
    // Cleanups that wait for an unavailable partition must not delay expiries.
    const due = overdue.concat(others).slice(0, dueMax);
    if (overdue.length + others.length > dueMax) leading.nextAt = now;
    while (due.length > 0) this.#dispatch(leading, due.splice(0, batchRecordsMax));
  }

  #dispatch(leading: LeaderTimerState, batch: readonly Timer[]): void {
    for (const timer of batch) timer.busy = true;
    this.#run(leading, async () => {
      await this.#options.onLeasesDue(
        this.#options.partition,
        batch.map(({ record }) => record),
      );
      for (const timer of batch) {
        timer.busy = false;
        this.#schedule(leading, timer);
      }
    });
  }

  /** A write without the lease leaves the key's attachment behind, because looking for one would slow every write. */
  async #prune(leading: LeaderTimerState, startedAt: number): Promise<void> {
    const { state, now, propose } = this.#options;
    let page = new LeaseKeyPage();
    const flush = async (): Promise<void> => {
      const body = encodeCommand({ type: 'lease', step: 'detach', keys: page.keys, forget: [] });
      page = new LeaseKeyPage();
      await new Promise((resolve) => propose(body, resolve));
    };
    for await (const { name, row } of this.#rowsOf('attachments')) {
      if (this.#leading !== leading) return;
      const header = state.header(name);
      if (header?.revision === row.revision && !isExpired(header, now())) continue;
      // A locked key would hold up its whole page, so it is left for the next round.
      const isObsolete = !isAttached(state, name, now()) && state.attachment(name) !== undefined;
      if (isObsolete && !state.transactions().isLocked(name)) page.add(name);
      if (page.isFull) await flush();
    }
    if (page.keys.length > 0 && this.#leading === leading) await flush();
    leading.pruneAt = now() + Math.max(auditIntervalMs, pruneRestFactor * (now() - startedAt));
  }

  /** Storage rejects reads when the replica or the node stops, which is no failure. */
  #run(leading: LeaderTimerState, work: () => Promise<void>): void {
    work().catch((error: unknown) => {
      if (this.#leading === leading) this.#options.onFailure(error);
    });
  }
}
