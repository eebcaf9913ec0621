/**
 * Tells clients of splits. A response about one key names its partition, which shows an outdated map. Other responses
 * do not, so they carry the number of partitions. It only grows.
 */
import type { Operation } from '../../metrics/ports.ts';
import type { HttpContext } from '../http-context.ts';

const operations = new Set<Operation>([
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

export function addPartitionCount({ kv }: HttpContext, operation: Operation, headers: string[]): void {
  if (operations.has(operation)) headers.push('Flotilla-Partition-Count', String(kv.partitionCount()));
}
