/** A valid peer message, with the codec of its call and direction. */
import type { Rpc } from '../../../src/network/rpc/rpc.ts';

export interface Sample {
  readonly name: string;
  readonly message: unknown;
  readonly encode: (message: unknown) => unknown;
  readonly decode: (payload: unknown) => unknown;
}

const plain = (message: unknown): unknown => message;

/** The messages are untyped, so that they need no branded ids. The test checks that each survives a round trip. */
export function samplesOf<Request, Response>(
  typed: Rpc<Request, Response>,
  request: unknown,
  ...responses: unknown[]
): Sample[] {
  const {
    name,
    encodeRequest = plain,
    decodeRequest,
    encodeResponse = plain,
    decodeResponse,
  } = typed as Rpc<unknown, unknown>;
  return [
    { name: `${name} request`, message: request, encode: encodeRequest, decode: decodeRequest },
    ...responses.map((message) => ({
      name: `${name} response`,
      message,
      encode: encodeResponse,
      decode: (payload: unknown) => decodeResponse(payload, request),
    })),
  ];
}
