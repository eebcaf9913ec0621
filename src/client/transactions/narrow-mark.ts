/**
 * Restricts a page's mark to a part of its range, without a request. This is the only place where the client looks into
 * a mark. It replaces the bounds, with which versions 1 and 2 begin (`server/service/scan/mark.ts`), and keeps the rest.
 * A transaction's function may stop in the middle of a page, and writes to the rest of the page should not fail it.
 *
 * Safety: a page shows every part of its range as of the mark's log positions, and the bounds never widen.
 */
import { throughTag } from '../../core/kv/key-hash.ts';
import { bytesOf } from '../calls/request-parts.ts';
import type { KeyRange } from '../keys/key-range.ts';

interface MarkParts {
  readonly version: number;
  readonly from: Buffer;
  readonly to: Buffer | undefined;
  readonly rest: Buffer;
}

const lengthBytes = 4;

/** `part` names stored keys, and has the prefix of the scan. Undefined if only a node can issue its mark. */
export function narrowMark(mark: string, part: KeyRange): string | undefined {
  const whole = splitMark(Buffer.from(mark, 'base64url'));
  if (whole === undefined) return undefined;
  const start = bytesOf(part.start ?? '', 'start');
  const end = part.end === undefined ? undefined : bytesOf(part.end, 'end');
  const from = start.compare(whole.from) > 0 ? start : whole.from;
  const to = end !== undefined && (whole.to === undefined || end.compare(whole.to) < 0) ? end : whole.to;
  // A mark has a position for each partition of its range. A part that is empty, or lies within one tag, may have fewer.
  if (to !== undefined && from.compare(to) >= 0) return undefined;
  if (throughTag(from) !== undefined && throughTag(bytesOf(part.prefix ?? '', 'prefix')) === undefined)
    return undefined;
  const upper = to === undefined ? [Buffer.of(0)] : [Buffer.of(1), withLength(to)];
  return Buffer.concat([Buffer.of(whole.version), withLength(from), ...upper, whole.rest]).toString('base64url');
}

/** Undefined for an unknown format. */
function splitMark(bytes: Buffer): MarkParts | undefined {
  const version = bytes[0];
  if (version !== 1 && version !== 2) return undefined;
  const from = keyAt(bytes, 1);
  if (from === undefined) return undefined;
  const flagAt = 1 + lengthBytes + from.length;
  if (bytes[flagAt] === 0) return { version, from, to: undefined, rest: bytes.subarray(flagAt + 1) };
  const to = keyAt(bytes, flagAt + 1);
  return to && { version, from, to, rest: bytes.subarray(flagAt + 1 + lengthBytes + to.length) };
}

function keyAt(bytes: Buffer, at: number): Buffer | undefined {
  const start = at + lengthBytes;
  const end = start <= bytes.length ? start + bytes.readUInt32BE(at) : Infinity;
  return end <= bytes.length ? bytes.subarray(start, end) : undefined;
}

function withLength(key: Buffer): Buffer {
  const length = Buffer.alloc(lengthBytes);
  length.writeUInt32BE(key.length);
  return Buffer.concat([length, key]);
}
