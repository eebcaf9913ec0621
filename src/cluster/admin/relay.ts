/**
 * Asks a node to which this one has no link, or only a slow one, through a third node, so that every node gives the same
 * view of the cluster.
 *
 * Safety: the target sees the third node as the caller. Only calls that change nothing and ignore their caller are
 * relayed, and the relay itself is not among them, so a call takes two hops at most.
 */
import * as v from 'valibot';
import type { Clock } from '../../base/clock.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import * as field from '../../network/rpc/fields.ts';
import type { Caller } from '../../network/rpc/rpc.ts';
import { defineRpc } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';

const relayedKinds: ReadonlySet<string> = new Set([
  'status',
  'monitor.stats',
  'monitor.history',
  'monitor.events',
  'stop.intent',
]);
/** A relay may not reach the peer either, so more than one is asked. */
const relaysMax = 3;
const relayTimeoutMsMax = 60_000;

const relayRpc = defineRpc({
  name: 'status.relay',
  request: v.object({
    to: field.nodeId,
    kind: v.picklist([...relayedKinds]),
    payload: v.optional(v.unknown(), null),
    timeoutMs: field.countCutTo(relayTimeoutMsMax),
  }),
  response: v.unknown(),
});

export function registerRelay(server: RpcRegistry, transport: Caller): void {
  server.register(relayRpc, ({ to, kind, payload, timeoutMs }) =>
    transport.request(to, kind, payload, timeoutMs).catch(() => {
      throw new Error(`${to} did not respond to the relayed call`);
    }),
  );
}

export interface RelayingPorts {
  readonly transport: Caller & Pick<Transport, 'linked' | 'roundTripMs'>;
  readonly clock: Pick<Clock, 'after'>;
  /** The nodes that may reach a peer. */
  readonly detoursTo: (peer: NodeId) => readonly NodeId[];
}

/** A linked peer first gets its round trip and half of the remaining time. Its link may be busy with a long frame. */
export function relaying({ transport, clock, detoursTo }: RelayingPorts): Caller {
  return {
    request(to, kind, payload, timeoutMs, lane) {
      const direct = transport.request(to, kind, payload, timeoutMs, lane);
      if (!relayedKinds.has(kind)) return direct;
      const withRelays = (withinMs: number): Promise<unknown> => {
        const call = { to, kind, payload, timeoutMs: withinMs };
        const relays = detoursTo(to).slice(0, relaysMax);
        const relayed = relays.map((via) => transport.request(via, relayRpc.name, call, withinMs));
        return Promise.any([direct, ...relayed]).catch(() => direct);
      };
      if (!transport.linked(to)) return withRelays(timeoutMs);
      const leftMs = Math.floor(Math.max(0, timeoutMs - (transport.roundTripMs(to) ?? 0)) / 2);
      if (leftMs === 0) return direct;
      return new Promise((resolve) => {
        const cancel = clock.after(timeoutMs - leftMs, () => resolve(withRelays(leftMs)));
        const onSettled = (): void => {
          cancel();
          resolve(direct);
        };
        direct.then(onSettled, onSettled);
      });
    },
  };
}
