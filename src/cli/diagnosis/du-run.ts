/** Runs `flotilla du`. */
import type { SizesReport } from '../../client/connect.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { fittedTable, outputWidth } from '../terminal/fitting.ts';
import { ProgressBar } from '../terminal/progress.ts';
import { bytesCell, missingLines, callerShareCells, targetCell } from './cells.ts';

export interface DuFlags extends ClientFlags, LiteralFlags {
  readonly delimiter: string;
  readonly limit: number;
}

/** A narrow terminal loses these columns, first to last. */
const optionalColumns = ['SHARE', 'WRITTEN/S'];

export function runDu(prefix: string | undefined, flags: DuFlags): Promise<void> {
  return withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const progress = new ProgressBar({ label: 'Measuring', unit: 'keys' });
    let shown = 0;
    const onProgress = (keys: number): void => {
      progress.add(keys - shown);
      shown = keys;
    };
    const { delimiter, limit } = flags;
    const report = await store.cluster.sizes({ prefix, delimiter, limit, onProgress }).finally(() => progress.clear());
    await printLines(flags, report, duLines(report, outputWidth()));
    for (const notice of missingLines(report.missing)) printNotice(notice);
  });
}

export function duLines(report: SizesReport, width = Infinity): string[] {
  return fittedTable(rowsOf(report), { width, callers: 'WRITER', optional: optionalColumns });
}

function rowsOf({ keys, bytes, entries }: SizesReport): string[][] {
  const rows = entries.map((entry) => {
    const writes = [bytesCell(entry.writtenBytesPerSecond), ...callerShareCells(entry.writers)];
    return [bytesCell(entry.bytes), String(entry.keys), ...writes, targetCell(entry)];
  });
  const otherKeys = entries.reduce((rest, entry) => rest - entry.keys, keys);
  const otherBytes = entries.reduce((rest, entry) => rest - entry.bytes, bytes);
  return [
    ['SIZE', 'KEYS', 'WRITTEN/S', 'WRITER', 'SHARE', 'NAME'],
    ...rows,
    ...(otherKeys === 0 ? [] : [[bytesCell(otherBytes), String(otherKeys), '', '', '', '(others)']]),
    [bytesCell(bytes), String(keys), '', '', '', '(total)'],
  ];
}
