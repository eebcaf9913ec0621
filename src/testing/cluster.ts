/**
 * Runs a cluster of real node processes for tests:
 *
 *     import { startCluster } from 'flotilla/testing';
 *
 *     const cluster = await startCluster({ nodes: 3 });
 *     await cluster.request('PUT', '/v1/kv/hello', { body: 'world', redirectsMax: 1 });
 *     const victim = await cluster.mostLeading();
 *     await victim.kill();
 *     await cluster.waitReady();
 *     await victim.restart();
 *     await cluster.close();
 *
 * Processes, ports and directories are cleaned up by `close`, or when this process exits.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { retryWhileInUse } from '../base/platform.ts';
import type { Config } from '../config/config.ts';
import { HttpClient, type RequestOptions, type Response } from './http.ts';
import { NodeProcess, type Exit, type NodeProcessState } from './node-process.ts';
import { freePorts } from './ports.ts';
import { everyPartitionReads } from './readiness.ts';
import { createSecurity, type Security } from './security.ts';

export type { RequestOptions, Response } from './http.ts';
export type { Exit, NodeProcessState } from './node-process.ts';

/** Node settings, except the identity, addresses, data directory and membership, which `startCluster` assigns. */
export type ClusterSettings = {
  readonly [Name in Exclude<keyof Config, 'nodeId' | 'dataDir' | 'http' | 'peer' | 'bootstrap' | 'join'>]?: Partial<
    Config[Name]
  >;
};

export interface ClusterOptions {
  /** 1 to 7. Default 3. */
  readonly nodes?: number;
  /** 1 to 4,096, or `auto`. Default 12. */
  readonly partitions?: number | 'auto';
  /** Default: `nodes`, or one less when that is even. */
  readonly replicationFactor?: number;
  readonly settings?: ClusterSettings;
  /** Requires TLS and tokens, with a new CA and admin token. Default false. */
  readonly secure?: boolean;
  /** Directory for data, configuration and logs. Default: a new temporary one. */
  readonly dataRoot?: string;
  /** Keeps the directory after `close`. Default: true if `dataRoot` is set, otherwise false. */
  readonly keepData?: boolean;
  /** The startup timeout. Default 20,000. A longer one also applies to `addNode` and `waitReady`. */
  readonly timeoutMs?: number;
  /** Returns extra environment variables for a node's process. */
  readonly environment?: (nodeId: string) => Readonly<Record<string, string>>;
  /** Puts a proxy in front of a node's peer port. Must return the proxy's port on 127.0.0.1. */
  readonly peerFront?: (nodeId: string, port: number) => Promise<number>;
  /** Like `peerFront`, for both ports of every node, including added ones. */
  readonly relay?: (nodeId: string, port: number) => Promise<number>;
  /** Returns a node's labels, such as its `zone`. */
  readonly labels?: (nodeId: string) => Readonly<Record<string, string>>;
}

export interface TestNode {
  readonly nodeId: string;
  /** The client URL, without a trailing slash. */
  readonly url: string;
  readonly peer: string;
  readonly dataDir: string;
  /** The id of the current or most recent process. */
  readonly pid: number | undefined;
  readonly state: NodeProcessState;
  /** Signals the process and waits for it to exit. SIGKILL (the default) crashes it; SIGTERM stops it cleanly. */
  kill(signal?: 'SIGKILL' | 'SIGTERM' | 'SIGINT'): Promise<void>;
  /** Waits for the process to exit. Resolves to undefined if it was never started. */
  exited(): Promise<Exit | undefined>;
  /** Restarts the node, with SIGKILL if it is running. Resolves when it is ready, which requires a quorum. */
  restart(): Promise<void>;
  /** Freezes the process (SIGSTOP). Its connections stay open, but it does not respond. Throws on Windows. */
  pause(): void;
  resume(): void;
  /** Returns the node's log output, across all restarts. */
  stderr(): string;
}

export interface ClusterRequestOptions extends RequestOptions {
  /** The node to send the request to. Default: the first running node. */
  readonly node?: TestNode;
}

export interface TestCluster {
  readonly nodes: readonly TestNode[];
  /** The directory with the data, configuration and logs of all nodes. */
  readonly dataRoot: string;
  /** In a secure cluster, the CA certificate in PEM. It is also in `ca.pem` in `dataRoot`. */
  readonly ca?: string | undefined;
  /** In a secure cluster, an admin token. It is also in `admin.token` in `dataRoot`. */
  readonly token?: string | undefined;
  /** Sends an HTTP request. `path` must start with a slash. Rejects if there is no response. */
  request(method: string, path: string, options?: ClusterRequestOptions): Promise<Response>;
  /** Returns the partition's leader, or undefined if the first running node knows of none. */
  leaderOf(partition: number): Promise<TestNode | undefined>;
  /** Returns the node that leads the most partitions, according to the first running node. */
  mostLeading(): Promise<TestNode>;
  /** Starts and joins a new node. Resolves once it is a member; replicas move to it in the background. */
  addNode(): Promise<TestNode>;
  /**
   * Waits until every partition serves a linearizable read through every running node. The default timeout is
   * 20,000 ms, or the startup timeout if that is longer.
   */
  waitReady(timeoutMs?: number): Promise<void>;
  /** Kills all nodes (SIGKILL) and removes the data directory, subject to `keepData`. */
  close(): Promise<void>;
}

export interface SecureTestCluster extends TestCluster {
  readonly ca: string;
  readonly token: string;
}

const startTimeoutMs = 20_000;
const portAttempts = 5;

/** Starts a cluster and waits until every partition serves reads through every node. Cleans up if startup fails. */
export function startCluster(options: ClusterOptions & { readonly secure: true }): Promise<SecureTestCluster>;
export function startCluster(options?: ClusterOptions): Promise<TestCluster>;
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  for (let attempt = 1; ; attempt += 1) {
    const cluster = await prepare(options);
    try {
      await cluster.start(options.timeoutMs ?? startTimeoutMs);
      return cluster;
    } catch (error) {
      await cluster.close();
      // Another process may have taken a port before the node listened on it. Retry with other ports.
      if (attempt >= portAttempts || !/the port is in use|already in use/.test(String(error))) throw error;
    }
  }
}

async function prepare(options: ClusterOptions): Promise<RunningCluster> {
  const count = options.nodes ?? 3;
  const ports = await freePorts(2 * count);
  const dataRoot = options.dataRoot ?? mkdtempSync(join(tmpdir(), 'flotilla-'));
  mkdirSync(dataRoot, { recursive: true });
  const security = options.secure === true ? await createSecurity(dataRoot) : undefined;
  const placed: PlacedNode[] = [];
  for (let index = 0; index < count; index += 1) {
    placed.push(await placeNode(`n${index + 1}`, ports.slice(2 * index), options));
  }
  const bootstrap = {
    partitions: options.partitions ?? 12,
    replicationFactor: options.replicationFactor ?? count - (1 - (count % 2)),
    nodes: placed.map(({ member }) => member),
  };
  const client = new HttpClient({ ca: security?.ca, token: security?.token });
  const config = { ...options.settings, bootstrap };
  const nodes = await Promise.all(placed.map((node) => prepareNode({ ...node, dataRoot, config, security })));
  const removeData = !(options.keepData ?? options.dataRoot !== undefined);
  return new RunningCluster({ nodes, client, dataRoot, removeData, security, given: options });
}

interface PlacedNode {
  /** The node as other nodes and clients know it. */
  readonly member: NonNullable<Config['bootstrap']>['nodes'][number];
  readonly listeners: { readonly http: Partial<Config['http']>; readonly peer: Partial<Config['peer']> };
  readonly environment: Readonly<Record<string, string>>;
}

async function placeNode(nodeId: string, ports: readonly number[], options: ClusterOptions): Promise<PlacedNode> {
  const { relay, peerFront = relay, labels, secure, environment } = options;
  const [httpPort = 0, peerPort = 0] = ports;
  const host = '127.0.0.1';
  const http = `${secure === true ? 'https' : 'http'}://${host}:${(await relay?.(nodeId, httpPort)) ?? httpPort}`;
  const peer = `${host}:${(await peerFront?.(nodeId, peerPort)) ?? peerPort}`;
  return {
    member: { nodeId, http, peer, ...(labels && { labels: labels(nodeId) }) },
    listeners: {
      http: { host, port: httpPort, ...(relay && { advertise: http }) },
      peer: { host, port: peerPort, advertise: peer },
    },
    environment: environment?.(nodeId) ?? {},
  };
}

interface NodePlan extends PlacedNode {
  readonly dataRoot: string;
  readonly config: ClusterSettings;
  readonly security: Security | undefined;
}

async function prepareNode(plan: NodePlan): Promise<ClusterNode> {
  const { member, listeners, dataRoot, config, security, environment } = plan;
  const { nodeId, labels } = member;
  const secure = await security?.settingsFor(nodeId);
  const dataDir = join(dataRoot, nodeId);
  const configFile = join(dataRoot, `${nodeId}.json`);
  const nodeConfig = {
    ...config,
    ...(secure && { tls: { ...secure.tls, ...config.tls }, auth: { ...secure.auth, ...config.auth } }),
    nodeId,
    dataDir,
    ...listeners,
    ...(labels && { labels }),
  };
  writeFileSync(configFile, `${JSON.stringify(nodeConfig, undefined, 2)}\n`);
  const logFile = join(dataRoot, `${nodeId}.log`);
  return new ClusterNode({
    url: member.http,
    peer: member.peer,
    dataDir,
    process: new NodeProcess({ nodeId, configFile, logFile, environment }),
  });
}

interface ClusterNodeOptions {
  readonly url: string;
  readonly peer: string;
  readonly dataDir: string;
  readonly process: NodeProcess;
}

class ClusterNode implements TestNode {
  readonly url: string;
  readonly peer: string;
  readonly dataDir: string;
  readonly process: NodeProcess;

  constructor(options: ClusterNodeOptions) {
    this.url = options.url;
    this.peer = options.peer;
    this.dataDir = options.dataDir;
    this.process = options.process;
  }

  get nodeId(): string {
    return this.process.nodeId;
  }

  get pid(): number | undefined {
    return this.process.pid;
  }

  get state(): NodeProcessState {
    return this.process.state;
  }

  kill(signal: 'SIGKILL' | 'SIGTERM' | 'SIGINT' = 'SIGKILL'): Promise<void> {
    return this.process.kill(signal);
  }

  exited(): Promise<Exit | undefined> {
    return this.process.exited();
  }

  async restart(): Promise<void> {
    await this.process.kill();
    await this.process.start();
  }

  pause(): void {
    this.process.pause();
  }

  resume(): void {
    this.process.resume();
  }

  stderr(): string {
    return this.process.stderr();
  }
}

interface RunningClusterOptions {
  readonly nodes: readonly ClusterNode[];
  readonly client: HttpClient;
  readonly dataRoot: string;
  readonly removeData: boolean;
  readonly security: Security | undefined;
  readonly given: ClusterOptions;
}

class RunningCluster implements TestCluster {
  readonly nodes: ClusterNode[];
  readonly dataRoot: string;
  readonly ca: string | undefined;
  readonly token: string | undefined;
  readonly #given: ClusterOptions;
  readonly #security: Security | undefined;
  readonly #client: HttpClient;
  readonly #removeData: boolean;
  #idsAssigned: number;
  #readyTimeoutMs = startTimeoutMs;
  /** Cleans up if the process exits without `close`. It is synchronous, because nothing else runs at exit. */
  readonly #atExit = (): void => this.#cleanUp();

  constructor(options: RunningClusterOptions) {
    this.nodes = [...options.nodes];
    this.#idsAssigned = this.nodes.length;
    this.ca = options.security?.ca;
    this.token = options.security?.token;
    this.#given = options.given;
    this.#security = options.security;
    this.dataRoot = options.dataRoot;
    this.#client = options.client;
    this.#removeData = options.removeData;
    process.on('exit', this.#atExit);
  }

  async start(timeoutMs: number): Promise<void> {
    this.#readyTimeoutMs = Math.max(startTimeoutMs, timeoutMs);
    const starts = this.nodes.map((node) => node.process.start({ isNewCluster: true }));
    await within(timeoutMs, Promise.all(starts), () => this.#lastLogLines());
    await this.waitReady(timeoutMs);
  }

  async request(method: string, path: string, options: ClusterRequestOptions = {}): Promise<Response> {
    const node = options.node ?? this.#anyRunning();
    return this.#client.request(method, node.url + path, options);
  }

  async leaderOf(partition: number): Promise<TestNode | undefined> {
    const { leader } = (await this.#json(`/v1/cluster/partitions/${partition}`)) as { readonly leader: string | null };
    return this.nodes.find((node) => node.nodeId === leader);
  }

  async mostLeading(): Promise<TestNode> {
    const partitions = (await this.#json('/v1/cluster/partitions')) as readonly { readonly leader: string | null }[];
    const leads = (node: TestNode): number => partitions.filter(({ leader }) => leader === node.nodeId).length;
    return this.nodes.reduce<TestNode>((most, node) => (leads(node) > leads(most) ? node : most), this.#anyRunning());
  }

  async addNode(): Promise<TestNode> {
    const members = this.nodes.filter(({ state }) => state === 'running').map(({ url }) => url);
    // Take the id before any await, because calls may overlap.
    this.#idsAssigned += 1;
    const nodeId = `n${this.#idsAssigned}`;
    const { peerFront: _forInitialMembers, ...options } = this.#given;
    const placed = await placeNode(nodeId, await freePorts(2), options);
    const config = { ...options.settings, join: members };
    const node = await prepareNode({ ...placed, dataRoot: this.dataRoot, config, security: this.#security });
    this.nodes.push(node);
    await within(this.#readyTimeoutMs, node.process.start(), () => this.#lastLogLines());
    return node;
  }

  async waitReady(timeoutMs = this.#readyTimeoutMs): Promise<void> {
    const running = this.nodes.filter((node) => node.state === 'running');
    await Promise.all(running.map(({ url }) => everyPartitionReads({ client: this.#client, url, timeoutMs })));
  }

  async close(): Promise<void> {
    process.off('exit', this.#atExit);
    await Promise.all(this.nodes.map((node) => node.kill()));
    this.#cleanUp();
  }

  #cleanUp(): void {
    for (const node of this.nodes) void node.kill();
    this.#client.close();
    if (this.#removeData) retryWhileInUse(() => rmSync(this.dataRoot, { recursive: true, force: true }));
  }

  #anyRunning(): ClusterNode {
    const node = this.nodes.find(({ state }) => state === 'running');
    if (node === undefined) throw new Error('no node is running; restart one first');
    return node;
  }

  async #json(path: string): Promise<unknown> {
    const response = await this.request('GET', path);
    if (response.status !== 200) throw new Error(`GET ${path} returned ${response.status}: ${response.text()}`);
    return response.json();
  }

  #lastLogLines(): string {
    return this.nodes.map((node) => `${node.nodeId}: ${node.process.lastLogLine()}`).join('\n');
  }
}

async function within<T>(timeoutMs: number, promise: Promise<T>, detail: () => string): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () => reject(new Error(`the cluster was not ready within ${timeoutMs} ms\n${detail()}`)),
      timeoutMs,
    );
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
