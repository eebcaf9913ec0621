/** Asks addresses which cluster they belong to. */
import { errorTable } from '../../api/errors.ts';
import { prefixOf } from '../http/addresses.ts';
import { failureOf, type NodeResponse, type HttpFailure } from '../http/exchange.ts';
import type { HttpExchanger } from '../http/exchanger.ts';
import { clientLimits } from '../limits.ts';

export type Identity =
  /** `clusterId` is empty until the node has bootstrapped or joined a cluster. */
  | { readonly type: 'node'; readonly clusterId: string }
  /** Another kind of server, or a proxy that does not pass these routes on. */
  | { readonly type: 'unidentified'; readonly status: number }
  /** A node that is overloaded or shutting down. */
  | NodeResponse
  | HttpFailure;

/** Why a client does not use a node whose `clusterId` is empty. */
export const unjoinedReason = 'has not joined a cluster yet';

/** Never rejects. */
export async function identify(exchanger: HttpExchanger, node: string, timeoutMs: number): Promise<Identity> {
  const { connectTimeoutMs, pooledSilenceMsMin: silenceMs } = clientLimits;
  const request = { method: 'GET', node, headers: {}, body: undefined, timeoutMs, connectTimeoutMs };
  const health = await exchanger.probe({ ...request, path: '/livez', silenceMs });
  if (health.type === 'failure') {
    // Such a failure discards the idle connections, so the retries end.
    const leftMs = health.wasSilent === true ? timeoutMs - silenceMs : health.onReusedConnection ? timeoutMs : 0;
    return leftMs > 0 && health.abandoned !== true ? identify(exchanger, node, leftMs) : health;
  }
  const refused = plaintextRefused(health);
  if (refused !== undefined) return refused;
  const prefix = prefixOf(new URL(node));
  if (prefix !== '' && 'flotilla-node' in health.headers && [401, 404].includes(health.status)) {
    return failureOf(`the node does not know the path ${prefix}; omit it, or have the proxy remove it`);
  }
  const header = health.headers['flotilla-cluster'];
  if (typeof header === 'string') return { type: 'node', clusterId: header };

  // The node has no cluster yet, or a proxy does not pass `/livez` on. This route costs more, because the node queries
  // all its peers.
  const response = await exchanger.probe({ ...request, path: '/v1/cluster' });
  if (response.type === 'failure') return response;
  const { status, headers } = response;
  if (headers['flotilla-node'] === undefined) return { type: 'unidentified', status };
  if (status === 429 || status === 503) return response;
  const clusterId = headers['flotilla-cluster'];
  return { type: 'node', clusterId: typeof clusterId === 'string' ? clusterId : '' };
}

/** A node that requires TLS counts as failed, so that a plaintext client moves on to those that still accept it. */
export function plaintextRefused({ status, body }: NodeResponse): HttpFailure | undefined {
  if (status !== errorTable.tls_required.status || !body.includes('"code":"tls_required"')) return undefined;
  const reason = "it requires TLS; use https:// and pass the cluster's ca.pem as tls.ca or --ca";
  return { ...failureOf(reason), noEffect: true, tlsFailed: true };
}
