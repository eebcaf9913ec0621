/**
 * The systems under test: a Flotilla cluster, a three-node etcd and a Redis server, each new and in a temporary
 * directory.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import { join } from 'node:path';
import { freePorts } from '../../dist/testing/ports.js';
import { importEntry } from './checkout.js';
import { partitionOf, partitionsWithLeaders } from './partitions.js';
import { makeDirectory, removeDirectory, spawnTied } from './processes.js';
import { sleep } from './report.js';
import { inParallel, send } from './requests.js';

/**
 * Status requests between turns use a new connection each. A turn of a minute is about as long as a node's idle
 * timeout, so a kept connection could be closed just as it is reused.
 */
const statusAgent = new http.Agent({ keepAlive: false });

async function expectSuccess(response, what) {
  if (response.status >= 200 && response.status < 300) return response;
  throw new Error(`${what}: ${response.status} ${response.body}`);
}

/**
 * The replication factor is 3 for any number of nodes. With `dataRoot`, data and logs are kept there. With `checkout`,
 * the nodes run the build in that directory.
 */
export async function startFlotilla({
  nodes = 3,
  partitions = 12,
  settings = {},
  dataRoot,
  checkout,
  environment,
} = {}) {
  const { startCluster } = await importEntry('./testing', checkout);
  const where = dataRoot === undefined ? {} : { dataRoot };
  const cluster = await startCluster({
    nodes,
    partitions,
    replicationFactor: 3,
    settings,
    environment,
    timeoutMs: 60_000,
    ...where,
  });
  const agent = new http.Agent({ keepAlive: true, maxSockets: 128 });
  const urls = cluster.nodes.map((node) => node.url);
  const leaders = async () => {
    const response = await send(statusAgent, 'GET', `${urls[0]}/v1/cluster/partitions`);
    return JSON.parse(response.body).map(({ id, leader, term }) => ({ id, leader, term }));
  };
  const metrics = async () => {
    const pages = await Promise.all(urls.map((url) => send(statusAgent, 'GET', `${url}/metrics`)));
    return pages.map(({ body }) => body).join('\n');
  };
  const sumOf = (text, series) => [...text.matchAll(series)].reduce((sum, [, count]) => sum + Number(count), 0);
  return {
    name: 'flotilla',
    pids: () => cluster.nodes.map((node) => node.pid),
    /** Each key goes to its partition's leader. */
    async servers(keys) {
      const partitions = await partitionsWithLeaders(cluster);
      const byPartition = new Map(partitions.map(({ id, leader }) => [id, leader]));
      const groups = new Map(cluster.nodes.map((node) => [node.nodeId, { url: node.url, keys: [] }]));
      for (const key of keys) groups.get(byPartition.get(partitionOf(partitions, key))).keys.push(key);
      return [...groups.values()];
    },
    /** Each key goes to any node. */
    anyServers: (keys) => urls.map((url) => ({ url, keys })),
    /** The number of redirects since the nodes started. wrk counts a redirect as a success. */
    async redirects() {
      return sumOf(
        await metrics(),
        /^flotilla_http_request_duration_seconds_count\{[^}]*outcome="redirected"[^}]*\} (\d+)$/gm,
      );
    },
    /** The HTTP requests that the nodes have served, and the messages that they have sent to each other. */
    async traffic() {
      const text = await metrics();
      return {
        requests: sumOf(text, /^flotilla_http_request_duration_seconds_count\{.*\} (\d+)$/gm),
        peerMessages: sumOf(text, /^flotilla_peer_sent_messages_total\S* (\d+)$/gm),
      };
    },
    async preload(servers, value) {
      await Promise.all(
        servers.map(({ url, keys }) =>
          inParallel(keys, 40, async (key) =>
            expectSuccess(await send(agent, 'PUT', `${url}/v1/kv/${key}`, { body: value() }), 'preload'),
          ),
        ),
      );
    },
    /** A leader change during a run invalidates it, because redirects would have counted as successes. */
    leadership: async () => JSON.stringify(await leaders()),
    async close() {
      agent.destroy();
      await cluster.close();
    },
    cluster,
  };
}

export const etcdMissing =
  'etcd is not on the PATH (Debian: apt-get install etcd-server, which is etcd 3.4 on Debian 12 and 3.5 on later releases)';

export function etcdAvailable() {
  return spawnSync('etcd', ['--version']).error === undefined;
}

export function etcdVersion() {
  return /Version: (\S+)/.exec(spawnSync('etcd', ['--version'], { encoding: 'utf8' }).stdout)[1];
}

/** The addresses of three members, each with the `flags` that `etcd` and `etcdctl snapshot restore` have in common. */
async function etcdMembers(directory, network) {
  const ports = await freePorts(6);
  const members = [];
  for (const name of ['n1', 'n2', 'n3']) {
    const listener = async (port) => ({
      direct: `http://127.0.0.1:${port}`,
      advertised: `http://127.0.0.1:${(await network?.relay(name, port)) ?? port}`,
    });
    members.push({ name, client: await listener(ports.pop()), peer: await listener(ports.pop()) });
  }
  const initial = members.map(({ name, peer }) => `${name}=${peer.advertised}`).join(',');
  return members.map(({ name, client, peer }) => {
    const flags = [
      ...['--name', name, '--data-dir', join(directory, name)],
      ...['--initial-cluster', initial, '--initial-advertise-peer-urls', peer.advertised],
    ];
    return { client, peer, flags };
  });
}

function spawnEtcd({ client, peer, flags }) {
  const words = [
    ...flags,
    ...['--log-level', 'error', '--logger', 'zap'],
    // The default of 128 is too low for the batches of `cold`.
    ...['--max-txn-ops', '1000'],
    ...['--listen-client-urls', client.direct, '--advertise-client-urls', client.advertised],
    ...['--listen-peer-urls', peer.direct, '--initial-cluster-state', 'new'],
    ...['--quota-backend-bytes', String(8 * 2 ** 30)],
  ];
  return spawnTied('etcd', words, { stdio: 'ignore' });
}

/**
 * With `network`, a `Zones`, peers and clients reach each member through its relay. `restore` gets the flags of each
 * member, and fills their directories before they start.
 */
export async function startEtcd(network, { restore } = {}) {
  const directory = makeDirectory('flotilla-etcd-');
  const members = await etcdMembers(directory, network);
  await restore?.(members.map(({ flags }) => flags));
  const children = members.map(spawnEtcd);
  const agent = new http.Agent({ keepAlive: true, maxSockets: 128 });
  const close = async () => {
    agent.destroy();
    const ended = children.map((child) => new Promise((resolve) => child.once('exit', resolve)));
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(ended);
    removeDirectory(directory);
  };
  const status = async ({ client }) =>
    JSON.parse((await send(statusAgent, 'POST', `${client.direct}/v3/maintenance/status`, { body: '{}' })).body);
  const findLeader = async () => {
    for (const member of members) {
      const { header, leader, raftTerm } = await status(member);
      if (leader !== undefined && leader === header.member_id)
        return { url: member.client.advertised, leader, raftTerm };
    }
    return undefined;
  };
  try {
    const leader = await poll(findLeader, 15_000, 'etcd has no leader');
    return {
      name: 'etcd',
      pids: () => children.map((child) => child.pid),
      urls: members.map(({ client }) => client.advertised),
      leaderUrl: async () => (await poll(findLeader, 15_000, 'etcd has no leader')).url,
      servers: async (keys) => [{ url: leader.url, keys }],
      redirects: async () => 0,
      async preload(servers, value) {
        const base64 = (text) => Buffer.from(text).toString('base64');
        await inParallel(servers[0].keys, 100, async (key) => {
          const body = JSON.stringify({ key: base64(key), value: base64(value()) });
          await expectSuccess(await send(agent, 'POST', `${leader.url}/v3/kv/put`, { body }), 'preload');
        });
      },
      leadership: async () => JSON.stringify(await findLeader()),
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

export const redisMissing = 'neither Valkey nor Redis is on the PATH (Debian: apt-get install redis-server)';

export function redisProgram() {
  return ['valkey-server', 'redis-server'].find((name) => spawnSync(name, ['--version']).status === 0);
}

/** Such as `Redis 7.0.15`. */
export function redisVersion() {
  const { stdout } = spawnSync(redisProgram(), ['--version'], { encoding: 'utf8' });
  const [, product, version] = /^(\w+) .*?v=(\S+)/.exec(stdout);
  return `${product} ${version}`;
}

/** One server that syncs each write before it responds. */
export async function startRedis() {
  const program = redisProgram();
  if (program === undefined) throw new Error(redisMissing);
  const [port] = await freePorts(1);
  const dir = makeDirectory('flotilla-redis-');
  const settings = {
    bind: '127.0.0.1',
    port,
    dir,
    save: '',
    appendonly: 'yes',
    appendfsync: 'always',
    // A rewrite of the log runs in a child process, which would take CPU time from the turns of every side.
    'auto-aof-rewrite-percentage': 0,
  };
  const words = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const child = spawnTied(program, words, { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  await new Promise((ready, reject) => {
    child.stdout.on('data', (text) => /ready to accept/i.test(text) && ready());
    void exited.then(() => reject(new Error(`${program} has exited`)));
  });
  return {
    url: `redis://127.0.0.1:${port}`,
    pids: () => [child.pid],
    async close() {
      child.kill('SIGKILL');
      await exited;
      removeDirectory(dir);
    },
  };
}

async function poll(attempt, timeoutMs, failure) {
  const until = Date.now() + timeoutMs;
  for (;;) {
    const result = await attempt().catch(() => undefined);
    if (result !== undefined) return result;
    if (Date.now() > until) throw new Error(failure);
    await sleep(100);
  }
}
