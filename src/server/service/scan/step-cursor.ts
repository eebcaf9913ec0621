/**
 * Where a count or a prefix delete continues. Both finish the partitions in the order of their ranges.
 *
 * ```
 * position[.key]         in a cluster without splits: the partition's place in `partitionsOf`
 * h<hash>(.<to>.<key>)*  a `StepPosition`
 * ```
 *
 * A key is a scan cursor. Both forms are accepted after any split.
 */
import { successor } from '../../../base/bytes.ts';
import type { PartitionDescriptor } from '../../../cluster/map/descriptors.ts';
import { bootstrapPartitions, type Layout } from '../layout.ts';
import { refusal, type Refusal } from '../refusal.ts';
import { formatScanCursor, resumeScan } from './cursor.ts';
import type { ScanQuery } from './merge.ts';

/** It names hashes and no partitions, so that it means the same keys before and after a split. */
export interface StepPosition {
  readonly type: 'position';
  /** All keys with lower hashes are done. */
  readonly hash: number;
  /**
   * The keys with hashes up to `to` are done through `after`; the first that applies counts. There are several if a
   * partition was split while it was in progress.
   */
  readonly begun: readonly { readonly to: number; readonly after: Uint8Array }[];
}

export interface TraversalStep {
  readonly partition: PartitionDescriptor;
  readonly from: Buffer;
}

const hashMax = 0xffff_ffff;

const invalidCursor = refusal(
  'invalid_request',
  'Invalid cursor. Pass 0 to start, then the cursor of the previous response with the same range.',
);

/** The unfinished ones of `partitions`, each with the key at which it continues. */
export function stepsLeft(
  partitions: readonly PartitionDescriptor[],
  query: ScanQuery,
  { hash, begun }: StepPosition,
): readonly TraversalStep[] {
  return partitions
    .filter(({ to }) => to >= hash)
    .map((partition) => {
      const after = begun.find(({ to }) => to >= partition.to)?.after;
      return { partition, from: after === undefined ? query.from : successor(after) };
    });
}

/** The position once all before `partition` is done, and with `after` also its own keys through that one. */
export function advancedTo(
  { hash, begun }: StepPosition,
  { from, to }: PartitionDescriptor,
  after?: Uint8Array,
): StepPosition {
  const rest =
    after === undefined
      ? begun.filter((one) => one.to >= from)
      : [{ to, after }, ...begun.filter((one) => one.to > to)];
  return { type: 'position', hash: Math.max(hash, from), begun: rest };
}

/** `partitions` are those that can hold keys of the query in `layout`. */
export function formatStepCursor(
  { layout, partitions }: TraversalPlan,
  query: ScanQuery,
  { hash, begun }: StepPosition,
): string {
  const parts = begun.map(({ to, after }) => [to, formatScanCursor(query, after)]);
  const at = partitions.findIndex(({ from, to }) => from === hash && begun.every((one) => one.to >= to));
  const isUnsplit = bootstrapPartitions(layout).length === layout.partitions.length;
  if (isUnsplit && at !== -1 && parts.length <= 1) return [at, ...parts.map(([, key]) => key)].join('.');
  return [`h${hash}`, ...parts.flat()].join('.');
}

/** The partitions that a request works through. */
export interface TraversalPlan {
  readonly layout: Layout;
  readonly partitions: readonly PartitionDescriptor[];
}

export function parseStepCursor(
  { layout, partitions }: TraversalPlan,
  query: ScanQuery,
  cursor: string,
): StepPosition | Refusal {
  if (/^h\d{1,10}(\.\d{1,10}\.[^.]+)*$/.test(cursor)) {
    const [hash, ...rest] = cursor.slice(1).split('.');
    const begun = rest.flatMap((to, at) => (at % 2 === 0 ? { to: Number(to), key: rest[at + 1] as string } : []));
    return positionOf(query, Number(hash), begun);
  }
  const [, place, key] = /^(\d{1,9})(?:\.(.+))?$/.exec(cursor) ?? [];
  const at = Number(place);
  // A query that lies in one partition has one place.
  const starts = partitions.length > 1 ? bootstrapPartitions(layout).map(({ from }) => from) : [0];
  const hash = starts[at];
  if (hash === undefined) return invalidCursor;
  return positionOf(query, hash, key === undefined ? [] : [{ to: (starts[at + 1] ?? hashMax + 1) - 1, key }]);
}

/**
 * The client controls the cursor, and only `query` is authorized, so a key below the range is refused. `resumeScan`
 * already enforces that.
 */
function positionOf(
  query: ScanQuery,
  hash: number,
  parts: readonly { readonly to: number; readonly key: string }[],
): StepPosition | Refusal {
  const begun: StepPosition['begun'][number][] = [];
  for (const { to, key } of parts) {
    const rest = resumeScan(query, key);
    if ('type' in rest || rest.from.compare(query.from) < 0) return invalidCursor;
    begun.push({ to, after: rest.from.subarray(0, -1) });
  }
  return hash > hashMax ? invalidCursor : { type: 'position', hash, begun };
}
