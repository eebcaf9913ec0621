/**
 * Makes the reads of large values take turns in the scheduler. A request does not show the size of its response, and
 * the reads that one round confirms would otherwise all copy their values in the same turn.
 */
import type { StateReader, ValueRecord } from '../../../core/kv/types.ts';
import type { TakeTurn, TurnRequest } from '../../scheduler/request-queue.ts';

const largeBytesMin = 16 * 1024;
const bytesPerCost = 4096;

export class LargeValues {
  /** A lookup of the size would slow every get, so gets take turns only once one has read a large value. */
  areRead = false;
  readonly #state: Pick<StateReader, 'header'>;
  readonly #takeTurn: TakeTurn;

  constructor(state: Pick<StateReader, 'header'>, takeTurn: TakeTurn) {
    this.#state = state;
    this.#takeTurn = takeTurn;
  }

  noteRead(record: ValueRecord | undefined): void {
    if (record !== undefined && record.value.length >= largeBytesMin) this.areRead = true;
  }

  /** Like `TakeTurn`, for reading the values of these keys. Throws a StorageCorruption. */
  takeTurn(keys: readonly Uint8Array[], request: TurnRequest): ReturnType<TakeTurn> {
    const bytes = keys.reduce((sum, key) => sum + (this.#state.header(key)?.valueBytes ?? 0), 0);
    return bytes < largeBytesMin ? undefined : this.#takeTurn(Math.floor(bytes / bytesPerCost), request);
  }
}
