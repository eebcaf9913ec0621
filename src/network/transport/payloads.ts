/**
 * The payload of a request or response is one msgpack value. On the main lane, both ends copy it. On the bulk lane, the
 * large final byte string is sent from the caller's memory and lent to the handler, without a copy. `Transport.request`
 * and `TransportHandlers.onRequest` define how long each side may use it.
 */
import { decode, Encoder } from '@msgpack/msgpack';
import { errorMessage } from '../../base/errors.ts';
import { checkMsgpack } from './msgpack-check.ts';
import { WireError, type WireReader } from './wire.ts';

const encoder = new Encoder({ ignoreUndefined: true });
const noBytes = Buffer.alloc(0);

/** On the wire, `tail` directly follows `head`. */
export interface EncodedPayload {
  readonly head: Uint8Array;
  /** The caller's own memory, which the socket writes from. The caller must not modify it before the response. */
  readonly tail: Uint8Array;
}

export function payloadBytes({ head, tail }: EncodedPayload): number {
  return head.length + tail.length;
}

/** Omits undefined properties. Throws for values that msgpack cannot encode: functions, cycles and symbols. */
export function encodePayload(payload: unknown): Uint8Array {
  return encoder.encode(payload);
}

/** Like `encodePayload`, without a copy. The result is valid only until the next payload is encoded. */
export function encodeTransient(payload: unknown): Uint8Array {
  return encoder.encodeSharedRef(payload);
}

/** The msgpack header that fits a byte string of any size: a type byte and a u32 length. */
const bin32 = 0xc6;
const bin32HeaderBytes = 1 + 4;
/** The encoder writes an empty byte string as a type byte and a u8 length. */
const emptyBinBytes = 1 + 1;

/** Like `encodePayload`, but does not copy a byte string that ends the payload. */
export function encodeInPlace(payload: unknown): EncodedPayload {
  const ending = splitTail(payload);
  if (ending === undefined) return { head: encodePayload(payload), tail: noBytes };
  const { withoutTail, tail } = ending;
  const encoded = encoder.encodeSharedRef(withoutTail);
  const end = encoded.length - emptyBinBytes;
  const head = Buffer.allocUnsafe(end + bin32HeaderBytes);
  head.set(encoded.subarray(0, end));
  head[end] = bin32;
  head.writeUInt32BE(tail.length, end + 1);
  return { head, tail };
}

/** Returns the payload's final byte string, and the payload with an empty one in its place. */
function splitTail(payload: unknown): { readonly withoutTail: unknown; readonly tail: Uint8Array } | undefined {
  if (payload instanceof Uint8Array) return { withoutTail: noBytes, tail: payload };
  if (typeof payload !== 'object' || payload === null || Array.isArray(payload)) return undefined;
  const [name, tail] = Object.entries(payload).at(-1) ?? [];
  if (name === undefined || !(tail instanceof Uint8Array)) return undefined;
  return { withoutTail: { ...payload, [name]: noBytes }, tail };
}

/** Decodes the rest of the frame as one msgpack value. Its byte strings are views of a copy, not of the frame. */
export function decodePayload(reader: WireReader): unknown {
  return decodeBytes(Buffer.from(reader.view(reader.remaining())));
}

/** Like `decodePayload`, but its byte strings are views of the frame. */
export function decodeInPlace(reader: WireReader): unknown {
  return decodeBytes(reader.view(reader.remaining()));
}

function decodeBytes(bytes: Buffer): unknown {
  checkMsgpack(bytes);
  try {
    return decode(bytes);
  } catch (error) {
    throw new WireError(`msgpack: ${errorMessage(error)}`);
  }
}

/** For in-memory networks: reads the caller's memory on delivery, which is as late as a socket could. */
export function copyOnArrival({ head, tail }: EncodedPayload): Buffer {
  return Buffer.concat([head, tail]);
}

/** For in-memory networks: overwrites a lent buffer, as reuse would, to expose handlers that keep a view of it. */
export function poison(bytes: Buffer): void {
  bytes.fill(0xdb);
}
