/**
 * Measures write availability during a rolling restart.
 *
 *   npm run bench -- rolling [--rounds 1] [--rate 500] [--seconds 10] [--partitions 12] [--value-bytes 256]
 *       [--settings JSON] [--data DIR] [--out FILE]
 *
 * Under a fixed write rate, each of three nodes in turn gets SIGTERM, restarts and catches up. Clients retry refused
 * connections and writes that were not applied. A gap is the longest time without an acknowledged write to a
 * partition.
 */
import { partitionsWithLeaders, waitCaughtUp } from './lib/partitions.js';
import { Bars, parseFlags, sleep, Table, writeReport } from './lib/report.js';
import { startFlotilla } from './lib/targets.js';
import { checkVerdict, printSamples, WriteLoad } from './lib/write-load.js';

const bars = { gapMs: 300, failed: 0, unknown: 0 };
/** Time under load for V8 to optimize the measured code. */
const warmUpMs = 5000;
const restMs = 2000;
/** Under load, even a replica that has caught up lacks the entries in flight. */
const lagMax = 100;

export async function rolling(args) {
  const flags = parseFlags(args, {
    rounds: 1,
    rate: 500,
    seconds: 10,
    partitions: 12,
    'value-bytes': 256,
    settings: '{}',
    data: '',
  });
  const { cluster, close } = await startFlotilla({
    partitions: flags.partitions,
    settings: JSON.parse(flags.settings),
    dataRoot: flags.data === '' ? undefined : flags.data,
  });
  let load;
  try {
    // Includes the node that is down, because a real client would not know.
    const urls = () => cluster.nodes.map(({ url }) => url);
    const partitions = await partitionsWithLeaders(cluster);
    load = new WriteLoad({ urls, partitions, rate: flags.rate, valueBytes: flags['value-bytes'] });
    await sleep(warmUpMs);
    const table = new Table([
      ['phase', 9],
      ['seconds'],
      ['stop', 7],
      ['start', 7],
      ['longest gap', 11],
      ['writes', 6],
      ['failed'],
      ['unknown'],
      ['retries', 5],
      ['p99', 9],
      ['late', 6],
    ]);
    const phases = [];
    const run = async (name, work) => {
      load.begin();
      const times = await work();
      const phase = { name, ...times, ...(await load.end()) };
      phases.push(phase);
      const { counts, again, gapMs, p99Ms, lateMsMax } = phase;
      const took = [times?.stopMs, times?.startMs].map((ms) => (ms === undefined ? '-' : `${ms.toFixed(0)} ms`));
      table.row([
        ...[name, phase.seconds.toFixed(1), ...took, `${gapMs.toFixed(0)} ms`],
        ...[counts.done, counts.not_applied, counts.unknown, again],
        ...[`${p99Ms.toFixed(1)} ms`, `${lateMsMax.toFixed(0)} ms`],
      ]);
    };
    await run('before', () => sleep(flags.seconds * 1000));
    for (let round = 1; round <= flags.rounds; round += 1) {
      for (const node of cluster.nodes) await run(`restart ${node.nodeId}`, () => startAgain(cluster, node));
    }
    await load.stop();
    const verdict = await load.verify(urls);
    const summary = summarize(phases, verdict);
    writeReport(flags, { summary: summary.results, phases, verdict });
    if (!summary.kept) process.exitCode = 1;
  } finally {
    await load?.stop();
    await close();
  }
}

async function startAgain(cluster, node) {
  const signalledAt = performance.now();
  await node.kill('SIGTERM');
  const exitedAt = performance.now();
  await node.restart();
  await cluster.waitReady();
  await waitCaughtUp(cluster, node, { lagMax });
  const readyAt = performance.now();
  await sleep(restMs);
  return { stopMs: exitedAt - signalledAt, startMs: readyAt - exitedAt };
}

function summarize(phases, verdict) {
  const restarts = phases.slice(1);
  const sum = (outcome) => restarts.reduce((total, { counts }) => total + counts[outcome], 0);
  console.log(`\nrolling restart:`);
  const summary = new Bars();
  summary.check('longest write gap', Math.max(...restarts.map(({ gapMs }) => gapMs)), bars.gapMs, ' ms');
  summary.check('failed writes', sum('not_applied'), bars.failed);
  summary.check('writes of unknown outcome', sum('unknown'), bars.unknown);
  checkVerdict(summary, verdict);
  printSamples(restarts);
  return summary;
}
