/** What a split needs from the parent's leader, beyond what any request can do (`cluster/split/`). */
import { decodeCommand } from '../../../core/kv/command.ts';
import { anyCommand } from '../../../core/kv/commands/table.ts';
import { formatTransactionId } from '../../../core/kv/intents.ts';
import { containsKey, type HashRange } from '../../../core/kv/range-record.ts';
import type { MachineState, StateReader, StateWrite } from '../../../core/kv/types.ts';
import type { LeaseTimers } from '../expiry/lease-timers.ts';
import type { ReplicaOutcome } from '../outcomes.ts';
import type { Proposals } from './proposals.ts';
import type { PacedWrite } from './write-meter.ts';

export interface SplitAccessOptions {
  readonly state: Pick<StateReader, 'transactions' | 'header'>;
  readonly totals: () => Pick<MachineState, 'keys' | 'bytes'>;
  readonly isHeaderCold: (key: Uint8Array) => boolean;
  readonly onFailure: (error: unknown) => void;
  readonly proposals: Pick<Proposals, 'defers' | 'admitFirst'>;
  readonly leases: Pick<LeaseTimers, 'ended'>;
  readonly wake: () => void;
}

export interface SplitObserver {
  /** Receives the writes of every entry. */
  readonly applied: (writes: readonly StateWrite[]) => void;
  /** Whether a client's write has to wait before it is admitted. If so, its `proceed` is called later. */
  readonly holds: (write: PacedWrite) => boolean;
  /** Receives each write that is too urgent to be held. */
  readonly charge: (body: Buffer) => void;
}

export class SplitAccess {
  readonly #options: SplitAccessOptions;
  #observer: SplitObserver | undefined;

  constructor(options: SplitAccessOptions) {
    this.#options = options;
  }

  get observer(): SplitObserver | undefined {
    return this.#observer;
  }

  /** Returns the function that ends this. */
  observe(observer: SplitObserver): () => void {
    this.#observer = observer;
    return () => {
      if (this.#observer === observer) this.#observer = undefined;
    };
  }

  applied(writes: readonly StateWrite[]): void {
    this.#observer?.applied(writes);
  }

  /** The size of a key's value. The partition's mean stands in if the lookup would block the event loop on the disk. */
  valueBytes(key: Uint8Array): number {
    const { state, totals, isHeaderCold, onFailure } = this.#options;
    if (isHeaderCold(key)) return totals().bytes / Math.max(1, totals().keys);
    try {
      return state.header(key)?.valueBytes ?? 0;
    } catch (error) {
      // This runs outside the drive loop, so it reports a corrupt record itself.
      onFailure(error);
      return 0;
    }
  }

  /**
   * Describes the work that must end before the range can be handed over: the transactions that lock its keys, and the
   * cleanups of leases, which would not know of the child.
   */
  unfinished(range: HashRange): readonly string[] {
    const { state, leases } = this.#options;
    const work = new Set(leases.ended()?.map((id) => `the cleanup of lease ${id}`) ?? ['the loading of its leases']);
    for (const [name, { id }] of state.transactions().locks()) {
      if (containsKey(range, Buffer.from(name, 'latin1'))) work.add(`transaction ${formatTransactionId(id)}`);
    }
    return [...work];
  }

  /** Keeps the writes that would start more such work in the queue, until the returned function is called. */
  defer(range: HashRange): () => void {
    const { proposals, wake } = this.#options;
    const defers = (body: Buffer): boolean => startsWork(body, range);
    proposals.defers = defers;
    return () => {
      if (proposals.defers === defers) proposals.defers = undefined;
      wake();
    };
  }

  /** Proposes ahead of the writes that are held. */
  proposeFirst(body: Buffer, deadlineAt: number): Promise<ReplicaOutcome> {
    return new Promise((answer) => this.#options.proposals.admitFirst(body, deadlineAt, answer));
  }
}

function startsWork(body: Buffer, range: HashRange): boolean {
  const { command } = decodeCommand(body);
  if (command.type === 'lease') return command.step === 'end' || command.step === 'expire';
  if (command.type !== 'two_phase' || command.step !== 'prepare') return false;
  return anyCommand.keys(command).some((key) => containsKey(range, key));
}
