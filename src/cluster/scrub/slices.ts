/**
 * Divides the scrub of a large partition into slices, each of which is compared at an index of its own. A slice takes
 * about a minute. That bounds the overwritten data that LevelDB retains, the work that an interruption costs, and the
 * time for which the leader's other partitions wait. Pure.
 */
import type { ScrubConfig } from '../../config/config.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { StateSlice } from '../../core/ports/storage.ts';

/** How far a scrub has come. */
export interface ScrubPosition {
  /** The start of the next slice. */
  readonly from: Uint8Array;
  /**
   * Once this is used up, the next slice takes all the rest. Otherwise writes to ascending keys could stay ahead of the
   * scrub for good.
   */
  readonly bytesLeft: number;
}

const sliceMs = 60_000;
/** For a rate that exceeds the disk's. */
const sliceBytesMax = 1024 * 1024 * 1024;
const halvingsMax = 4;
/** More than a record adds to its key and value, and than most idempotency records hold. */
const recordOverheadBytes = 128;

export function firstPosition({ keys, bytes, remembered }: MachineState): ScrubPosition {
  // The keys of expiring and leased values are stored in indexes too.
  return { from: new Uint8Array(), bytesLeft: 2 * (bytes + (keys + remembered) * recordOverheadBytes) };
}

/**
 * Undefined if one round takes the whole partition. Slices get smaller after `failures`, so that they also fit between
 * frequent changes of leader.
 */
export function sliceAt(
  { from, bytesLeft }: ScrubPosition,
  { bytesPerSecondMax }: Pick<ScrubConfig, 'bytesPerSecondMax'>,
  failures: number,
): StateSlice | undefined {
  const fullBytes = Math.min(sliceBytesMax, (bytesPerSecondMax * sliceMs) / 1000);
  const bytesMax = Math.ceil(fullBytes / 2 ** Math.min(halvingsMax, failures));
  if (bytesLeft > bytesMax) return { from, bytesMax };
  return from.length === 0 ? undefined : { from, bytesMax: Number.MAX_SAFE_INTEGER };
}

export function isSameSlice(one: StateSlice | undefined, other: StateSlice | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return one.bytesMax === other.bytesMax && Buffer.compare(one.from, other.from) === 0;
}
