/** Transactions that span partitions, read at a scrape. */
import { Counter, Gauge, type Registry } from 'prom-client';
import type { NodeReadings } from './ports.ts';

export function transactionGauges(registry: Registry): (readings: NodeReadings) => void {
  const registers = [registry];
  const ended = new Counter({
    name: 'flotilla_txn_total',
    help: 'Counter, transactions: those across partitions or with ranges that this node coordinated, by outcome.',
    labelNames: ['outcome'],
    registers,
  });
  const retries = new Counter({
    name: 'flotilla_txn_retries_total',
    help: 'Counter, attempts: aborted and started again after a conflict or a failure.',
    registers,
  });
  const conflicts = new Counter({
    name: 'flotilla_txn_conflicts_total',
    help: 'Counter, requests: that waited on this leader for a key locked by a transaction.',
    registers,
  });
  const unresolved = new Gauge({
    name: 'flotilla_txn_unresolved',
    help: 'Gauge, records: intents and commit records in the partitions that this node leads.',
    registers,
  });
  const oldest = new Gauge({
    name: 'flotilla_txn_oldest_unresolved_seconds',
    help: 'Gauge, seconds: the age of the oldest of those records, or 0.',
    registers,
  });
  const checks = new Counter({
    name: 'flotilla_range_checks_total',
    help: 'Counter, validations: of the ranges of a transaction or of a snapshot page on this node, by result.',
    labelNames: ['result'],
    registers,
  });
  const reads = new Counter({
    name: 'flotilla_txn_reads_total',
    help: 'Counter, transactions: read-only ones on this node that needed no log entry, or fell back to the log, by path.',
    labelNames: ['path'],
    registers,
  });
  return ({ transactions, lockWaits, rangeChecks, atomicReads }) => {
    for (const counter of [ended, retries, conflicts, checks, reads]) counter.reset();
    for (const [path, count] of Object.entries(atomicReads)) reads.inc({ path }, count);
    for (const [result, count] of Object.entries(rangeChecks)) checks.inc({ result }, count);
    for (const outcome of ['committed', 'failed', 'unknown'] as const) ended.inc({ outcome }, transactions[outcome]);
    retries.inc(transactions.retried);
    conflicts.inc(lockWaits);
    unresolved.set(transactions.unresolved);
    oldest.set(transactions.oldestMs / 1000);
  };
}
