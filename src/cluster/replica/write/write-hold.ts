/**
 * Pauses a leader's writes so that its state is unchanged for a cut (`server/service/backup/cut.ts`) or the end of a
 * split. Writes are queued, not refused. A hold guarantees nothing: membership changes and a new leader still add entries, so the cut
 * checks later whether the state has moved.
 */
import { encodeCommand, stampCommand } from '../../../core/kv/command.ts';
import type { Finish } from '../../../core/kv/commands/two-phase-codec.ts';
import type { Commit } from '../../../core/kv/intents.ts';
import type { KeyBounds } from '../../../core/kv/key-bounds.ts';
import { applyCommand, type Applied } from '../../../core/kv/machine.ts';
import type { RangeRecord } from '../../../core/kv/range-record.ts';
import type { MachineState, StatePosition, StateReader, StateWrite } from '../../../core/kv/types.ts';
import type { StateView } from '../../../core/ports/storage.ts';
import type { ChangePoint } from '../change-log.ts';
import type { OpenedView } from '../pending.ts';
import type { Proposals } from './proposals.ts';

/** The applied state once every entry in the log was applied. Its functions need the replica to be still in that state. */
export interface HeldState {
  readonly point: ChangePoint;
  readonly range: RangeRecord;
  readonly machineState: MachineState;
  /** Log time in ms at that moment, by which keys have expired or not. */
  readonly logTime: number;
  /** The transactions that this partition has committed as their home, and not yet forgotten. */
  readonly commits: readonly Commit[];
  /** The caller must close the view. */
  readonly openView: () => StateView;
  /** Likewise. The view also shows `amendments`. */
  readonly openRangeView: (bounds: KeyBounds, amendments?: readonly StateWrite[]) => OpenedView;
  readonly position: () => StatePosition;
  /** See `read/state-position.ts`. */
  readonly keepLockedKeys: () => readonly StateWrite[];
  /** The writes that finishing these transactions would make, and the state that they would leave. Changes nothing. */
  readonly finish: (steps: readonly Finish[]) => Pick<Applied, 'writes' | 'state'>;
}

/** Receives undefined if the replica no longer leads. */
export type OnHeld = (state: HeldState | undefined) => void;

export interface WriteHoldOptions {
  readonly proposals: Pick<Proposals, 'isHeld'>;
  readonly leads: () => boolean;
  readonly hasAppliedAll: () => boolean;
  readonly capture: () => HeldState;
  readonly wake: () => void;
}

export class WriteHold {
  readonly #options: WriteHoldOptions;
  /** `onHeld` is undefined once it was called. */
  #hold: { onHeld: OnHeld | undefined; readonly giveWay: (() => void) | undefined } | undefined;

  constructor(options: WriteHoldOptions) {
    this.#options = options;
  }

  /**
   * Returns the function that resumes writes, or undefined if they are held already. Holds never overlap, because
   * together they could pause writes for longer than any of them allows. `onHeld` is not called after resuming.
   *
   * A hold with `giveWay` is for readers, who must not keep a backup or a split from its turn. Such a caller gets that
   * call instead, in which it must resume.
   */
  begin(onHeld: OnHeld, giveWay?: () => void): (() => void) | undefined {
    if (giveWay === undefined) this.#hold?.giveWay?.();
    if (this.#hold !== undefined) return undefined;
    const { proposals, wake } = this.#options;
    const hold = { onHeld, giveWay };
    this.#hold = hold;
    wake();
    return () => {
      if (this.#hold !== hold) return;
      this.#hold = undefined;
      proposals.isHeld = false;
      wake();
    };
  }

  /** Called at the end of every turn. A hold starts only here, after the previous one's writes are proposed. */
  advance(): void {
    const hold = this.#hold;
    if (hold?.onHeld === undefined) return;
    const { proposals, leads, hasAppliedAll, capture } = this.#options;
    proposals.isHeld = true;
    if (leads() && !hasAppliedAll()) return;
    const { onHeld } = hold;
    hold.onHeld = undefined;
    onHeld(leads() ? capture() : undefined);
  }
}

/** Each step changes only its own intent and locked keys, so all can be tried against the same state. */
export function tryFinishing(
  {
    reader,
    state,
    epoch,
    point,
  }: {
    readonly reader: StateReader;
    readonly state: MachineState;
    readonly epoch: number;
    readonly point: ChangePoint;
  },
  steps: readonly Finish[],
): Pick<Applied, 'writes' | 'state'> {
  let after = state;
  const writes = steps.flatMap((step) => {
    const body = encodeCommand({ type: 'two_phase', ...step });
    stampCommand(body, { logTime: state.logTime, rangeEpoch: epoch, generation: point.generation });
    const applied = applyCommand({ epoch }, reader, after, {
      index: state.appliedIndex,
      term: state.appliedTerm,
      body,
    });
    after = applied.state;
    return applied.writes;
  });
  return { writes, state: after };
}
