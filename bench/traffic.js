/**
 * Counts the messages and bytes of the busiest node in simulated clusters of 3 to 81 nodes.
 *
 *   npm run bench -- traffic [--nodes 3,9,27,81] [--stages idle,calls,keyWatches,connects,tokens,prefixWatches]
 *       [--seconds 5] [--out FILE]
 *
 * The nodes run the production code with default settings on virtual time, so the counts do not depend on the machine.
 * Each has four partitions, and the cluster is rebalanced first. Each stage adds this work per node to the earlier ones:
 *
 *   idle            nothing
 *   calls           20 sets of 256 bytes and 20 gets a second at the keys' leaders, and a lease that is kept alive
 *   keyWatches      a watch of a key and one of a tag, with one event a second each
 *   connects        a new client every 5 s, which fetches the members and the partition map
 *   tokens          confirming tokens and roles, as when authentication is enabled
 *   prefixWatches   a watch of a prefix without a tag, and without writes
 *
 * Figures are per second, sent plus received, without frame headers. The simulator sends no pings, so those of the real
 * transport are added by calculation. Each row shows the node that is busiest in that row, so kinds do not add up to
 * the total. Keep --seconds a multiple of 5, the interval of most periodic calls.
 */
import { defaults } from '../dist/config/config.js';
import { frameOverheadBytes } from '../dist/network/transport/wire.js';
import { activities } from '../test/tools/simulator/traffic/activities.ts';
import { totalOf } from '../test/tools/simulator/traffic/meter.ts';
import { TrafficWorld } from '../test/tools/simulator/traffic/world.ts';
import { parseFlags, Table, writeReport } from './lib/report.js';

const partitionsPerNode = 4;
const allStages = ['idle', ...Object.keys(activities)];
const noLoad = { messages: 0, bytes: 0 };

export async function traffic(args) {
  const flags = parseFlags(args, { nodes: '3,9,27,81', stages: allStages.join(','), seconds: 5 });
  const sizes = flags.nodes.split(',').map(Number);
  if (!sizes.every((nodes) => Number.isInteger(nodes) && nodes >= 3)) {
    throw new Error(`--nodes accepts integers from 3, not "${flags.nodes}"`);
  }
  const chosen = flags.stages.split(',');
  const unknown = chosen.find((stage) => !allStages.includes(stage));
  if (unknown !== undefined) throw new Error(`--stages accepts ${allStages.join(', ')}, not "${unknown}"`);
  if (flags.seconds <= 0) throw new Error('--seconds must be positive');
  const stages = allStages.filter((stage) => chosen.includes(stage));

  const runs = [];
  for (const nodes of sizes) {
    console.log(`Simulating ${nodes} nodes`);
    for await (const run of simulate(nodes, stages, flags)) runs.push(run);
  }
  for (const stage of stages) printStage(runs.filter((run) => run.stage === stage));
  writeReport(flags, { runs });
}

async function* simulate(nodes, stages, { seconds }) {
  const world = new TrafficWorld({ nodes, partitions: partitionsPerNode * nodes });
  await world.start();
  await world.settle();
  for (const stage of stages) {
    if (stage !== 'idle') await world.begin(activities[stage]);
    const byNode = (await world.measure(seconds)).map((kinds) => ({ ...kinds, ping: pingsOf(nodes) }));
    const kinds = kindsOf(byNode).map((kind) => [kind, mostOf(byNode.map((own) => own[kind] ?? noLoad))]);
    const eventsPerNode = world.watchEvents / nodes / seconds;
    yield { stage, nodes, eventsPerNode, total: mostOf(byNode.map(totalOf)), kinds: Object.fromEntries(kinds) };
  }
}

/** Two nodes have two connections, and each carries a ping and a pong per interval. Both are bare frame headers. */
function pingsOf(nodes) {
  const messages = (4 * (nodes - 1) * 1000) / defaults.transport.pingIntervalMs;
  return { messages, bytes: messages * frameOverheadBytes };
}

function kindsOf(records) {
  return [...new Set(records.flatMap((kinds) => Object.keys(kinds)))].toSorted();
}

function mostOf(loads) {
  return {
    messages: Math.max(...loads.map(({ messages }) => messages)),
    bytes: Math.max(...loads.map(({ bytes }) => bytes)),
  };
}

function printStage(runs) {
  const { stage, eventsPerNode } = runs.at(-1);
  const units = ['messages', 'bytes'];
  const columns = units.flatMap((unit) => runs.map(({ nodes }) => [`${unit}, ${nodes}`]));
  const caption = `${stage}: the busiest node per second, by cluster size (${eventsPerNode.toFixed(1)} watch events per node)`;
  const table = new Table([['kind', 20], ...columns], caption);
  const cells = (pick) => units.flatMap((unit) => runs.map((run) => Math.round((pick(run) ?? noLoad)[unit])));
  table.row(['total', ...cells(({ total }) => total)]);
  for (const kind of kindsOf(runs.map(({ kinds }) => kinds))) table.row([kind, ...cells(({ kinds }) => kinds[kind])]);
}
