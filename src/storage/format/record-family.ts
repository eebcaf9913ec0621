import type { MachineState } from '../../core/kv/types.ts';

/** The counters of the machine state that describe the records of an area. */
export type AreaCounts = Pick<MachineState, 'keys' | 'bytes' | 'expiring' | 'remembered'>;

export const nothingCounted: AreaCounts = { keys: 0, bytes: 0, expiring: 0, remembered: 0 };

/** The records of an area that share a key prefix and a layout. `state/area-records.ts` lists all families. */
export interface RecordFamily {
  /** Follows the partition and the area in the key. No family's prefix starts with another's. */
  readonly prefix: Buffer;
  /** Verifies a record and returns what it adds to the counters. Throws a StorageCorruption. */
  readonly verify: (key: Buffer, value: Buffer) => AreaCounts;
}
