/**
 * One attempt to fill a child through its log, while the parent keeps serving. It reads the rows that exist when it
 * begins, and sends each row that an entry changes meanwhile. It works in rounds, whose loads are in flight together.
 * A round takes a portion of the scan and a portion of the backlog of changed rows. Only the scan is paced by
 * `placement.moveBytesPerSecondMax`.
 *
 * Safety: changes are observed from the moment at which the scan begins. The child applies loads in the order of their
 * numbers, and no change is taken between reading rows and numbering them. So the last load of a row is its latest
 * version, and whenever no changed row is waiting after a round, the child has exactly the parent's applied state.
 */
import type { SplitRow } from '../../core/kv/split-rows.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { WriteMeter } from '../replica/write/write-meter.ts';
import { ChangedRows } from './changed-rows.ts';
import type { ChildState, ChildStep } from './child-calls.ts';
import { copyMeter } from './copy-meter.ts';
import { OldRows, ratePollMs } from './old-rows.ts';
import { AttemptFailed, type Parent } from './parent.ts';
import { firstRow, inEntries, inherited, type Inheritance, type RowCursor } from './rows.ts';

export interface CopyTarget extends Inheritance {
  readonly partition: PartitionId;
}

/** The changed rows of one round: by default 4 MiB or 8,000 rows. */
const roundLoads = 16;
const loadsInFlightMax = 2 * roundLoads;

/** A smaller backlog waits for the end of the scan, because its rows may well change again. */
const idleBacklogLoads = 4;
/** A larger backlog slows the writers at once. */
const backlogLoadsMax = 2 * roundLoads;

/** While writers are slowed, they may add this share of what the copy has sent. */
const writersShare = 1 / 2;
/** A round that leaves more than this share of the backlog has not gained on the writers. */
const shrunkShare = 3 / 4;

/** The backlog that takes this long to send is left for the pause. */
const lastRoundMs = 50;
/** Writes whose time runs out pass the meter. So after this many rounds, any backlog of one round is small enough. */
const approachRoundsMax = 16;

export class Copy {
  readonly child: CopyTarget;
  readonly attempt: number;
  readonly meter: WriteMeter;
  /** The loads that the child has applied. */
  loads = 0;
  readonly #parent: Parent;
  readonly #changed: ChangedRows;
  #stopObserving: (() => void) | undefined;

  constructor(parent: Parent, child: CopyTarget, attempt: number) {
    this.#parent = parent;
    this.child = child;
    this.attempt = attempt;
    this.meter = copyMeter(parent, child);
    this.#changed = new ChangedRows(child, parent.ports.limits.entryBytes);
  }

  /** Whether the child has every change that the parent has applied. */
  get isCaughtUp(): boolean {
    return this.#changed.isEmpty && this.#changed.failure === undefined;
  }

  /** Sends every row once. The caller must call `end` afterwards, also if this throws. */
  async fill(): Promise<void> {
    const { leadership, status } = this.#parent;
    const { storage, partition } = leadership;
    await this.empty();
    this.#observe();
    const scan = new OldRows(this.#parent);
    const issuedAt = storage.state(partition).sessionHorizon();
    if (issuedAt >= 0) await this.#load([{ table: 'horizon', issuedAt }]);
    while (scan.hasMore) {
      if (scan.isDue) await this.#keepUp(await scan.read());
      else await this.idle();
      status.progress = scan.progress;
    }
  }

  /** Lets a little time pass, and keeps the backlog bounded meanwhile. */
  async idle(): Promise<void> {
    await this.#keepUp([]);
    if (this.#changed.loads <= idleBacklogLoads) await this.#parent.wait(ratePollMs);
  }

  /** Sends changed rows until a short pause can take the rest. It may leave the meter on. */
  async approach(): Promise<void> {
    const { clock } = this.#parent.ports;
    for (let round = 1; ; round += 1) {
      const before = this.#changed.loads;
      const sent = Math.min(before, roundLoads);
      const startedAt = clock.monotonicMs();
      await this.sendChanges();
      const left = this.#changed.loads;
      const isQuick = left * (clock.monotonicMs() - startedAt) <= sent * lastRoundMs;
      if (left <= 1 || (left <= roundLoads && (isQuick || round >= approachRoundsMax))) return;
      if (this.meter.isOn || left > shrunkShare * before) this.meter.allow(writersShare * sent);
    }
  }

  /** Sends one round of changed rows, and an empty load if there are none. */
  sendChanges(): Promise<ChildState> {
    return this.#load(this.#changed.take(roundLoads));
  }

  /** Deletes what earlier attempts have loaded, which the parent may have deleted since. */
  async empty(): Promise<void> {
    const parent = this.#parent;
    const { attempt, child } = this;
    const reset = await parent.send(child.partition, { step: 'reset', attempt, range: child });
    if (!reset.accepted) throw new AttemptFailed('the child refused to start again');
    let removals: SplitRow[] = [];
    let pages = 0;
    for (let cursor: RowCursor | undefined = firstRow; cursor !== undefined;) {
      const request: { attempt: number; from: RowCursor } = { attempt, from: cursor };
      const page = await parent.retry(() =>
        parent.ports.children.leftovers(child.partition, request, parent.deadline()),
      );
      removals.push(...page.rows);
      pages += 1;
      cursor = page.next;
      if (removals.length === 0 || (cursor !== undefined && pages % roundLoads !== 0)) continue;
      await this.#load(removals);
      removals = [];
    }
  }

  end(): void {
    this.#stopObserving?.();
    this.meter.turnOff();
  }

  #observe(): void {
    this.#stopObserving = this.#parent.leadership.replica.split.observe({
      applied: (writes) => {
        this.#changed.add(writes);
        if (!this.meter.isOn && this.#changed.loads > backlogLoadsMax) this.meter.allow(0);
      },
      holds: (write) => this.meter.holds(write),
      charge: (body) => this.meter.charge(body),
    });
  }

  /** One round before the approach. `scanned` must have been read since the last round. */
  async #keepUp(scanned: readonly SplitRow[]): Promise<void> {
    this.#checkBacklog();
    const needed = scanned.flatMap((row) => inherited(row, this.child) ?? []);
    const changed = this.#changed.loads > idleBacklogLoads ? this.#changed.take(roundLoads) : [];
    if (needed.length + changed.length > 0) await this.#load(needed, changed);
    if (this.#changed.loads > roundLoads) this.meter.allow(writersShare * roundLoads);
    else this.meter.turnOff();
  }

  /** No two lists share an entry, which must not name a row twice. */
  async #load(...lists: readonly (readonly SplitRow[])[]): Promise<ChildState> {
    const { attempt, child } = this;
    const entries = lists.flatMap((rows) => inEntries(rows, this.#parent.ports.limits.entryBytes));
    if (entries.length === 0) entries.push([]);
    for (;;) {
      this.#checkBacklog();
      const steps = entries
        .splice(0, loadsInFlightMax)
        .map((rows, at): ChildStep => ({ step: 'load', attempt, loads: this.loads + at + 1, rows }));
      const state = await this.#parent.sendAll(child.partition, steps);
      if (!state.accepted) throw new AttemptFailed('the child has lost a part of the copy');
      this.loads += steps.length;
      if (entries.length === 0) return state;
    }
  }

  #checkBacklog(): void {
    if (this.#changed.failure !== undefined) throw new AttemptFailed(this.#changed.failure);
  }
}
