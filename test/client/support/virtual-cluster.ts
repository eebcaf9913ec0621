/** Three scripted nodes on virtual time. A commit or a confirmed read takes `quorumMs`, and so does forwarding. */
import { onTestFinished } from 'vitest';
import { connect, type ConnectOptions } from '../../../src/client/connect.ts';
import { ok, refusal, type StubResponse } from './stub-node.ts';
import { serveVirtually, type VirtualRequest } from './virtual-network.ts';

interface Layout extends ConnectOptions {
  readonly roundTripsMs?: readonly number[];
  readonly quorumMs?: number;
  /** The node that leads each partition. Partition 1 has every key. */
  readonly leaders?: readonly number[];
}

interface Body {
  readonly ids?: string[];
  readonly batches?: { readonly ops?: unknown[] }[];
}

type Override = Partial<StubResponse> & { readonly afterMs?: number; readonly clusterId?: string };

const result = { status: 200, value: '', revision: 7, etag: '"1-7"' };

export function bodyOf({ text }: VirtualRequest): Body {
  return JSON.parse(text.split('\r\n\r\n')[1]!) as Body;
}

export function virtualCluster({ roundTripsMs = [10, 10, 10], quorumMs = 10, leaders = [0], ...options }: Layout = {}) {
  const nodes = roundTripsMs.map((_, at) => ({ nodeId: `n${at}`, http: `http://127.0.0.1:${at + 1}`, state: 'up' }));
  const partitions = leaders.map((leader, index) => {
    return { id: index + 1, range: [index * 2 ** 32], leader: `n${leader}`, term: 3, replicas: nodes };
  });
  const local: Record<string, object> = {
    '/livez': {},
    '/v1/cluster': { nodes },
    '/v1/cluster/partitions': partitions,
    '/v1/sessions': { id: '0'.repeat(32), ttlMs: 1e9 },
  };
  const respond = (request: VirtualRequest): StubResponse & { readonly rounds: number } => {
    const { at, path, text } = request;
    if (path in local) return { ...ok(local[path]), rounds: 0 };
    const leader = nodes[leaders[0]!]!;
    if (!path.startsWith('/v1/kv/') || leader === nodes[at]) return { ...served(request), rounds: 1 };
    if (text.includes('Route: forward')) return { ...ok(result, { 'Flotilla-Leader': leader.nodeId }), rounds: 2 };
    return { ...refusal('not_leader', { Location: leader.http + path }), rounds: 0 };
  };
  const script: { override?: (request: VirtualRequest) => Override | false } = {};
  const requests = serveVirtually((request) => {
    const response = respond(request);
    const afterMs = roundTripsMs[request.at]! + response.rounds * quorumMs;
    return { ...response, clusterId: 'a'.repeat(32), afterMs, ...script.override?.(request) };
  });
  const urls = nodes.map(({ http }) => http);
  const store = connect(urls, options);
  onTestFinished(() => store.close());
  /** The requests that have carried calls since the last time. */
  const takeCalls = () => requests.splice(0).filter(({ path }) => !(path in local));
  return { store, script, takeCalls };
}

function served(request: VirtualRequest): StubResponse {
  if (request.path === '/v1/leases/keepalive') {
    return ok({ results: bodyOf(request).ids!.map((id) => ({ id, status: 200, ttlMs: 1000 })) });
  }
  if (request.path !== '/v1/batches') return ok({ ...result, succeeded: true, results: [result], ttlMs: 1000 });
  const lines = bodyOf(request).batches!.map(({ ops = [{}] }, batch) => {
    return `${JSON.stringify({ batch, succeeded: true, results: ops.map(() => result) })}\n`;
  });
  return { ...ok({}), body: lines.join('') };
}
