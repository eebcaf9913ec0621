/** The text of `flotilla top`. */
import type { ReportedLoad, TopReport, TopRow } from '../../client/connect.ts';
import { fittedTable } from '../terminal/fitting.ts';
import { bytesCell, callerCell, missingLines, callerShareCells, targetCell } from './cells.ts';

const loadHeading = ['COST/S', 'CALLS/S', 'READ/S', 'WRITTEN/S', 'REFUSED/S', 'MOSTLY'];
const sortedColumns = { cost: 'COST/S', calls: 'CALLS/S', read: 'READ/S', written: 'WRITTEN/S', refusals: 'REFUSED/S' };
/** A narrow screen loses these, first to last. */
const optionalColumns = ['WRITTEN/S', 'READ/S', 'REFUSED/S', 'CALLS/S', 'SHARE', 'COST/S'];

export interface TopLayout {
  /** The most rows in each table. */
  readonly limit: number;
  readonly sort: keyof typeof sortedColumns;
}

export function topLines(report: TopReport, { limit, sort }: TopLayout, width = Infinity): string[] {
  const { lastMs, sampled, total, missing, ...tables } = report;
  const optional = optionalColumns.filter((column) => column !== sortedColumns[sort]);
  const fit = { width, callers: 'CALLER', optional };
  const section = (heading: string[], rows: readonly string[][]): string[] =>
    rows.length === 0 ? [] : ['', ...fittedTable([heading, ...rows.slice(0, limit)], fit)];
  const rowOf = (row: TopRow): string[] => [...loadCells(row), ...callerShareCells(row.callers), nameCell(row)];
  const callers = tables.callers.map((row) => [
    ...loadCells(row),
    `${row.watches}`,
    row.tokenId ?? '',
    callerCell(row),
  ]);
  const watches = tables.watches.map((row) => {
    return [`${row.watches}`, bytesCell(row.readBytesPerSecond), ...callerShareCells(row.callers), nameCell(row)];
  });
  return [
    `last ${lastMs / 1000} s${sampled ? ', sampled' : ''}: ${rate(total.callsPerSecond)} calls/s, ` +
      `cost ${rate(total.costPerSecond)}/s, ${rate(total.refusalsPerSecond)} refused/s, ${total.watches} open watches`,
    ...missingLines(missing),
    ...section([...loadHeading, 'WATCHES', 'TOKEN', 'CALLER'], callers),
    ...section([...loadHeading, 'CALLER', 'SHARE', 'KEY'], tables.keys.map(rowOf)),
    ...section([...loadHeading, 'CALLER', 'SHARE', 'RANGE'], tables.ranges.map(rowOf)),
    ...section(['WATCHES', 'READ/S', 'CALLER', 'SHARE', 'WATCHED'], watches),
  ];
}

/** Shortens all tables until they fit. The lines of text above them may wrap. */
export function fittedLines(
  report: TopReport,
  layout: TopLayout,
  screen: Record<'rows' | 'columns', number>,
): string[] {
  const lines = topLines(report, layout, screen.columns);
  const height = lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / screen.columns)), 0);
  if (height < screen.rows || layout.limit === 1) return lines;
  return fittedLines(report, { ...layout, limit: layout.limit - 1 }, screen);
}

function loadCells(load: ReportedLoad): string[] {
  const { operation, transactionKeysMax } = load;
  const isTransaction = operation === 'txn' && transactionKeysMax !== undefined;
  return [
    rate(load.costPerSecond),
    rate(load.callsPerSecond),
    bytesCell(load.readBytesPerSecond),
    bytesCell(load.writtenBytesPerSecond),
    rate(load.refusalsPerSecond),
    isTransaction ? `txn(${transactionKeysMax})` : operation,
  ];
}

function nameCell(row: TopRow): string {
  return (row.key ?? row.keyBase64) === undefined ? `${targetCell(row)}*` : targetCell(row);
}

function rate(perSecond: number): string {
  return String(perSecond >= 10 ? Math.round(perSecond) : Number(perSecond.toPrecision(2)));
}
