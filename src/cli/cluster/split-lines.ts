/** Formats planned, running and abandoned splits for the terminal. */
import { describeAbandoned } from '../../api/texts/abandoned-splits.ts';
import type { Partitioning, Plan, PlannedSplit, Split } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { table } from '../terminal/table.ts';
import { shownBytes } from './lines.ts';

/** About one screen. Further splits are only counted. */
const shownSplitsMax = 40;

export function splitPlanLines(
  splits: readonly PlannedSplit[],
  notes: readonly string[],
  isSplitting: boolean,
): string[] {
  const none = isSplitting ? 'No split is needed beyond those that have begun.' : 'No partition needs to be split.';
  if (splits.length === 0) return [none, ...notes.map(noteLine)];
  const lines = splits.map(
    ({ partition, child, bytes }) => `partition ${partition}: split off partition ${child}, about ${shownBytes(bytes)}`,
  );
  return [...oneScreen(lines), ...notes.map(noteLine), 'Partitions cannot be merged again.'];
}

export function cancelLines({ splits = [], risks }: Plan, isDryRun: boolean): string[] {
  const cancelled = isDryRun ? 'would be cancelled' : 'is cancelled';
  const lines = splits.map(
    ({ partition, child }) => `partition ${partition}: the split into ${partition} and ${child} ${cancelled}`,
  );
  return [
    ...(lines.length === 0 ? ['No split is copying keys.'] : oneScreen(lines)),
    `Any split that has not begun ${cancelled}.`,
    ...oneScreen(risks.map(noteLine)),
  ];
}

export function partitioningLines(partitioning: Partitioning): string[] {
  const { splits, abandoned = [] } = partitioning;
  const ended = abandoned.map((split) => `${split.at.toISOString()}  ${describeAbandoned(split)}`);
  return [...summaryLines(partitioning), ...splitLines(splits), ...oneScreen(ended)];
}

/** For `ops`. No lines unless `status` has some, or a split was recently abandoned. */
export function growthLines(partitioning: Partitioning): string[] {
  if (isIdle(partitioning) && partitioning.abandoned === undefined) return [];
  return ['', ...partitioningLines(partitioning)];
}

/** For `status`. No lines unless a split is running, due or postponed, or `auto` says why it starts none. */
export function growthSummary(partitioning: Partitioning | undefined): string[] {
  if (partitioning === undefined || isIdle(partitioning)) return [];
  return [...summaryLines(partitioning), ...splitLines(partitioning.splits)];
}

/** Finishes the splits of an embedded store. Unlike a repeated `partition split`, it cannot cause a further split. */
export function finishCommand({ target }: Partitioning, directory: string): string {
  const word = /^[\w./-]+$/.test(directory) ? directory : `'${directory.replaceAll("'", String.raw`'\''`)}'`;
  return `flotilla partition count ${target} --wait --data ${word}`;
}

function isIdle({ count, target, splits, blockedBy, notice }: Partitioning): boolean {
  return splits.length === 0 && count >= target && blockedBy === undefined && notice === undefined;
}

function summaryLines({ count, target, auto, blockedBy, notice }: Partitioning): string[] {
  const goal = target > count ? `, target ${target}` : '';
  const blockReason = blockedBy === undefined ? '' : `, blocked: ${escapeField(blockedBy)}`;
  const summary = `partitions: ${count}${goal}, auto ${auto ? 'on' : 'off'}${blockReason}`;
  return notice === undefined ? [summary] : [summary, noteLine(notice)];
}

/** No lines without a split. */
function splitLines(splits: readonly Split[]): string[] {
  if (splits.length === 0) return [];
  const rows = splits.map(({ partition, child, step, progress, since, blockedBy = '' }) => [
    String(partition),
    String(child),
    step,
    `${Math.floor(progress * 100)}%`,
    since.toISOString(),
    blockedBy,
  ]);
  const slowed = splits
    .filter(({ slowsWrites }) => slowsWrites === true)
    .map(({ partition }) => noteLine(`writes to partition ${partition} are slowed, so that its split can catch up`));
  return [...table([['splitting', 'into', 'step', 'done', 'since', 'blocked by'], ...rows]), ...slowed];
}

function noteLine(note: string): string {
  return `note: ${escapeField(note)}`;
}

function oneScreen(lines: readonly string[]): readonly string[] {
  const more = lines.length - shownSplitsMax;
  return more > 0 ? [...lines.slice(0, shownSplitsMax), `and ${more} more`] : lines;
}
