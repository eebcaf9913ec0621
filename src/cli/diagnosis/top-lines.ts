/** The text of `flotilla top`. */
import type { ReportedLoad, TopReport, TopRow } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { table } from '../terminal/table.ts';
import { bytesCell, callerCell, shareCells, targetCell } from './cells.ts';

const loadHeading = ['COST/S', 'CALLS/S', 'READ/S', 'WRITTEN/S', 'REFUSED/S', 'MOSTLY'];

export function topLines({ lastMs, sampled, total, missing, ...tables }: TopReport, rowsMax: number): string[] {
  const section = (heading: readonly string[], rows: readonly string[][]): string[] =>
    rows.length === 0 ? [] : ['', ...table([heading, ...rows.slice(0, rowsMax)])];
  const rowOf = (row: TopRow): string[] => [...loadCells(row), ...shareCells(row.callers), nameCell(row)];
  const callers = tables.callers.map((row) => [
    ...loadCells(row),
    `${row.watches}`,
    row.tokenId ?? '',
    callerCell(row),
  ]);
  const watches = tables.watches.map((row) => {
    return [`${row.watches}`, bytesCell(row.readBytesPerSecond), ...shareCells(row.callers), nameCell(row)];
  });
  return [
    `last ${lastMs / 1000} s${sampled ? ', sampled' : ''}: ${rate(total.callsPerSecond)} calls/s, ` +
      `cost ${rate(total.costPerSecond)}/s, ${rate(total.refusalsPerSecond)} refused/s, ${total.watches} open watches`,
    ...(missing.length === 0 ? [] : [`without ${escapeField(missing.join(', '))}: unreachable, or not upgraded`]),
    ...section([...loadHeading, 'WATCHES', 'TOKEN', 'CALLER'], callers),
    ...section([...loadHeading, 'CALLER', 'SHARE', 'KEY'], tables.keys.map(rowOf)),
    ...section([...loadHeading, 'CALLER', 'SHARE', 'RANGE'], tables.ranges.map(rowOf)),
    ...section(['WATCHES', 'READ/S', 'CALLER', 'SHARE', 'WATCHED'], watches),
  ];
}

/** Shortens all tables until they fit. Long lines wrap, because their end has the key. */
export function fittedLines(report: TopReport, rowsMax: number, screen: Record<'rows' | 'columns', number>): string[] {
  const lines = topLines(report, rowsMax);
  const height = lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / screen.columns)), 0);
  return height < screen.rows || rowsMax === 1 ? lines : fittedLines(report, rowsMax - 1, screen);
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
