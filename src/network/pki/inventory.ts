/** The record of a cluster from `flotilla init`, so that `flotilla cert` works without the nodes' directories. */
import { nodeIdPattern } from '../../api/member-fields.ts';
import { formatNode, hostLabel, hostPort, parseHost, parseNodes, type NodeAddress } from './node-list.ts';
import { SetupError } from './setup-error.ts';

export interface Inventory {
  readonly clusterName: string;
  /** Names that every certificate has besides its node's host, such as that of a load balancer. */
  readonly altNames: readonly string[];
  readonly nodes: readonly NodeAddress[];
  /** `placement.leaders` of every node, including those that join later. */
  readonly leaders?: 'spread' | 'together' | undefined;
  /** `placement.leaderZones`, likewise. */
  readonly leaderZones?: readonly string[] | undefined;
}

export function formatInventory({ clusterName, altNames, nodes, leaders, leaderZones }: Inventory): string {
  const fields = { clusterName, altNames, nodes: nodes.map(formatNode), leaders, leaderZones };
  return `${JSON.stringify(fields, undefined, 2)}\n`;
}

/** The nodes in the format of Prometheus's `file_sd_configs`. */
export function formatPrometheusTargets({ nodes }: Inventory): string {
  const groups = nodes.map((node) => ({
    targets: [hostPort(node.host, node.httpPort)],
    labels: { host: hostLabel(node) },
  }));
  return `${JSON.stringify(groups, undefined, 2)}\n`;
}

/** Operators may edit the file, so it passes the same checks as the command line. */
export function parseInventory(fields: Readonly<Record<string, unknown>>): Inventory {
  const { clusterName, altNames = [], nodes, leaders, leaderZones } = fields;
  if (typeof clusterName !== 'string' || !isStrings(altNames) || !isStrings(nodes) || nodes.length === 0) {
    throw new SetupError('expected { "clusterName": "NAME", "altNames": ["HOST"], "nodes": ["ID=HOST:7001:7101"] }.');
  }
  if (leaders !== undefined && leaders !== 'spread' && leaders !== 'together') {
    throw new SetupError('expected "leaders" to be "spread" or "together".');
  }
  if (leaderZones !== undefined && (!isStrings(leaderZones) || leaderZones.includes(''))) {
    throw new SetupError('expected "leaderZones" to be a list of zones, like ["a", "b"].');
  }
  return checkInventory({
    clusterName,
    altNames: altNames.map(parseHost),
    nodes: parseNodes(nodes),
    leaders,
    leaderZones,
  });
}

/** Returns its argument, or throws a `SetupError`. */
export function checkInventory(inventory: Inventory): Inventory {
  const { clusterName, nodes } = inventory;
  if (!new RegExp(nodeIdPattern).test(clusterName)) {
    const name = JSON.stringify(clusterName);
    throw new SetupError(`invalid cluster name ${name}. Use 1 to 64 of the characters A-Z a-z 0-9 . _ -`);
  }
  // Peers accept a DNS name in a certificate as proof of the node id of that name.
  for (const node of nodes) {
    const hosts = certificateHosts(inventory, node);
    const other = nodes.find((other) => other !== node && hosts.includes(other.nodeId.toLowerCase()));
    if (other === undefined) continue;
    throw new SetupError(
      `${other.nodeId} is both a node id and a host name in the certificate of ${node.nodeId}, which could then ` +
        'pose as that node. Choose another id.',
    );
  }
  return inventory;
}

export function certificateHosts({ altNames }: Inventory, { host }: NodeAddress): string[] {
  const loopback = ['localhost', '127.0.0.1', '::1'];
  return [host, ...(loopback.includes(host) ? loopback : []), ...altNames];
}

function isStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.every((item) => typeof item === 'string');
}
