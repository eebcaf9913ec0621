/**
 * Declares a peer call with two Valibot schemas, which give both the types of its messages and their checks.
 * `fields.ts` has the common parts.
 *
 * A schema only decodes. The sender's object goes on the wire as it is, unless the call has an encoder. `v.object`
 * drops the fields that it does not list, so a newer peer may add some.
 */
import * as v from 'valibot';
import { none } from './fields.ts';
import type { Rpc, Schema } from './rpc.ts';

/** The message that a schema yields. */
export type Infer<Of extends Schema> = DeepReadonly<v.InferOutput<Of>>;

/** A value with `encode`, such as `KeyRanges`, is an instance of a class, whose private fields a mapped type drops. */
type Leaf = string | number | boolean | Uint8Array | ReadonlyMap<unknown, unknown> | { encode(): unknown };

type DeepReadonly<Value> = Value extends Leaf
  ? Value
  : Value extends object
    ? { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> }
    : Value;

interface RpcOptions<Request, Response> extends Omit<Rpc<Request, Response>, 'decodeRequest' | 'decodeResponse'> {
  /** A response for which this returns false counts as malformed. */
  readonly isResponseTo?: (response: Response, request: Request) => boolean;
}

export function defineRpc<Request extends Schema, Response extends Schema>(
  definition: { request: Request; response: Response } & RpcOptions<Infer<NoInfer<Request>>, Infer<NoInfer<Response>>>,
): Rpc<Infer<Request>, Infer<Response>> {
  const { request: requestSchema, response: responseSchema, isResponseTo, ...rest } = definition;
  return {
    ...rest,
    decodeRequest: (payload) => decode(requestSchema, payload) as Infer<Request> | undefined,
    decodeResponse(payload, request) {
      const response = decode(responseSchema, payload) as Infer<Response> | undefined;
      return response !== undefined && isResponseTo?.(response, request) === false ? undefined : response;
    },
  };
}

/** Declares a call whose response carries nothing. A malformed request is ignored. */
export function defineNotification<Request extends Schema>(
  name: string,
  request: Request,
  encodeRequest?: (request: Infer<NoInfer<Request>>) => unknown,
): Rpc<Infer<Request>, null> {
  return defineRpc({ name, request, response: none, malformedReply: null, ...(encodeRequest && { encodeRequest }) });
}

/** Otherwise Valibot would describe every wrong item of a long list. */
const stopAtFirstIssue = { abortEarly: true };

/** Returns undefined if the payload is malformed. */
export function decode<Message>(schema: Schema<Message>, payload: unknown): Message | undefined {
  const result = v.safeParse(schema, payload, stopAtFirstIssue);
  return result.success ? result.output : undefined;
}
