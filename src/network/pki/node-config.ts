/** The configuration file of a node that requires TLS and tokens. */
import { isIP } from 'node:net';
import type { InitialMemberConfig } from '../../config/config.ts';
import type { Inventory } from './inventory.ts';
import { hostLabel, hostPort, onHostOf, type NodeAddress } from './node-list.ts';

/** The files in a node's directory. */
export const nodeFiles = {
  config: 'config.json',
  cert: 'cert.pem',
  key: 'key.pem',
  ca: 'ca.pem',
  joinToken: 'join.token',
} as const;

export type MembershipConfig =
  | {
      readonly type: 'bootstrap';
      readonly nodes: readonly NodeAddress[];
      readonly partitions: number | 'auto';
      readonly replicationFactor: number | 'auto';
      readonly adminTokenHash: string;
      readonly joinTokenHash: string;
    }
  | { readonly type: 'join'; readonly nodes: readonly NodeAddress[] };

/** The limit of the `join` setting. */
const joinUrlsMax = 64;

/** The defaults of the settings that reserve disk space, in MiB. They are enough for one node. */
const diskReserves = { diskFreeBytesMin: 1024, diskFreeBytesMargin: 256, diskFreeBytesStop: 256 } as const;

/** Every path is relative to the file, so that the directory can be copied anywhere. */
export function nodeConfig(inventory: Inventory, node: NodeAddress, membership: MembershipConfig): string {
  const { clusterName, nodes, leaders, leaderZones } = inventory;
  const host = bindAddress(node.host);
  const auth = { required: true, joinTokenFile: nodeFiles.joinToken };
  const nodesOnHost = onHostOf(node, nodes).length;
  const config = {
    nodeId: node.nodeId,
    clusterName,
    dataDir: '${configDir}/data',
    http: { host, port: node.httpPort, advertise: urlOf(node) },
    peer: { host, port: node.peerPort, advertise: peerOf(node) },
    labels: labelsOf(node),
    ...(nodesOnHost > 1 && { storage: sharedDiskReserves(nodesOnHost) }),
    ...((leaders !== undefined || leaderZones !== undefined) && { placement: { leaders, leaderZones } }),
    tls: { certFile: nodeFiles.cert, keyFile: nodeFiles.key, caFile: nodeFiles.ca },
    ...(membership.type === 'join'
      ? { auth, join: membership.nodes.slice(0, joinUrlsMax).map(urlOf) }
      : {
          auth: {
            ...auth,
            bootstrapTokenHash: membership.adminTokenHash,
            bootstrapJoinTokenHash: membership.joinTokenHash,
          },
          bootstrap: {
            partitions: membership.partitions,
            replicationFactor: membership.replicationFactor,
            nodes: membership.nodes.map(initialMember),
          },
          // The node waits for `flotilla bootstrap`, so a start without its volume creates no cluster.
          join: [],
        }),
  };
  return `${JSON.stringify(config, undefined, 2)}\n`;
}

/** Nodes on one volume all see the same free space, so each must leave the reserves of all of them. */
export function sharedDiskReserves(nodesOnHost: number): Record<string, number> {
  return Object.fromEntries(Object.entries(diskReserves).map(([name, MiB]) => [name, nodesOnHost * MiB * 1024 ** 2]));
}

/** The node's entry in `bootstrap.nodes`. */
export function initialMember(node: NodeAddress): InitialMemberConfig {
  return { nodeId: node.nodeId, http: urlOf(node), peer: peerOf(node), labels: labelsOf(node) };
}

function labelsOf(node: NodeAddress): Readonly<Record<string, string>> {
  return { host: hostLabel(node), ...(node.zone !== undefined && { zone: node.zone }) };
}

export function urlOf({ host, httpPort }: NodeAddress): string {
  return `https://${hostPort(host, httpPort)}`;
}

function peerOf({ host, peerPort }: NodeAddress): string {
  return hostPort(host, peerPort);
}

/** On its own machine, a name often resolves to loopback or not at all, so such a node listens on all addresses. */
function bindAddress(host: string): string {
  if (host === 'localhost') return '127.0.0.1';
  return isIP(host) === 0 ? '0.0.0.0' : host;
}
