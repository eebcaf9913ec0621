/**
 * Measures how soon a node that joins three saturated ones with one partition holds its share of the data.
 *
 *   npm run bench -- join [--megabytes 200] [--value-bytes 4000] [--callers 64] [--seconds 15] [--timeout-seconds 300]
 *       [--settings JSON] [--out FILE]
 *
 * Fills a cluster that was created with `auto`. The callers of one client then overwrite random keys without a pause,
 * and a fourth node joins. `auto` would wait for ten minutes and for lasting load, so the benchmark sets the count to 16,
 * as an operator would. Both times count from that request, which starts the first split.
 *
 * A replica counts once it votes. The node holds its share when there are 16 partitions, and it has a quarter of all
 * replicas, rounded down. As in the cluster's own plans, those of the metadata group count too.
 */
import { Bars, parseFlags, sleep, writeReport } from './lib/report.js';
import { withSteadyLoad } from './lib/steady-load.js';

const goalSeconds = 180;
const count = 16;
const share = Math.floor((3 * (count + 1)) / 4);
const pollMs = 500;

export async function join(args) {
  const flags = parseFlags(args, {
    megabytes: 200,
    'value-bytes': 4000,
    callers: 64,
    seconds: 15,
    'timeout-seconds': 300,
    settings: '{}',
  });
  const options = {
    partitions: 'auto',
    settings: JSON.parse(flags.settings),
    bytes: flags.megabytes * 1e6,
    valueBytes: flags['value-bytes'],
    callers: flags.callers,
    readShare: 0,
  };
  const phases = await withSteadyLoad(options, (load) => runPhases(load, flags));
  const failed = Object.values(phases).reduce((sum, phase) => sum + phase.failed, 0);
  const shareSeconds = phases.firstReplica.seconds + phases.share.seconds;
  const bars = new Bars();
  console.log();
  bars.check('failed writes', failed, 0);
  bars.check('from the first split to the first replica', phases.firstReplica.seconds, goalSeconds, ' s');
  bars.check('from the first split to the whole share', shareSeconds, goalSeconds, ' s');
  writeReport(flags, { phases, bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

async function runPhases(load, { seconds, 'timeout-seconds': timeoutSeconds }) {
  const { cluster, store } = load;
  const steady = () => sleep(1000 * seconds);
  const warmUp = await load.phase('warm-up', steady);
  const before = await load.phase('before', steady);
  const joining = await load.phase('joining', () => cluster.addNode());

  const deadlineAt = performance.now() + 1000 * timeoutSeconds;
  const until = async (isReached) => {
    for (let held = await heldByNewNode(load); !isReached(held); held = await heldByNewNode(load)) {
      if (performance.now() > deadlineAt) {
        const state = JSON.stringify(await store.cluster.partitioning());
        throw new Error(`after ${timeoutSeconds} s, the new node has ${held.all} of ${share} replicas: ${state}`);
      }
      await sleep(pollMs);
    }
  };
  const startSplits = async () => {
    await store.cluster.setPartitions({ count });
    await until(({ data }) => data > 0);
  };
  const hasShare = ({ all, partitions }) => partitions >= count && all >= share;
  return {
    warmUp,
    before,
    joining,
    firstReplica: await load.phase('first replica', startSplits),
    share: await load.phase('whole share', () => until(hasShare)),
    after: await load.phase('after', steady),
  };
}

/** Counts the groups in which the last node votes: `data` without the metadata group, and `all` with it. */
async function heldByNewNode({ cluster, store }) {
  const newNode = cluster.nodes.at(-1);
  const votesIn = ({ replicas }) =>
    replicas.some(({ nodeId, role, state }) => nodeId === newNode.nodeId && role !== 'learner' && state === 'ok');
  const { partitions } = await store.status();
  const metadata = (await cluster.request('GET', '/v1/cluster/partitions/0')).json();
  const data = partitions.filter(votesIn).length;
  return { partitions: partitions.length, data, all: data + (votesIn(metadata) ? 1 : 0) };
}
