/** Reports the events of a running dev cluster: lost nodes, election times, restarts and membership changes. */
import { shortPath } from '../terminal/report.ts';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { shellQuote } from '../../base/platform.ts';
import { removalAdvice } from '../../network/transport/removal-notice.ts';
import type { HttpClient } from '../../testing/http.ts';
import { keyReads } from '../../testing/readiness.ts';
import { leadersAt, otherNodes, requiresToken, type Leaders, type DevNode } from './ready-summary.ts';
import { commandName } from '../installation.ts';

export interface WatchOptions {
  readonly nodes: readonly DevNode[];
  readonly client: HttpClient;
  /** One key of each partition, by partition. */
  readonly keys: ReadonlyMap<number, string>;
  readonly leaders: Leaders;
  readonly isStopping: () => boolean;
  readonly onAllLost: () => void;
}

const electionTimeoutMs = 10_000;
const returnPollMs = 500;
const othersPollMs = 2000;
const leadersPollMs = 500;

interface Cluster extends WatchOptions {
  /**
   * The results of the last two polls, newest first. Once a node is known to be lost, it is too late to ask what it
   * led: the others may already have elected new leaders, and the latest poll may show those.
   */
  recentLeaders: readonly [Leaders, Leaders];
}

export function watchNodes(given: WatchOptions): void {
  const options: Cluster = { ...given, recentLeaders: [given.leaders, given.leaders] };
  /** A node is up while its child process runs, or once a process that the user restarted has responded. */
  const up = new Set(options.nodes.map((node) => node.config.nodeId));
  void reportOtherNodes(options, up);
  void followLeaders(options, up);
  for (const node of options.nodes) {
    void node.process.exited().then(async () => {
      if (options.isStopping()) return;
      up.delete(node.config.nodeId);
      if (up.size === 0) {
        say('all nodes have exited; see their log files for the cause');
        options.onAllLost();
        return;
      }
      await reportLoss(options, node, up);
      await reportReturn(options, node, up);
    });
  }
}

export async function isRemoved(client: HttpClient, { config }: DevNode): Promise<boolean> {
  const response = await client.request('GET', `${config.http.advertise}/readyz`).catch(() => undefined);
  if (response?.status !== 503) return false;
  return (response.json() as { readonly reasons?: readonly string[] }).reasons?.[0] === removalAdvice(config.nodeId);
}

async function followLeaders(cluster: Cluster, up: Set<string>): Promise<void> {
  while (!cluster.isStopping()) {
    await delay(leadersPollMs);
    const asked = cluster.nodes.find(({ config }) => up.has(config.nodeId));
    if (asked === undefined) continue;
    const leaders = await leadersAt(cluster.client, asked.config.http.advertise);
    if (leaders !== undefined) cluster.recentLeaders = [leaders, cluster.recentLeaders[0]];
    else if (await isRemoved(cluster.client, asked)) up.delete(asked.config.nodeId);
    // Each further poll would be a line in the audit log.
    else if (await requiresToken(cluster.client, asked.config.http.advertise)) return;
  }
}

async function reportLoss(options: Cluster, lost: DevNode, up: ReadonlySet<string>): Promise<void> {
  const { nodeId } = lost.config;
  const orphaned = [...options.keys]
    .filter(([partition]) => options.recentLeaders.some((leaders) => (leaders.get(partition) ?? nodeId) === nodeId))
    .map(([, key]) => key);
  const lostAtMs = performance.now();
  const survivor = options.nodes.find((node) => up.has(node.config.nodeId));
  if (survivor === undefined) return;
  const url = survivor.config.http.advertise;
  const reads = (await requiresToken(options.client, url))
    ? undefined
    : await Promise.all(
        orphaned.map((key) => keyReads({ client: options.client, url, key, timeoutMs: electionTimeoutMs })),
      );
  if (options.isStopping()) return;
  const waiting = reads?.filter((succeeded) => !succeeded).length;
  const tookMs = Math.round(performance.now() - lostAtMs);
  const partitions = (count: number): string => `${count} partition${count === 1 ? '' : 's'}`;
  if (waiting === undefined) say(`${nodeId} lost`);
  else if (waiting > 0)
    say(`${nodeId} lost, ${partitions(waiting)} without a leader after ${tookMs} ms: is a majority up?`);
  else if (orphaned.length === 0) say(`${nodeId} lost, it led no partition`);
  else say(`${nodeId} lost, ${partitions(orphaned.length)} re-elected in ${tookMs} ms`);
  say(`  restart it with: ${commandName()} start --config ${shellQuote(shortPath(lost.configFile))}`);
}

async function reportReturn({ client, isStopping }: WatchOptions, node: DevNode, up: Set<string>): Promise<void> {
  const url = `${node.config.http.advertise}/readyz`;
  while (!isStopping()) {
    const response = await client.request('GET', url).catch(() => undefined);
    if (response?.status === 200) {
      up.add(node.config.nodeId);
      say(`${node.config.nodeId} is back`);
      return;
    }
    await delay(returnPollMs);
  }
}

const statePhrases: ReadonlyMap<string, string> = new Map([
  ['joining', 'is joining'],
  ['up', 'is up'],
  ['down', 'is down'],
  ['draining', 'is being drained'],
  ['removed', 'has left the cluster'],
]);

/** Reports state changes of the members that this command did not start. The summary shows their first states. */
async function reportOtherNodes({ nodes, client, isStopping }: WatchOptions, up: ReadonlySet<string>): Promise<void> {
  const known = new Map<string, string>();
  let isFirst = true;
  while (!isStopping()) {
    const asked = nodes.find(({ config }) => up.has(config.nodeId));
    const others = asked && (await otherNodes({ client, nodes, asked }));
    if (asked !== undefined && others === undefined && (await requiresToken(client, asked.config.http.advertise)))
      return;
    for (const { nodeId, http, state } of others ?? []) {
      if (known.get(nodeId) === state) continue;
      known.set(nodeId, state);
      if (!isFirst && !isStopping()) say(`${nodeId} ${statePhrases.get(state) ?? `is ${state}`}: ${http}`);
    }
    if (others !== undefined) isFirst = false;
    await delay(othersPollMs);
  }
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}
