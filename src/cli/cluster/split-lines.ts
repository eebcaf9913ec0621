/** Formats planned and running splits for the terminal. */
import type { Partitioning, PlannedSplit, Split } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { table } from '../terminal/table.ts';
import { shownBytes } from './lines.ts';

/** About one screen. Further splits are only counted. */
const shownSplitsMax = 40;

export function splitPlanLines(splits: readonly PlannedSplit[]): string[] {
  if (splits.length === 0) return ['No partition needs to be split.'];
  const shown = splits
    .slice(0, shownSplitsMax)
    .map(
      ({ partition, child, bytes }) =>
        `partition ${partition}: split off partition ${child}, about ${shownBytes(bytes)}`,
    );
  const more = splits.length - shown.length;
  return [...shown, ...(more === 0 ? [] : [`and ${more} more`]), 'Partitions cannot be merged again.'];
}

export function partitioningLine({ count, target, auto, blockedBy }: Partitioning): string {
  const goal = target > count ? `, target ${target}` : '';
  const obstacle = blockedBy === undefined ? '' : `, blocked: ${escapeField(blockedBy)}`;
  return `partitions: ${count}${goal}, auto ${auto ? 'on' : 'off'}${obstacle}`;
}

/** No lines unless a split is running or due. */
export function growthLines(partitioning: Partitioning | undefined): string[] {
  if (partitioning === undefined) return [];
  const { count, target, splits, blockedBy } = partitioning;
  const isIdle = splits.length === 0 && count >= target && blockedBy === undefined;
  return isIdle ? [] : ['', partitioningLine(partitioning), ...splitLines(splits)];
}

/** No lines without a split. */
export function splitLines(splits: readonly Split[]): string[] {
  const rows = splits.map(({ partition, child, step, progress, since, blockedBy = '' }) => [
    String(partition),
    String(child),
    step,
    `${Math.floor(progress * 100)}%`,
    since.toISOString(),
    blockedBy,
  ]);
  return rows.length === 0 ? [] : table([['splitting', 'into', 'step', 'done', 'since', 'blocked by'], ...rows]);
}
