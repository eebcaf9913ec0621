/** Runs `flotilla changes`. */
import type { KeyChange, KeyChangesReport } from '../../client/connect.ts';
import { valueOf } from '../../client/keys/values.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, line, print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { fits, fittedTable, outputWidth, widest } from '../terminal/fitting.ts';
import { formatBytes } from '../terminal/progress.ts';
import { clipped, shortened } from '../terminal/shortening.ts';
import { gap, table } from '../terminal/table.ts';
import { callerCell, missingLines, targetCell } from './cells.ts';

export interface ChangesFlags extends ClientFlags, LiteralFlags {
  readonly limit: number;
  /** In ms since 1970. */
  readonly until?: number;
  /** A revision. */
  readonly value?: number;
}

const shownCharactersMax = 100;
/** The part of a line that a key may take from its value. */
const keyShare = 2 / 3;

export function runChanges(target: { key: string } | { prefix: string }, flags: ChangesFlags): Promise<void> {
  return withStore(flags, async (store) => {
    if ('prefix' in target) await refusePattern(store, target.prefix, flags);
    const until = flags.until === undefined ? undefined : new Date(flags.until);
    const report = await store.cluster.changes({ ...target, limit: flags.limit, until, timeoutMs: flags.timeout });
    await printLines(flags, report, changeLines(report, outputWidth()));
    for (const notice of missingLines(report.missing)) printNotice(notice);
    if (flags.json !== true) for (const notice of reachNotices(report)) printNotice(notice);
    if (flags.json !== true && 'key' in target && report.changes.length === 0) {
      printNotice('for all keys that start with this name, pass --prefix');
    }
    if (isPartial(report)) process.exitCode = exitCodes.unavailable;
  });
}

export function runOldValue(key: string, revision: number, flags: ChangesFlags): Promise<void> {
  return withStore(flags, async ({ cluster }) => {
    const report = await cluster.changes({ key, revision, limit: 1, timeoutMs: flags.timeout });
    const [put] = report.changes;
    if (put === undefined || (put.value ?? put.valueBase64) === undefined) {
      printNotice(`found no value of the key ${JSON.stringify(key)} with revision ${revision}`);
      for (const { detail } of report.horizons) printNotice(detail);
      process.exitCode = isPartial(report) ? exitCodes.unavailable : exitCodes.notFound;
      return;
    }
    await print(flags.json === true ? line(put) : valueOf(put).value);
    if (process.stdout.isTTY && flags.json !== true) await print('\n');
  });
}

/** If the table is wider than the terminal, each change gets a second line for its key and value. */
export function changeLines({ changes }: KeyChangesReport, width = Infinity): string[] {
  const rows = changes.map((change) => {
    const { at, revision, type, caller } = change;
    const author = callerCell(caller) || (type === 'expire' ? '' : 'unknown');
    const time = `${change.mayBeEarlier === true ? '<' : ''}${at.toISOString()}`;
    return [time, String(revision), type, author, targetCell(change), valueCell(change)];
  });
  const cells = [['TIME', 'REVISION', 'CHANGE', 'CALLER', 'KEY', 'VALUE'], ...rows];
  const whole = table(cells);
  if (fits(whole, width)) return whole;
  const firstCells = cells.map((row) => row.slice(0, -2));
  const origins = fittedTable(firstCells, { width, callers: 'CALLER', optional: [] });
  const values = cells.map((row) => escapeField(row.at(-1) ?? ''));
  const keyWidth = Math.max(Math.ceil(keyShare * width), width - 2 * gap.length - widest(values));
  const wholeKeys = cells.map((row) => row.at(-2) ?? '');
  const keys = shortened(wholeKeys, keyWidth);
  return origins.flatMap((origin, at) => [origin, clipped(['', keys[at], values[at]].join(gap).trimEnd(), width)]);
}

/** Says where the list ends. Of the partitions with the same reason, it names the one that is known for the least time. */
export function reachNotices({ more, horizons }: KeyChangesReport): string[] {
  const latestFirst = horizons.toSorted(
    (one, other) => Number(other.since ?? Infinity) - Number(one.since ?? Infinity),
  );
  const notices = latestFirst.flatMap((horizon) => {
    const [first, ...others] = latestFirst.filter(({ reason }) => reason === horizon.reason);
    if (horizon !== first) return [];
    const when = horizon.since === undefined ? '' : ` until ${horizon.since.toISOString()}`;
    const alike = others.length === 0 ? '' : ` Other partitions with this cause: ${others.length}.`;
    return `changes${when} may be missing in partition ${horizon.partition}. ${horizon.detail}${alike}`;
  });
  if (more) notices.push('there are older changes; raise --limit, or pass --until');
  return notices.length === 0 ? ['there are no older changes'] : notices;
}

function isPartial({ horizons }: KeyChangesReport): boolean {
  return horizons.some(({ reason }) => reason === 'unavailable' || reason === 'unread');
}

function valueCell({ value, size }: KeyChange): string {
  if (size === undefined) return '';
  if (value === undefined || size === 0) return `(${formatBytes(size)})`;
  return value.length > shownCharactersMax ? `${value.slice(0, shownCharactersMax)}… (${formatBytes(size)})` : value;
}
