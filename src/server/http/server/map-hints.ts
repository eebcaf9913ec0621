/**
 * Tells clients of splits and new leaders. A response about one key names its partition and leader, which shows an
 * outdated map. Other responses do not, so they carry the number of partitions, which only grows, and on request the
 * leader of one partition.
 */
import type { OperationLabel } from '../../metrics/ports.ts';
import type { HttpContext } from '../http-context.ts';
import type { Exchange } from './exchange.ts';

const operations = new Set<OperationLabel>([
  'batch',
  'batches',
  'txn',
  'scan',
  'count',
  'delete_prefix',
  'session',
  'watch',
  'lease',
  'lock',
]);

export function addMapHints({ kv }: HttpContext, { operation, request }: Exchange, headers: string[]): void {
  if (!operations.has(operation)) return;
  headers.push('Flotilla-Partition-Count', String(kv.partitionCount()));
  const partition = request.headers['flotilla-leader-of'];
  if (typeof partition !== 'string' || !/^[1-9]\d{0,8}$/.test(partition)) return;
  const leader = kv.leaderOf(Number(partition));
  if (leader !== undefined) headers.push('Flotilla-Leader-Of', `${partition} ${leader}`);
}
