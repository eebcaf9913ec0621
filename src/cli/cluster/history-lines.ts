/** The text output of `flotilla history`. */
import type { ClusterHistory } from '../../client/connect.ts';
import { escapeField } from '../terminal/escape.ts';
import { table } from '../terminal/table.ts';

const shownPartitionsMax = 10;

export function historyLines({ samples, partitions, missing }: ClusterHistory): string[] {
  const shown = (value: number | undefined): string => value?.toFixed(1) ?? '-';
  const rows = samples.map(({ at, total, unreachable }) => [
    at.toISOString(),
    ...[total.operationsPerSecond, total.errorsPerSecond, total.requestP99Ms, total.fsyncP99Ms].map(shown),
    unreachable.join(', '),
  ]);
  const busiest = partitions
    .slice(0, shownPartitionsMax)
    .map(({ id, readsPerSecond, writesPerSecond }) => [String(id), shown(readsPerSecond), shown(writesPerSecond)]);
  return [
    ...table([['time', 'operations/s', 'errors/s', 'p99-ms', 'fsync-p99-ms', 'unreachable'], ...rows]),
    '',
    ...(busiest.length === 0 ? ['no partition is busy'] : table([['partition', 'reads/s', 'writes/s'], ...busiest])),
    ...(missing.length === 0 ? [] : [`not included, unreachable or still joining: ${escapeField(missing.join(', '))}`]),
  ];
}
