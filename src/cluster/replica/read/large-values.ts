/**
 * Makes the reads of large values take turns in the scheduler. A request does not show the size of its response, and
 * the reads that one round confirms would otherwise all copy their values in the same turn.
 */
import type { StateReader, ValueRecord } from '../../../core/kv/types.ts';
import type { TakeSchedulerTurn, SchedulerTurnRequest } from '../../scheduler/request-queue.ts';

const largeBytesMin = 16 * 1024;
const bytesPerCost = 4096;

export class LargeValues {
  /** A lookup of the size would slow every get, so gets take turns only once one has read a large value. */
  areRead = false;
  readonly #state: Pick<StateReader, 'header'>;
  readonly #takeSchedulerTurn: TakeSchedulerTurn;

  constructor(state: Pick<StateReader, 'header'>, takeSchedulerTurn: TakeSchedulerTurn) {
    this.#state = state;
    this.#takeSchedulerTurn = takeSchedulerTurn;
  }

  noteRead(record: ValueRecord | undefined): void {
    if (record !== undefined && record.value.length >= largeBytesMin) this.areRead = true;
  }

  /** Like `TakeSchedulerTurn`, for reading the values of these keys. Throws a StorageCorruption. */
  takeSchedulerTurn(keys: readonly Uint8Array[], request: SchedulerTurnRequest): ReturnType<TakeSchedulerTurn> {
    const bytes = keys.reduce((sum, key) => sum + (this.#state.header(key)?.valueBytes ?? 0), 0);
    return bytes < largeBytesMin ? undefined : this.#takeSchedulerTurn(Math.floor(bytes / bytesPerCost), request);
  }
}
