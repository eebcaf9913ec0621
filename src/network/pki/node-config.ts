/** The configuration file of a node that requires TLS and tokens. */
import { isIP } from 'node:net';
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

export type Membership =
  | {
      readonly type: 'bootstrap';
      readonly nodes: readonly NodeAddress[];
      readonly partitions: number | 'auto';
      readonly replicationFactor: number;
      readonly adminTokenHash: string;
      readonly joinTokenHash: string;
    }
  | { readonly type: 'join'; readonly nodes: readonly NodeAddress[] };

/** The limit of the `join` setting. */
const joinUrlsMax = 64;

/** The defaults of the settings that reserve disk space, in MiB. They are enough for one node. */
const diskReserves = { diskFreeBytesMin: 1024, diskFreeBytesMargin: 256, diskFreeBytesStop: 256 } as const;

/** Every path is relative to the file, so that the directory can be copied anywhere. */
export function nodeConfig(inventory: Inventory, node: NodeAddress, membership: Membership): string {
  const { clusterName, nodes, leaders } = inventory;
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
    ...(leaders !== undefined && { placement: { leaders } }),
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
            nodes: membership.nodes.map((one) => ({
              nodeId: one.nodeId,
              http: urlOf(one),
              peer: peerOf(one),
              labels: labelsOf(one),
            })),
          },
        }),
  };
  return `${JSON.stringify(config, undefined, 2)}\n`;
}

/** Nodes on one volume all see the same free space, so each must leave the reserves of all of them. */
export function sharedDiskReserves(nodesOnHost: number): Record<string, number> {
  return Object.fromEntries(Object.entries(diskReserves).map(([name, MiB]) => [name, nodesOnHost * MiB * 1024 ** 2]));
}

/** Placement keeps a partition's replicas on different hosts. For an initial member it reads the bootstrap list. */
function labelsOf(node: NodeAddress): { readonly host: string } {
  return { host: hostLabel(node) };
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
