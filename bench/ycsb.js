/**
 * Compares YCSB's core workloads A to F through the client library and the npm package etcd3.
 *
 *   npm run bench -- ycsb [--rows a,b,c,d,e,f] [--targets flotilla,etcd3] [--leaders auto,spread]
 *       [--seconds 1] [--seconds-large 3] [--turns 3] [--warm-up 30] [--keys 100000] [--partitions 12]
 *       [--baseline DIR] [--out FILE]
 *
 * Each store holds --keys records of 1,000 bytes, and 32 callers share one client. The rows are:
 *
 *   a  50% reads and 50% updates
 *   b  95% reads and 5% updates
 *   c  only reads
 *   d  95% reads, mostly of the latest records, and 5% inserts
 *   e  95% scans of 1 to 100 records from a start key, and 5% inserts
 *   f  50% reads, and 50% reads that are followed by an update
 *
 * Except in d, requests pick records with YCSB's scrambled Zipfian distribution. The method is that of `everyday`, and
 * turns of a and f last --seconds-large. docs/reference/benchmarks.md lists the differences from YCSB. Exits with 1 if
 * a call fails, or if etcd3 is faster in the geometric mean.
 */
import { Bars, writeReport } from './lib/report.js';
import { compareRows } from './lib/turns.js';
import { geometricMean } from './manual/format.js';

const callers = 32;
const geometricMeanMin = 1;

const rows = {
  a: { title: 'A: 50% reads, 50% updates', operation: 'a', callers, isLarge: true },
  b: { title: 'B: 95% reads, 5% updates', operation: 'b', callers },
  c: { title: 'C: only reads', operation: 'c', callers },
  d: { title: 'D: 95% reads of the latest, 5% inserts', operation: 'd', callers },
  e: { title: 'E: 95% short scans, 5% inserts', operation: 'e', callers, warmUpCalls: 2000 },
  f: { title: 'F: 50% reads, 50% read-modify-writes', operation: 'f', callers, isLarge: true },
};

export async function ycsb(args) {
  const defaults = { leaders: 'auto,spread', keys: 100_000 };
  const { flags, ...report } = await compareRows(args, rows, { defaults, program: 'ycsb-load.js' });
  const summary = new Bars();
  console.log('');
  for (const layout of flags.leaders.split(',')) {
    const ratios = report.medians.map(({ byTarget }) => byTarget[layout]?.ratio).filter((one) => one !== undefined);
    if (ratios.length < Object.keys(rows).length) continue;
    summary.least(`${layout}: geometric mean of the ratios`, geometricMean(ratios), geometricMeanMin);
  }
  writeReport(flags, { ...report, summary: summary.results });
  if (!summary.kept) process.exitCode = 1;
}
