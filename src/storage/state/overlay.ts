import { asBuffer } from '../../base/bytes.ts';

/** Records that are staged and not yet durable, by `overlayKey`. Reads look here before they look in the database. */
export type Overlay<Record> = Map<string, OverlayRecord<Record>>;

export interface OverlayRecord<Record> {
  /** The queue position of the change that wrote it last. */
  readonly ordinal: number;
  /** Undefined if it is deleted. */
  readonly record: Record | undefined;
}

/** The keys with from <= key < to, as overlay keys. */
export interface NameBounds {
  readonly from: string;
  readonly to: string;
}

/** Latin-1 has one character per byte, so different keys give different strings. */
export function overlayKey(key: Uint8Array): string {
  return asBuffer(key).toString('latin1');
}

export function keyOfOverlay(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}
