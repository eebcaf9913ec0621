/** `flotilla dev`, which `npm start` runs: a whole cluster on this machine, with one process per node. */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { retryWhileInUse } from '../../base/platform.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Config } from '../../config/config.ts';
import { HttpClient } from '../../testing/http.ts';
import { NodeProcess } from '../../testing/node-process.ts';
import { isPortFree } from '../../testing/ports.ts';
import { everyPartitionReads } from '../../testing/readiness.ts';
import { readEnvironment } from '../../config/environment.ts';
import { readConfigFile } from '../../config/file.ts';
import { configKeys } from '../../config/schema.ts';
import { describeProblem, type Setting } from '../../config/draft.ts';
import { loadConfiguration, type Flag } from '../../config/configuration.ts';
import { leadersAt, readySummary, requiresToken, type DevNode } from './ready-summary.ts';
import { isRemoved, watchNodes } from './monitor.ts';
import { reportProblems, shortPath } from '../terminal/report.ts';
import { onStopRequest } from '../terminal/stop-signals.ts';
import { writingFile } from '../terminal/write-failure.ts';

export interface DevOptions {
  readonly nodes: number;
  /** HTTP port of the first node. */
  readonly port: number;
  /** If undefined, a temporary directory is used and removed on exit. */
  readonly dataDir: string | undefined;
  readonly flags: readonly Flag[];
}

const partitions = 12;
const replicationFactorMax = 3;
/** The distance from the HTTP port to the peer port, as in the single-node defaults. */
const peerPortOffset = 100;
const readyTimeoutMs = 30_000;
const removalPollMs = 500;
const startFailedExitCode = 1;

/** Settings that differ from node to node, and that this command therefore sets itself. */
const chosenByDev = /^(nodeId|dataDir|http|peer|bootstrap\.nodes|labels)(\.|$)/;

/** Resolves when the cluster is ready. The process then runs until it is asked to stop. */
export async function runDev(options: DevOptions): Promise<void> {
  const root = options.dataDir ?? mkdtempSync(join(tmpdir(), 'flotilla-dev-'));
  const isNewCluster = !existsSync(join(root, 'n1.json'));
  const nodes = prepareNodes(options, root);
  if (nodes === undefined) return;
  // Checked before any node starts. A node would otherwise reach whatever holds a peer's port, and report that instead.
  const taken = await takenPort(nodes);
  if (taken !== undefined) {
    if (options.dataDir === undefined) rmSync(root, { recursive: true, force: true });
    process.stderr.write(`flotilla: ${taken}\n`);
    process.exitCode = startFailedExitCode;
    return;
  }
  const startedAtMs = performance.now();
  const client = new HttpClient();
  const end = (exitCode: number): never => {
    // Every process has either exited or must be killed at once.
    for (const node of nodes) void node.process.kill();
    if (options.dataDir === undefined) retryWhileInUse(() => rmSync(root, { recursive: true, force: true }));
    process.exit(exitCode);
  };
  const stopping = new AbortController();
  onStopRequest({
    stop: () => {
      stopping.abort();
      process.stdout.write('\nstopping: waiting for requests in flight\n');
      for (const node of nodes) node.process.requestStop();
      void Promise.all(nodes.map((node) => node.process.exited())).then(() => end(0));
    },
    stopAtOnce: end,
  });
  try {
    const members = (await Promise.all(nodes.map((node) => startIfMember(node, client, isNewCluster)))).flat();
    const [first] = members;
    if (first === undefined) throw new Error(`all nodes in ${shortPath(root)} were removed from their cluster`);
    const url = first.config.http.advertise;
    const needsToken = await requiresToken(client, url);
    const keys = needsToken
      ? new Map<number, string>()
      : await everyPartitionReads({ client, url, timeoutMs: readyTimeoutMs });
    const tookMs = performance.now() - startedAtMs;
    const leaders = (await leadersAt(client, url)) ?? new Map<number, null>();
    process.stdout.write(await readySummary({ nodes: members, client, leaders, tookMs, needsToken }));
    watchNodes({
      nodes: members,
      client,
      keys,
      leaders,
      isStopping: () => stopping.signal.aborted,
      onAllLost: () => end(startFailedExitCode),
    });
  } catch (error) {
    if (stopping.signal.aborted) return; // The nodes end because they were asked to.
    process.stderr.write(`${reason(error)}\n`);
    end(startFailedExitCode);
  }
}

/** Resolves with the node once it is ready. A removed node never will be, so it is stopped and omitted. */
async function startIfMember(node: DevNode, client: HttpClient, isNewCluster: boolean): Promise<DevNode[]> {
  const ready = node.process.start({ isNewCluster }).then(() => true);
  while (!(await Promise.race([ready, delay(removalPollMs, false)]))) {
    if (!(await isRemoved(client, node))) continue;
    await node.process.kill('SIGTERM');
    process.stdout.write(`${node.config.nodeId} was removed from the cluster, and stays stopped\n`);
    return [];
  }
  return [node];
}

async function takenPort(nodes: readonly DevNode[]): Promise<string | undefined> {
  for (const { config } of nodes) {
    for (const listener of ['http', 'peer'] as const) {
      const { host, port } = config[listener];
      if (await isPortFree(port)) continue;
      const name = listener === 'http' ? 'HTTP' : 'peer';
      return `${config.nodeId}: the ${name} listener cannot open ${host}:${port}: the port is in use; choose another with --port`;
    }
  }
  return undefined;
}

/** Prefers the node's own error line, such as `flotilla: the http port 7001 …`. */
function reason(error: unknown): string {
  const message = errorMessage(error);
  const nodeErrorAt = message.indexOf('flotilla: ');
  return nodeErrorAt < 0 ? `flotilla: ${message}` : message.slice(nodeErrorAt);
}

/** If the configuration is invalid, reports the problem and returns undefined. */
function prepareNodes({ nodes: count, port, flags }: DevOptions, root: string): readonly DevNode[] | undefined {
  const initialMembers = Array.from({ length: count }, (_, index) => ({
    nodeId: `n${index + 1}`,
    peer: `127.0.0.1:${port + peerPortOffset + index}`,
    http: `http://127.0.0.1:${port + index}`,
  }));
  const refused = flags
    .filter(({ path }) => chosenByDev.test(path))
    .map(({ path }) => `${path} (--set): flotilla dev sets this for each node; use flotilla start to set it yourself`);
  const environment = readEnvironment(process.env);
  const loaded = initialMembers.map(({ nodeId }, index) => {
    const chosen: readonly (readonly [path: string, text: string])[] = [
      ['nodeId', nodeId],
      ['dataDir', join(root, nodeId)],
      ['http.host', '127.0.0.1'],
      ['http.port', String(port + index)],
      ['http.advertise', initialMembers[index]?.http ?? ''],
      ['peer.host', '127.0.0.1'],
      ['peer.port', String(port + peerPortOffset + index)],
      ['peer.advertise', initialMembers[index]?.peer ?? ''],
      ['bootstrap.nodes', JSON.stringify(initialMembers)],
    ];
    const shape: readonly (readonly [path: string, text: string])[] = [
      ['bootstrap.partitions', String(partitions)],
      ['bootstrap.replicationFactor', String(Math.min(count, replicationFactorMax))],
    ];
    // A flag would override the environment, so these defaults are omitted where the user has set a variable.
    const shapeLeft = shape.filter(([path]) => !environment.values.has(path));
    const asFlags = (pairs: typeof chosen): Flag[] => pairs.map(([path, text]) => ({ name: 'dev', path, text }));
    return loadConfiguration({
      file: undefined,
      flags: [...asFlags(shapeLeft), ...flags, ...asFlags(chosen)],
      environment: process.env,
    });
  });
  const first = loaded[0];
  const problems = [...refused, ...(first?.type === 'bad' ? first.problems : [])];
  if (problems.length > 0) {
    reportProblems(problems);
    return undefined;
  }
  const good = loaded.flatMap((result) => (result.type === 'ok' ? [result] : []));
  const conflict = good[0] && conflictWithEarlier(good[0].config, join(root, 'n1.json'));
  if (conflict !== undefined) {
    process.stderr.write(`flotilla: ${conflict}\n`);
    process.exitCode = startFailedExitCode;
    return undefined;
  }
  for (const notice of good[0]?.notices ?? []) process.stderr.write(`flotilla: ${notice}\n`);
  writingFile(root, () => mkdirSync(root, { recursive: true }));
  return good.map(({ config, settings }) => toDevNode(root, config, settings));
}

function toDevNode(root: string, config: Config, settings: readonly Setting[]): DevNode {
  const { nodeId } = config;
  const configFile = join(root, `${nodeId}.json`);
  const logFile = join(root, `${nodeId}.log`);
  // The next start would refuse a file that was cut short.
  writingFile(configFile, () => {
    writeFileSync(`${configFile}.new`, `${JSON.stringify(withoutDefaults(settings), undefined, 2)}\n`);
    renameSync(`${configFile}.new`, configFile);
  });
  return { config, configFile, logFile, process: new NodeProcess({ nodeId, configFile, logFile }) };
}

/** The minimal configuration file with which `flotilla start --config` restarts this node. */
function withoutDefaults(settings: readonly Setting[]): Record<string, unknown> {
  const file: Record<string, unknown> = {};
  for (const { path, value, source } of settings) {
    // The advertised addresses are those of the bootstrap list. When omitted, they follow a changed port.
    if (source === 'default' || !configKeys.has(path) || path.endsWith('.advertise')) continue;
    const [first = '', second] = path.split('.');
    file[first] = second === undefined ? value : { ...(file[first] as object | undefined), [second]: value };
  }
  return file;
}

/** The initial members and partitions are permanent. A different layout on the same data would never form. */
function conflictWithEarlier(config: Config, earlierFile: string): string | undefined {
  if (!existsSync(earlierFile)) return undefined;
  const read = readConfigFile(earlierFile);
  if (read.type === 'bad') return describeProblem(read.problem);
  const earlier = (read.content as Partial<Config>).bootstrap;
  if (isDeepStrictEqual(earlier, config.bootstrap)) return undefined;
  const shape = (bootstrap: Config['bootstrap']): string =>
    `${bootstrap?.nodes.length ?? 0} nodes from ${bootstrap?.nodes[0]?.http ?? 'an unknown address'}, ${bootstrap?.partitions ?? 0} partitions, ${bootstrap?.replicationFactor ?? 0} replicas each`;
  const root = shortPath(dirname(earlierFile));
  return `${root} holds a cluster with a different layout (${shape(earlier)}; requested: ${shape(config.bootstrap)}): choose another directory with --data, or delete this one to discard its data`;
}
