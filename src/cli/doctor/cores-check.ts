/** Whether a node's event loop is full while its host has idle cores, which further nodes could use. */
import { hostsOf } from '../../topology/hosts.ts';
import { advisedNodesPerHost, needsOfANode, nodesThatFit, partitionsPerNode } from '../../topology/node-sizing.ts';
import { FlotillaError } from '../../client/connect.ts';
import { countOf } from '../terminal/report.ts';
import { statsMissing } from './cluster-checks.ts';
import { note, ok, type Check, type Finding } from './finding.ts';
import type { Observation } from './observation.ts';
import { sustainedMean, utilizationMax } from './sustained-load.ts';

/** If one partition has this share of a node's load, moving the node's other partitions gains little. */
const hotShareMin = 0.75;
const manual = 'See docs/operations/sizing.md#add-nodes-to-a-host.';

/** A node whose event loop is full. */
interface FullNode {
  readonly nodeId: string;
  readonly utilization: number;
  /** The readings, in words. */
  readonly summary: string;
  readonly host: string;
  /** How many further nodes its host has cores for. */
  readonly nodesToAdd: number;
}

/** Never warns: a saturated cluster is healthy. Only a node on Linux reports its cores, and so gets advice. */
export const cores: Check = (observed) => {
  if (observed.stats instanceof FlotillaError) return [statsMissing(observed.stats)];
  const full = fullNodes(observed);
  if (full[0] === undefined) return [ok(busiestLoop(observed))];
  const besideIdleCores = full.filter(({ nodesToAdd }) => nodesToAdd > 0);
  const [busiest] = besideIdleCores;
  if (busiest === undefined) return [ok(full[0].summary)];
  const reason = reasonNotToAddNodes(observed, busiest.nodeId);
  if (reason !== undefined) return [note(busiest.summary, reason)];
  const onePerHost = besideIdleCores.filter((node, at, all) => all.findIndex(({ host }) => host === node.host) === at);
  return addNodes(observed, onePerHost);
};

function busiestLoop({ status, history }: Observation): string {
  const shares = status.nodes.flatMap(({ nodeId }) => sustainedMean(history, nodeId, 'eventLoopUtilization') ?? []);
  if (shares.length === 0) return 'not checked: no node has a minute of history yet';
  return `the busiest event loop is ${Math.round(100 * Math.max(...shares))}% busy`;
}

/** Busiest first. */
function fullNodes({ status, history }: Observation): FullNode[] {
  const hostOf = hostsOf(status.nodes);
  const full = status.nodes.flatMap(({ nodeId, state }): FullNode[] => {
    const utilization = sustainedMean(history, nodeId, 'eventLoopUtilization');
    if (state !== 'up' || utilization === undefined || utilization < utilizationMax) return [];
    const host = hostOf.get(nodeId) ?? nodeId;
    const node = { nodeId, host, utilization };
    const busy = `the event loop of ${nodeId} is ${Math.round(100 * utilization)}% busy`;
    const usable = sustainedMean(history, nodeId, 'cores');
    const idle = sustainedMean(history, nodeId, 'idleCores');
    if (usable === undefined || idle === undefined) {
      return [{ ...node, summary: `${busy}; the node does not report its cores`, nodesToAdd: 0 }];
    }
    // The nodes that are already there keep their cores, even if they are idle at present.
    const present = [...hostOf.values()].filter((other) => other === host).length;
    const nodesToAdd = Math.min(advisedNodesPerHost(usable) - present, nodesThatFit(idle));
    const share = `${idle.toFixed(1)} of ${countOf(Number(usable.toFixed(1)), 'core')} idle`;
    return [{ ...node, summary: `${busy}; ${host} runs ${countOf(present, 'node')}, with ${share}`, nodesToAdd }];
  });
  return full.sort((one, other) => other.utilization - one.utilization);
}

/** The reason why more nodes would not relieve this one, and what to do instead. */
function reasonNotToAddNodes({ status, history }: Observation, nodeId: string): string | undefined {
  const forOneKey = 'Nothing spreads the load of one key or {tag}: look for one with "flotilla top".';
  if (status.partitions.length === 1) {
    return `The cluster has one partition, and so one leader. Split it before you add nodes. ${forOneKey} ${manual}`;
  }
  const led = status.partitions.filter(({ leader }) => leader === nodeId);
  const loads = (history instanceof FlotillaError ? [] : history.partitions)
    .filter(({ id }) => led.some((partition) => partition.id === id))
    .map(({ id, readsPerSecond, writesPerSecond }) => ({ id, rate: readsPerSecond + writesPerSecond }));
  const total = loads.reduce((sum, { rate }) => sum + rate, 0);
  const hot = loads.find(({ rate }) => rate > hotShareMin * total);
  if (hot !== undefined) {
    const split = `If many keys are busy, run "flotilla partition split ${hot.id}", which cannot be undone.`;
    return `Most of its load is on partition ${hot.id}, which more nodes cannot share. ${forOneKey} ${split}`;
  }
  const leader = status.partitions[0]?.leader;
  if (leader && status.partitions.every((partition) => partition.leader === leader && partition.replicas.length > 1)) {
    const spread = 'Spread the leaders before you add nodes. See docs/operations/cluster.md#leader-placement.';
    return `${leader} leads every partition. ${spread}`;
  }
  return undefined;
}

function addNodes({ status, partitioning }: Observation, onePerHost: readonly FullNode[]): Finding[] {
  const count = partitionsPerNode * onePerHost.reduce((sum, { nodesToAdd }) => sum + nodesToAdd, status.nodes.length);
  const isAuto = !(partitioning instanceof FlotillaError) && partitioning.auto;
  const split =
    isAuto || status.partitions.length >= count
      ? ''
      : ` Then run "flotilla partition count ${count}", which cannot be undone.`;
  return onePerHost.map(({ summary, host, nodesToAdd }) => {
    const flag = `"flotilla cert issue --nodes-per-host ${nodesToAdd}"`;
    const add = `Add ${countOf(nodesToAdd, 'node')} on ${host}, as with ${flag}. A node needs ${needsOfANode}.`;
    return note(summary, `${add}${split} ${manual}`);
  });
}
