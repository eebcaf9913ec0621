/** The wire form of the `unchanged` read and of a write's ranges. */
import { decodeAll, fieldsOf, isCount, isFields, type Fields } from '../../base/shapes.ts';
import {
  verdicts,
  type ComparedRange,
  type UnchangedQuery,
  type RangeStatus,
} from '../../core/kv/range-comparisons.ts';
import { isBytes, isPartitionId } from '../../network/rpc/shapes.ts';
import type { RangeCondition } from '../replica/write/range-guards.ts';

export function encodeUnchangedQuery({ type, ranges, own }: UnchangedQuery): Fields {
  return {
    type,
    ranges: ranges.map(encodeRange),
    own: own === undefined ? null : { home: own.home, revision: own.revision },
  };
}

export function decodeUnchangedQuery({ ranges: encoded, own }: Fields): UnchangedQuery | undefined {
  const ranges = decodeAll(encoded, decodeRange);
  if (ranges === undefined || ranges.length === 0) return undefined;
  if (own === null) return { type: 'unchanged', ranges };
  if (!isFields(own) || !isPartitionId(own.home) || !isCount(own.revision)) return undefined;
  return { type: 'unchanged', ranges, own: { home: own.home, revision: own.revision } };
}

export function encodeCondition({ ranges, splits = 0 }: RangeCondition): Fields {
  return { ranges: ranges.map(encodeRange), splits };
}

export function decodeCondition(condition: unknown): RangeCondition | undefined {
  const { ranges: encoded, splits } = fieldsOf(condition);
  const ranges = decodeAll(encoded, decodeRange);
  return ranges !== undefined && ranges.length > 0 && isCount(splits) ? { ranges, splits } : undefined;
}

function encodeRange({ from, to, generation, index, expiresAt }: ComparedRange): unknown[] {
  return [from, to ?? null, generation, index, expiresAt];
}

function decodeRange(range: unknown): ComparedRange | undefined {
  if (!Array.isArray(range)) return undefined;
  const [from, to, generation, index, expiresAt] = range as unknown[];
  if (!isBytes(from) || (to !== null && !isBytes(to))) return undefined;
  if (!isCount(generation) || !isCount(index) || !isCount(expiresAt)) return undefined;
  return { from, to: to ?? undefined, generation, index, expiresAt };
}

export function isVerdict(value: unknown): value is RangeStatus {
  return verdicts.some((verdict) => verdict === value);
}
