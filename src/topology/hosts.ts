/** Which nodes share a machine. The planner and `flotilla doctor` must agree on that. */
import { hostAndPort } from '../base/addresses.ts';

export interface HostedNode {
  readonly nodeId: string;
  readonly peer: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Each node's host: its `host` label, else the label of a node at the same peer address, else that address. */
export function hostsOf(nodes: readonly HostedNode[]): ReadonlyMap<string, string> {
  const labelled = new Map(
    nodes.flatMap(({ peer, labels: { host } }) => (host === undefined ? [] : [[addressOf(peer), host] as const])),
  );
  return new Map(
    nodes.map(({ nodeId, peer, labels }) => [
      nodeId,
      labels['host'] ?? labelled.get(addressOf(peer)) ?? addressOf(peer),
    ]),
  );
}

function addressOf(peer: string): string {
  const host = hostAndPort(peer).host.toLowerCase();
  return host === 'localhost' || host === '::1' ? '127.0.0.1' : host;
}

/** The most replicas that a group of this size can lose and keep its majority. */
export function minority(replicas: number): number {
  return Math.floor((replicas - 1) / 2);
}

/** How often each host occurs, the most frequent first. */
export function countsByHost(hosts: readonly unknown[]): number[] {
  const counts = new Map<unknown, number>();
  for (const host of hosts) counts.set(host, (counts.get(host) ?? 0) + 1);
  return [...counts.values()].sort((one, other) => other - one);
}

/** How many replicas of one partition fit on some nodes, given the host of each, with at most `perHost` on a host. */
export function replicasThatFit(hosts: readonly unknown[], perHost: number): number {
  return countsByHost(hosts).reduce((sum, count) => sum + Math.min(count, perHost), 0);
}

/** Whether nodes on these hosts can hold `factor` replicas so that losing any one host leaves a majority. */
export function spansEnoughHosts(hosts: readonly unknown[], factor: number): boolean {
  return replicasThatFit(hosts, minority(factor)) >= factor;
}
