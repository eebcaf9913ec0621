/**
 * Asks a node to which this one has no link through a third node, so that every node gives the same view of the cluster.
 *
 * Safety: the target sees the third node as the caller. Only calls that change nothing and ignore their caller are
 * relayed, and the relay itself is not among them, so a call takes two hops at most.
 */
import { fieldsOf, isCount } from '../../base/shapes.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Caller, Rpc } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { isNodeId } from '../../network/rpc/shapes.ts';

interface RelayedCall {
  readonly to: NodeId;
  readonly kind: string;
  readonly payload: unknown;
  readonly timeoutMs: number;
}

const relayedKinds: ReadonlySet<string> = new Set([
  'status',
  'monitor.stats',
  'monitor.history',
  'monitor.events',
  'cluster.operations',
]);
/** A node of an earlier release declines, so more than one is asked. */
const relaysMax = 3;
const relayTimeoutMsMax = 60_000;

const relayRpc: Rpc<RelayedCall, unknown> = {
  name: 'status.relay',
  decodeRequest(request) {
    const { to, kind, payload = null, timeoutMs } = fieldsOf(request);
    if (!isNodeId(to) || typeof kind !== 'string' || !relayedKinds.has(kind) || !isCount(timeoutMs)) return undefined;
    return { to, kind, payload, timeoutMs: Math.min(timeoutMs, relayTimeoutMsMax) };
  },
  decodeResponse: (response) => response,
};

export function registerRelay(server: RpcRegistry, transport: Caller): void {
  server.register(relayRpc, ({ to, kind, payload, timeoutMs }) =>
    transport.request(to, kind, payload, timeoutMs).catch(() => {
      throw new Error(`${to} did not respond to the relayed call`);
    }),
  );
}

/** `detoursTo` names the nodes that may reach a peer, and none while the link to that peer works. */
export function relaying(transport: Caller, detoursTo: (peer: NodeId) => readonly NodeId[]): Caller {
  return {
    request(to, kind, payload, timeoutMs, lane) {
      const direct = transport.request(to, kind, payload, timeoutMs, lane);
      const relays = relayedKinds.has(kind) ? detoursTo(to).slice(0, relaysMax) : [];
      if (relays.length === 0) return direct;
      const relayed = relays.map((via) =>
        transport.request(via, relayRpc.name, { to, kind, payload, timeoutMs }, timeoutMs),
      );
      return Promise.any([direct, ...relayed]).catch(() => direct);
    },
  };
}
