/** Counts the messages and bytes of each kind that each simulated node sends and receives. */
import { fieldsOf } from '../../../../src/base/shapes.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { messageBytes } from '../../../../src/network/transport/messages.ts';
import { encodePayload } from '../../../../src/network/transport/payloads.ts';
import type { NodeTransport, TransportBinding } from '../../../../src/server/node/parts.ts';

export interface Load {
  readonly messages: number;
  readonly bytes: number;
}

/** A kind is a type of Raft message or of peer call, together with its responses. */
export type LoadByKind = Readonly<Record<string, Load>>;

export const raftPrefix = 'raft ';

/** Excludes frame headers, and pings, which the simulated network does not send. */
export class TrafficMeter {
  readonly #loads = new Map<NodeId, Map<string, Load>>();

  reset(): void {
    this.#loads.clear();
  }

  /** The node's rates, if the last reset was `seconds` ago. */
  perSecond(nodeId: NodeId, seconds: number): LoadByKind {
    const rates: Record<string, Load> = {};
    for (const [kind, { messages, bytes }] of this.#loads.get(nodeId) ?? []) {
      rates[kind] = { messages: messages / seconds, bytes: bytes / seconds };
    }
    return rates;
  }

  countResponses(nodeId: NodeId, binding: TransportBinding): TransportBinding {
    const { handlers } = binding;
    return {
      ...binding,
      handlers: {
        ...handlers,
        onRequest: async (from, name, payload, lane) => {
          const response = await handlers.onRequest(from, name, payload, lane);
          this.#count([nodeId, from], kindOfCall(name, payload), encodePayload(response).length);
          return response;
        },
      },
    };
  }

  countSent(nodeId: NodeId, transport: NodeTransport): NodeTransport {
    return {
      ...transport,
      send: (to, partition, message) => {
        this.#count([nodeId, to], raftPrefix + message.type.replace(/Request|Response/, ''), messageBytes(message));
        transport.send(to, partition, message);
      },
      request: (to, name, payload, ...rest) => {
        this.#count([nodeId, to], kindOfCall(name, payload), encodePayload(payload).length + name.length);
        return transport.request(to, name, payload, ...rest);
      },
    };
  }

  #count(ends: readonly NodeId[], kind: string, bytes: number): void {
    for (const nodeId of ends) {
      const kinds = this.#loads.get(nodeId) ?? new Map<string, Load>();
      this.#loads.set(nodeId, kinds);
      const before = kinds.get(kind) ?? { messages: 0, bytes: 0 };
      kinds.set(kind, { messages: before.messages + 1, bytes: before.bytes + bytes });
    }
  }
}

function kindOfCall(name: string, payload: unknown): string {
  return name === 'forward' ? `${name} ${String(fieldsOf(payload)['type'])}` : name;
}

export function totalOf(kinds: LoadByKind): Load {
  let messages = 0;
  let bytes = 0;
  for (const load of Object.values(kinds)) {
    messages += load.messages;
    bytes += load.bytes;
  }
  return { messages, bytes };
}
