/** A peer call: its declaration, which both ends share, and the functions that make one. */
import type { GenericSchema } from 'valibot';
import type { NodeId } from '../../core/ports/ids.ts';
import type { PeerLane, Transport } from '../../core/ports/transport.ts';

/**
 * `defineRpc` in `schema.ts` derives the decoders from schemas. Only `forward` and `read.many` write them by hand,
 * for speed.
 *
 * Encoders return plain values that MessagePack carries, and may be omitted for types that already are such values.
 * Decoders receive arbitrary values from a peer, and return undefined for a malformed one.
 */
export interface Rpc<Request, Response> {
  /** The request kind on the wire. A released name never changes. */
  readonly name: string;
  /** Default: main. The bytes of a bulk request are valid only until its handler settles. */
  readonly lane?: PeerLane;
  readonly encodeRequest?: (request: Request) => unknown;
  readonly decodeRequest: (payload: unknown) => Request | undefined;
  readonly encodeResponse?: (response: Response) => unknown;
  readonly decodeResponse: (payload: unknown, request: Request) => Response | undefined;
  /** The reply to a malformed request. Default: `{ type: 'malformed' }`, which is no valid response to any call. */
  readonly malformedReply?: Response;
  /** Replaces the handler once the node is shutting down. Omit it if the handler starts no work. */
  readonly shutdownReply?: (request: Request) => Response;
}

/** Checks any value from a peer, and yields a `Message`. */
export type Schema<Message = unknown> = GenericSchema<unknown, Message>;

export type Caller = Pick<Transport, 'request'>;

/** Resolves with undefined if the response is malformed. Rejects with the transport's `RequestFailure`. */
export async function call<Request, Response>(
  transport: Caller,
  to: NodeId,
  rpc: Rpc<Request, Response>,
  request: NoInfer<Request>,
  timeoutMs: number,
): Promise<Response | undefined> {
  const payload = rpc.encodeRequest === undefined ? request : rpc.encodeRequest(request);
  return rpc.decodeResponse(await transport.request(to, rpc.name, payload, timeoutMs, rpc.lane), request);
}

/** Like `call`, but resolves with undefined after any failure. The peer may have acted on the request nonetheless. */
export function tryCall<Request, Response>(
  transport: Caller,
  to: NodeId,
  rpc: Rpc<Request, Response>,
  request: NoInfer<Request>,
  timeoutMs: number,
): Promise<Response | undefined> {
  return call(transport, to, rpc, request, timeoutMs).catch(() => undefined);
}
