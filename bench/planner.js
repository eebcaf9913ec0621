/**
 * Measures the CPU time that planning moves and leader transfers takes in a cluster of about 100 nodes.
 *
 *   npm run bench -- planner [--partitions 4096] [--turns 5] [--out FILE]
 *
 * Calls the planners directly, and starts no node. Each figure is the median over the turns.
 */
import { planLeaderTransfers } from '../dist/cluster/planner/leaders.js';
import { planMoves } from '../dist/cluster/planner/planner.js';
import { Bars, median, parseFlags, writeReport } from './lib/report.js';

const goalMs = 1000;

/** The labels of a node, by its index. */
const layouts = {
  'no labels': () => ({}),
  'one zone': (i) => ({ zone: 'a', host: `h${i >> 2}` }),
  'three even zones': (i) => ({ zone: `z${i % 3}`, host: `h${i >> 1}` }),
  'uneven zones': (i) => ({ zone: 'aaaaabbbcc'[i % 10] }),
  'one large zone': (i) => ({ zone: i < 98 ? 'a' : i < 99 ? 'b' : 'c' }),
};

export function planner(args) {
  const flags = parseFlags(args, { partitions: 4096, turns: 5 });
  const bars = new Bars();
  for (const [layout, labelsOf] of Object.entries(layouts)) {
    for (const [change, work] of Object.entries(plansFor(labelsOf, flags.partitions))) {
      const turns = Array.from({ length: flags.turns }, () => cpuMsOf(work));
      bars.check(`${layout}: ${change}`, median(turns), goalMs, ' ms');
    }
  }
  writeReport(flags, { bars: bars.results });
  if (!bars.kept) process.exitCode = 1;
}

/** Every plan starts from a balanced cluster of 99 nodes. */
function plansFor(labelsOf, partitionCount) {
  const nodes = (length) =>
    Array.from({ length }, (_, i) => ({ nodeId: `n${i + 1}`, labels: labelsOf(i), weight: 1, standing: 'takes' }));
  const members = nodes(99);
  const partitions = Array.from({ length: partitionCount }, (_, i) => ({ id: i + 1, replicas: [], bytes: 1 }));
  const planFor = (planned, held = partitions) =>
    planMoves({ nodes: planned, partitions: held, replicationFactor: 3, virtualNodes: 64, balance: true, teams: true });
  for (const { partition, to } of planFor(members).moves) partitions[partition - 1].replicas.push(to);

  const scattered = structuredClone(partitions);
  for (const { partition, from, to } of planFor(members).moves) {
    const { replicas } = partitions[partition - 1];
    replicas[replicas.indexOf(from)] = to;
  }

  const unevenlyLed = partitions.map(({ id, replicas }) => ({ id, replicas, leader: replicas.toSorted()[0] }));
  const mayLead = new Set(members.map(({ nodeId }) => nodeId));
  return {
    'teams are formed': () => planFor(members, scattered),
    'one node joins': () => planFor(nodes(100)),
    '50 nodes join': () => planFor(nodes(149)),
    'one node is drained': () => planFor(members.with(1, { ...members[1], standing: 'leaves' })),
    'leaders are balanced': () => planLeaderTransfers({ partitions: unevenlyLed, mayLead }),
  };
}

function cpuMsOf(work) {
  const from = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(from);
  return (user + system) / 1000;
}
