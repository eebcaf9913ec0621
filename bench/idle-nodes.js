/**
 * Measures peer traffic in an idle simulated cluster, with few and with many partitions.
 *
 *   npm run bench -- idle-nodes [--nodes 100] [--few 16] [--many 4096] [--seconds 60] [--out FILE]
 *
 * Nodes run in this process on virtual time. Each partition has a metadata record, as if it had moved once. After all
 * groups have quiesced, messages and payload bytes are counted for --seconds of simulated time: the mean per node and
 * the maximum. Transport pings are excluded; they do not depend on the partition count.
 */
import { measureIdle } from '../dist/testing/sim/idle-world.js';
import { parseFlags, Table, writeReport } from './lib/report.js';

export async function idleNodes(args) {
  const flags = parseFlags(args, { nodes: 100, few: 16, many: 4096, seconds: 60 });
  const { nodes, seconds } = flags;
  const table = new Table([
    ['nodes'],
    ['partitions'],
    ['quiesced after', 12],
    ['per node', 24],
    ['busiest node', 24],
    ['took'],
  ]);
  const runs = [];
  for (const partitions of [flags.few, flags.many]) {
    const startedAt = performance.now();
    const figures = await measureIdle({ nodes, partitions, seconds });
    const tookS = (performance.now() - startedAt) / 1000;
    runs.push({ nodes, partitions, ...figures, tookS });
    const silent = `${(figures.silentAfterMs / 1000).toFixed(1)} s`;
    table.row([nodes, partitions, silent, rate(figures.mean), rate(figures.most), `${tookS.toFixed(0)} s`]);
  }
  for (const { partitions, kinds } of runs) console.log(`with ${partitions} partitions: ${kindsOf(kinds)}`);
  writeReport(flags, { runs });
}

function rate({ messages, bytes }) {
  return `${messages.toFixed(2)} msg/s, ${bytes.toFixed(1)} B/s`;
}

function kindsOf(kinds) {
  const each = Object.entries(kinds).map(([kind, messages]) => `${kind} ${messages.toFixed(2)}/s`);
  return each.length === 0 ? 'no messages' : each.join(', ');
}
