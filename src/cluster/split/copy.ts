/**
 * One attempt to fill a child through its log, while the parent keeps serving. It reads all rows in pages, and sends
 * again each one that an entry changes meanwhile.
 *
 * Safety: changes are followed from before the first page is read, and loads are sent one at a time. So the last load of
 * a row is its latest version, and whenever no changed row is waiting, the child has exactly the parent's applied state.
 */
import type { SplitRow } from '../../core/kv/split-rows.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import { ChangedRows } from './changed-rows.ts';
import type { ChildState } from './child-calls.ts';
import { AttemptFailed, type Parent } from './parent.ts';
import { bytesOfRow, firstRow, inherited, readRows, type Inheritance, type RowCursor } from './rows.ts';

export interface CopyTarget extends Inheritance {
  readonly partition: PartitionId;
}

/** While changed rows take more than one entry, they get this many loads for each page. */
const loadsPerPageMax = 4;

export class Copy {
  readonly child: CopyTarget;
  readonly attempt: number;
  /** The loads that the child has applied. */
  loads = 0;
  readonly #parent: Parent;
  readonly #changed: ChangedRows;
  #unfollow: (() => void) | undefined;

  constructor(parent: Parent, child: CopyTarget, attempt: number) {
    this.#parent = parent;
    this.child = child;
    this.attempt = attempt;
    this.#changed = new ChangedRows(child);
  }

  /** Whether the child has every change that the parent has applied. */
  get isCaughtUp(): boolean {
    return this.#changed.isEmpty && this.#changed.failure === undefined;
  }

  /** Sends every row once. The caller must call `end` afterwards, also if this throws. */
  async fill(): Promise<void> {
    const { leadership, ports, status } = this.#parent;
    const { replica, storage, partition } = leadership;
    await this.#empty();
    this.#unfollow = replica.split.follow((writes) => this.#changed.add(writes));
    const issuedAt = storage.state(partition).sessionHorizon();
    if (issuedAt >= 0) await this.#load([{ table: 'horizon', issuedAt }]);
    let rowsRead = 0;
    for (let cursor: RowCursor | undefined = firstRow; cursor !== undefined;) {
      const { rows, next } = await readRows(leadership, cursor, ports.limits.pageBytes);
      const needed = rows.flatMap((row) => inherited(row, this.child) ?? []);
      if (needed.length > 0) await this.#load(needed);
      for (let loads = 0; loads < loadsPerPageMax && !this.#isNear(); loads += 1) await this.sendChanges();
      const { keys, remembered } = replica.machineState();
      rowsRead += rows.length;
      status.progress = Math.min(1, rowsRead / Math.max(1, keys + remembered));
      await this.#parent.pace(rows.reduce((bytes, row) => bytes + bytesOfRow(row), 0));
      cursor = next;
    }
  }

  /** Sends changed rows until one more load can take the rest. */
  async approach(): Promise<void> {
    do await this.sendChanges();
    while (!this.#isNear());
  }

  /** Sends one load of changed rows, even if there are none. */
  sendChanges(): Promise<ChildState> {
    return this.#load(this.#changed.take(this.#parent.ports.limits.entryBytes));
  }

  end(): void {
    this.#unfollow?.();
  }

  #isNear(): boolean {
    return this.#changed.fitsIn(this.#parent.ports.limits.entryBytes);
  }

  /** An earlier attempt may have loaded rows that the parent has deleted since. */
  async #empty(): Promise<void> {
    const parent = this.#parent;
    const { attempt, child } = this;
    const reset = await parent.send(child.partition, { step: 'reset', attempt, range: child });
    if (!reset.accepted) throw new AttemptFailed('the child refused to start again');
    for (let cursor: RowCursor | undefined = firstRow; cursor !== undefined;) {
      const request: { attempt: number; from: RowCursor } = { attempt, from: cursor };
      const page = await parent.retry(() =>
        parent.ports.children.leftovers(child.partition, request, parent.deadline()),
      );
      if (page.rows.length > 0) await this.#load(page.rows);
      cursor = page.next;
    }
  }

  async #load(rows: readonly SplitRow[]): Promise<ChildState> {
    const { attempt } = this;
    if (this.#changed.failure !== undefined) throw new AttemptFailed(this.#changed.failure);
    const state = await this.#parent.send(this.child.partition, { step: 'load', attempt, loads: this.loads + 1, rows });
    if (!state.accepted) throw new AttemptFailed('the child has lost a part of the copy');
    this.loads += 1;
    return state;
  }
}
