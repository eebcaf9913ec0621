/** Runs `flotilla init` and `flotilla cert`, and prints what to do next. No secret is printed. */
import { join, resolve } from 'node:path';
import { isLoopback } from '../../base/loopback.ts';
import { shellQuote } from '../../base/platform.ts';
import { redactTokens } from '../../api/tokens.ts';
import { nodeDays } from '../../network/pki/certificates.ts';
import {
  addNodes,
  clusterFiles,
  createCluster,
  forgetNodes,
  renewNodes,
  type Issued,
} from '../../network/pki/cluster-directory.ts';
import { initialMember, nodeFiles, sharedDiskReserves, urlOf } from '../../network/pki/node-config.ts';
import { hostLabel, onHostOf, parseHost, repeatPerHost, type NodeAddress } from '../../network/pki/node-list.ts';
import { SetupError } from '../../network/pki/setup-error.ts';
import { autoCountFor } from '../../topology/node-sizing.ts';
import { commandName } from '../installation.ts';
import { usageExitCode } from '../terminal/report.ts';
import { escapeField } from '../terminal/escape.ts';
import type { CertOptions, IssueOptions, RenewOptions } from './commands.ts';
import { coreLines } from './core-lines.ts';
import { layoutOf, type InitOptions, type Layout } from './layout.ts';
import { survivalLines } from './zone-lines.ts';

export function runInit(options: InitOptions): Promise<void> {
  return report(async () => {
    const { out: directory, clusterName, altNames = [], days = nodeDays } = options;
    const layout = layoutOf(options);
    const { nodes, partitions, replicationFactor, isFactorAuto, leaders } = layout;
    const leaderZones = options.leaderZones && checkLeaderZones(options.leaderZones, nodes);
    const inventory = { clusterName, altNames: altNames.map(parseHost), nodes, leaders, leaderZones };
    const shape = { partitions, replicationFactor: isFactorAuto ? 'auto' : replicationFactor } as const;
    const issued = await createCluster({ directory, days }, inventory, shape);
    return [
      `Created cluster ${clusterName} in ${directory} (partitions: ${partitions}, replicas of each: ${replicationFactor}).`,
      ...(isFactorAuto ? ['Data gets three copies once the cluster has three nodes.'] : []),
      ...spareNodeLines(layout),
      ...survivalLines({ partitions, replicationFactor, nodes: nodes.map(initialMember) }),
      ...tooFewHosts(issued, replicationFactor),
      `Keep ${clusterFiles.caKey} and ${clusterFiles.adminToken} secret, and back them up. The nodes need neither.`,
      expiry(issued, directory),
      '',
      ...startLines(issued, directory),
      '',
      ...bootstrapLines(issued, directory),
      '',
      ...clientLines(issued, directory),
      ...coreLines(options, layout),
    ];
  });
}

export function runIssue(entries: readonly string[], options: IssueOptions): Promise<void> {
  return report(async () => {
    const { dir: directory, days = nodeDays, nodesPerHost = 1 } = options;
    if (entries.length === 0) throw new SetupError('name the node to add, like n4=10.0.0.4.');
    const issued = await addNodes({ directory, days }, repeatPerHost(entries, nodesPerHost));
    return [
      `Created ${names(issued)} in ${directory}. A node joins the cluster when it starts.`,
      ...outdatedReserves(issued),
      expiry(issued, directory),
      '',
      ...startLines(issued, directory),
    ];
  });
}

/** Without `nodeIds`, renews all nodes. */
export function runRenew(nodeIds: readonly string[] | undefined, options: RenewOptions): Promise<void> {
  return report(async () => {
    const { dir: directory, days = nodeDays, replaceCa: replacesCa } = options;
    if (nodeIds?.length === 0)
      throw new SetupError('name the nodes to renew, like n1,n2, or leave them out to renew all.');
    const issued = await renewNodes({ directory, days, replacesCa }, nodeIds ?? []);
    return [
      `Renewed ${names(issued)} in ${directory}.`,
      expiry(issued, directory),
      `Copy each node's ${nodeFiles.cert}, ${nodeFiles.key} and ${nodeFiles.ca} to its machine. A running node loads them by itself.`,
    ];
  });
}

export function runForget(nodeIds: readonly string[], { dir: directory }: CertOptions): Promise<void> {
  return report(() => {
    if (nodeIds.length === 0) throw new SetupError('name the node to forget, like n4.');
    forgetNodes(directory, nodeIds);
    return [
      `Dropped ${nodeIds.join(', ')} from ${join(directory, clusterFiles.inventory)}. The cluster itself is not changed.`,
      `Delete what is left in ${nodeIds.map((nodeId) => join(directory, nodeId)).join(', ')}: it includes a private key.`,
    ];
  });
}

/** Returns the names without repetitions, or throws a `SetupError`. */
function checkLeaderZones(given: readonly string[], nodes: readonly NodeAddress[]): string[] {
  const zones = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))];
  const advice = zones.length > 0 ? `Choose from ${zones.join(', ')}.` : 'Give each node a zone, like n1=10.0.0.1@a.';
  if (given.length === 0) throw new SetupError(`--leader-zones is empty. ${advice}`);
  const unknown = given.find((zone) => !zones.includes(zone));
  if (unknown === undefined) return [...new Set(given)];
  throw new SetupError(`--leader-zones names ${JSON.stringify(unknown)}, but no node is in that zone. ${advice}`);
}

/** An operator who lists more nodes than replicas expects them all to hold data. */
function spareNodeLines({ nodes, partitions, replicationFactor }: Layout): string[] {
  const count = autoCountFor({ nodes: nodes.length, factor: replicationFactor });
  if (partitions !== 'auto' || count === 1) return [];
  return [
    `The keys stay on ${replicationFactor} of the ${nodes.length} nodes until the store is large or busy. ` +
      `To use all nodes from the start, pass --partitions ${count}.`,
  ];
}

/** On one or two hosts, one of them holds a majority of each partition, whatever the replication factor. */
function tooFewHosts({ nodes }: Issued, replicationFactor: number): string[] {
  const hosts = new Set(nodes.map(hostLabel)).size;
  if (replicationFactor === 1 || hosts >= 3) return [];
  return [`The nodes are on ${hosts === 1 ? 'one host' : 'two hosts'}. Surviving the loss of a host takes three.`];
}

/** The configuration of an existing node is on its machine, where this command cannot change it. */
function outdatedReserves({ nodes, inventory }: Issued): string[] {
  const lines = nodes.flatMap((node) => {
    const onHost = onHostOf(node, inventory.nodes);
    const earlier = onHost.filter((other) => !nodes.includes(other));
    if (earlier.length === 0) return [];
    const storage = JSON.stringify(sharedDiskReserves(onHost.length));
    return `${node.host} also runs ${names({ nodes: earlier })}. If the nodes share a volume, set this in the configuration of each: "storage": ${storage}`;
  });
  return [...new Set(lines)];
}

function startLines({ nodes }: Issued, directory: string): string[] {
  if (areLocal(nodes)) {
    return [
      'Start each node on this machine. It keeps its data in its directory.',
      '',
      ...nodes.map(
        ({ nodeId }) => `  ${commandName()} start --config ${pathWord(directory, nodeId, nodeFiles.config)}`,
      ),
    ];
  }
  return [
    `Copy each node's directory from ${directory} to its machine, where Flotilla must be installed.`,
    'Start the node there, from the directory that holds the copy. It keeps its data in the copy.',
    '',
    ...nodes.map(({ nodeId, host }) => `  flotilla start --config ${pathWord(nodeId, nodeFiles.config)}  # on ${host}`),
  ];
}

function bootstrapLines({ nodes }: Issued, directory: string): string[] {
  const command = ({ nodeId, host }: NodeAddress): string =>
    areLocal(nodes)
      ? `  ${commandName()} bootstrap --data ${pathWord(directory, nodeId, 'data')}`
      : `  flotilla bootstrap --data ${pathWord(nodeId, 'data')}  # on ${host}`;
  return ['The nodes wait until you create the cluster, once:', '', ...nodes.slice(0, 1).map(command)];
}

function areLocal(nodes: readonly NodeAddress[]): boolean {
  return nodes.every(({ host }) => isLoopback(host));
}

function clientLines({ nodes }: Issued, directory: string): string[] {
  const servers = shellQuote(nodes.map(urlOf).join(','));
  // The variables must keep working in another working directory.
  const ca = pathWord(resolve(directory), clusterFiles.ca);
  const token = pathWord(resolve(directory), clusterFiles.adminToken);
  return [
    'Then connect:',
    '',
    `  export FLOTILLA_SERVER=${servers}`,
    `  export FLOTILLA_CA=${ca}`,
    `  export FLOTILLA_TOKEN_FILE=${token}`,
    `  ${commandName()} status`,
    `  ${commandName()} put hello world`,
  ];
}

function expiry({ expires }: Issued, directory: string): string {
  const renew = `${commandName()} cert renew --dir ${shellQuote(directory)}`;
  return `The certificates expire on ${expires.toISOString().slice(0, 10)}. Before then, run: ${renew}`;
}

function names({ nodes }: Pick<Issued, 'nodes'>): string {
  return nodes.map(({ nodeId }) => nodeId).join(', ');
}

function pathWord(...parts: readonly string[]): string {
  return shellQuote(join(...parts));
}

/** Prints the lines that `work` returns, or its error in one line. */
async function report(work: () => readonly string[] | Promise<readonly string[]>): Promise<void> {
  try {
    process.stdout.write(`${(await work()).map(escapeField).join('\n')}\n`);
  } catch (error) {
    const isUsage = error instanceof SetupError;
    if (!isUsage && !(error instanceof Error && 'syscall' in error)) throw error;
    process.stderr.write(`flotilla: ${escapeField(redactTokens(error.message))}\n`);
    process.exitCode = isUsage ? usageExitCode : 1;
  }
}
