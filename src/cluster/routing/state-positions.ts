/** The wire form of the positions in checked range reads. Every default scan sends them, so they are short lists. */
import { isCount } from '../../base/shapes.ts';
import type { RangePage, StatePosition } from '../../core/kv/types.ts';

type CheckedPosition = NonNullable<RangePage['checked']>;

export function encodePosition({ generation, index, logTime }: StatePosition): number[] {
  return [generation, index, logTime];
}

/** Undefined if it is absent or malformed. */
export function decodePosition(encoded: unknown): StatePosition | undefined {
  if (!Array.isArray(encoded)) return undefined;
  const [generation, index, logTime] = encoded as unknown[];
  return isCount(generation) && isCount(index) && isCount(logTime) ? { generation, index, logTime } : undefined;
}

export function encodeChecked({ generation, index, logTime, isUnchanged }: CheckedPosition): unknown[] {
  return [generation, index, logTime, isUnchanged];
}

/** Undefined if it is absent or malformed. */
export function decodeChecked(encoded: unknown): CheckedPosition | undefined {
  const position = decodePosition(encoded);
  if (position === undefined) return undefined;
  const { generation, index, logTime } = position;
  return { generation, index, logTime, isUnchanged: (encoded as unknown[])[3] === true };
}
