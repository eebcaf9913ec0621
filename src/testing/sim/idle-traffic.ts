/** Counts the messages and bytes of each kind that nodes send. See `idle-world.ts`. */
import type { NodeTransport, TransportBinding } from '../../server/node/composition.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { messageBytes } from '../../network/transport/messages.ts';
import { encodePayload } from '../../network/transport/payloads.ts';

export interface Load {
  readonly messages: number;
  readonly bytes: number;
}

/** All Raft messages are one kind. Each type of peer request is another, which includes its responses. */
export type LoadByKind = ReadonlyMap<string, Load>;

export const raftKind = 'raft';

/** Excludes frame headers and the transport's pings, whose number depends only on the number of peers. */
export class TrafficMeter {
  readonly #sent = new Map<NodeId, Map<string, Load>>();

  reset(): void {
    this.#sent.clear();
  }

  sent(nodeId: NodeId): LoadByKind {
    return this.#sent.get(nodeId) ?? new Map<string, Load>();
  }

  countResponses(nodeId: NodeId, binding: TransportBinding): TransportBinding {
    const { handlers } = binding;
    return {
      ...binding,
      handlers: {
        ...handlers,
        onRequest: async (from, kind, payload, lane) => {
          const response = await handlers.onRequest(from, kind, payload, lane);
          this.#count(nodeId, kind, encodePayload(response).length);
          return response;
        },
      },
    };
  }

  countSent(nodeId: NodeId, transport: NodeTransport): NodeTransport {
    return {
      ...transport,
      send: (to, partition, message) => {
        this.#count(nodeId, raftKind, messageBytes(message));
        transport.send(to, partition, message);
      },
      request: (to, kind, payload, ...rest) => {
        this.#count(nodeId, kind, encodePayload(payload).length + kind.length);
        return transport.request(to, kind, payload, ...rest);
      },
    };
  }

  #count(nodeId: NodeId, kind: string, bytes: number): void {
    const kinds = this.#sent.get(nodeId) ?? new Map<string, Load>();
    this.#sent.set(nodeId, kinds);
    const before = kinds.get(kind) ?? { messages: 0, bytes: 0 };
    kinds.set(kind, { messages: before.messages + 1, bytes: before.bytes + bytes });
  }
}

export function totalOf(kinds: LoadByKind): Load {
  let messages = 0;
  let bytes = 0;
  for (const load of kinds.values()) {
    messages += load.messages;
    bytes += load.bytes;
  }
  return { messages, bytes };
}
