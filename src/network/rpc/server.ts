/** Dispatches the requests of peers to the handlers that subsystems have registered. */
import { assert } from '../../base/assert.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { PeerLane } from '../../core/ports/transport.ts';
import { unknownCallReason } from '../../core/ports/failure-reasons.ts';
import type { Rpc } from './rpc.ts';

export type Handler<Request, Response> = (request: Request, from: NodeId) => Response | Promise<Response>;

export interface RpcRegistry {
  register<Request, Response>(rpc: Rpc<Request, Response>, handler: NoInfer<Handler<Request, Response>>): void;
}

interface RpcRoute {
  readonly lane: PeerLane | undefined;
  readonly serve: (payload: unknown, from: NodeId) => unknown;
}

export class RpcServer implements RpcRegistry {
  readonly #routes = new Map<string, RpcRoute>();
  readonly #unknownReason: string | undefined;
  #inFlight = 0;
  #draining = false;
  #onDrained: () => void = () => undefined;

  /** A node that serves only some calls for now passes the reason with which it rejects the others. */
  constructor(unknownReason?: string) {
    this.#unknownReason = unknownReason;
  }

  register<Request, Response>(rpc: Rpc<Request, Response>, handler: NoInfer<Handler<Request, Response>>): void {
    assert(!this.#routes.has(rpc.name), `the peer call ${rpc.name} is registered twice`);
    const { malformedReply, shutdownReply, encodeResponse = (response): unknown => response } = rpc;
    const serve = (payload: unknown, from: NodeId): unknown => {
      const request = rpc.decodeRequest(payload);
      if (request === undefined) {
        return malformedReply === undefined ? { type: 'malformed' } : encodeResponse(malformedReply);
      }
      const response = this.#draining && shutdownReply !== undefined ? shutdownReply(request) : handler(request, from);
      return response instanceof Promise ? response.then(encodeResponse) : encodeResponse(response);
    };
    this.#routes.set(rpc.name, { lane: rpc.lane, serve });
  }

  /** Implements `TransportHandlers.onRequest`. Rejects an unknown kind, which a newer peer may send. */
  async onRequest(from: NodeId, kind: string, payload: unknown, lane: PeerLane): Promise<unknown> {
    this.#inFlight += 1;
    try {
      return await this.dispatch(from, kind, payload, lane);
    } finally {
      this.#inFlight -= 1;
      if (this.#inFlight === 0) this.#onDrained();
    }
  }

  /** Returns the encoded response, or a promise of it if the handler is asynchronous. `drain` does not wait for it. */
  dispatch(from: NodeId, kind: string, payload: unknown, lane: PeerLane): unknown {
    const route = this.#routes.get(kind);
    // Safety: the bulk lane reuses a request's memory, which only the handlers of bulk calls expect.
    if (lane === 'bulk' && route?.lane !== 'bulk') {
      throw new Error(`the bulk lane accepts only bulk calls, not ${JSON.stringify(kind)}`);
    }
    if (route === undefined) throw new Error(this.#unknownReason ?? unknownCallReason(kind));
    return route.serve(payload, from);
  }

  /** Switches to the shutdown replies. Resolves once no request is in flight. */
  drain(): Promise<void> {
    this.#draining = true;
    return new Promise((resolve) => {
      this.#onDrained = resolve;
      if (this.#inFlight === 0) resolve();
    });
  }
}
