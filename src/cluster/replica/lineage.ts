/** What a partition tells other nodes about its splits, whose partition maps may be older than its log. */
import { decodeAll, fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import type { ChildRecord, RangeRecord } from '../../core/kv/range-record.ts';

export type Lineage = Pick<RangeRecord, 'revisionBase' | 'children'>;

/** The part of a request that is addressed to all keys of a partition, and not to one key. */
export interface WholeRange {
  /** How many splits of the partition the sender knows of. Absent for none. */
  readonly splits?: number | undefined;
}

/**
 * Safety: a sender that knows of fewer splits does not ask the other children, and would silently omit their keys. If
 * every partition that it asks agrees, they cover the hash space.
 */
export function coversRange(range: RangeRecord, { splits = 0 }: WholeRange): boolean {
  return range.isOpen && range.children.length === splits;
}

/** Spread it into an outcome. It adds nothing for a partition that has taken no part in a split. */
export function lineageOf({ revisionBase, children }: RangeRecord): { readonly lineage?: Lineage } {
  return revisionBase === 0 && children.length === 0 ? {} : { lineage: { revisionBase, children } };
}

/** Messages between nodes call the generation of a log position `incarnation`. */
export function encodePoint({ generation, ...rest }: ChildRecord['start']): Fields {
  return { incarnation: generation, ...rest };
}

export function encodeLineage({ revisionBase, children }: Lineage): Fields {
  return { revisionBase, children: children.map((child) => ({ ...child, start: encodePoint(child.start) })) };
}

/** Undefined if it is absent or malformed. */
export function decodeLineage(lineage: unknown): Lineage | undefined {
  const { revisionBase, children: encoded } = fieldsOf(lineage);
  const children = decodeAll(encoded, decodeChild);
  return isCount(revisionBase) && children !== undefined ? { revisionBase, children } : undefined;
}

function decodeChild(child: unknown): ChildRecord | undefined {
  const { partition, from, to, index, revision, start } = fieldsOf(child);
  const { incarnation: generation, index: startIndex } = fieldsOf(start);
  if (!isCount(partition) || !isCount(from) || !isCount(to) || !isCount(index) || !isCount(revision)) return undefined;
  if (!isCount(generation) || !isCount(startIndex)) return undefined;
  return { partition, from, to, index, revision, start: { generation, index: startIndex } };
}
