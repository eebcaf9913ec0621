/**
 * The parts that the schemas of peer calls share. Import them as `field`, beside Valibot's `v`.
 *
 * | Field                        | If it is absent        | If it is malformed     |
 * |------------------------------|------------------------|------------------------|
 * | `field.count`                | the message is refused | the message is refused |
 * | `v.optional(field.count)`    | undefined              | the message is refused |
 * | `field.lenient(field.count)` | undefined              | undefined              |
 * | `field.flag`                 | false                  | false                  |
 *
 * Put `v.fallback` outside `v.pipe`: inside, the fallback of an absent field skips the rest of the pipe.
 */
import * as v from 'valibot';
import { isCount, isFields, type Fields } from '../../base/shapes.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { LogIndex, ReplicaId, Term } from '../../core/raft/types.ts';
import type { Schema } from './rpc.ts';
import { isBytes, isNodeId, isPartitionId } from './shapes.ts';

/** An integer from 0 to 2^53 - 1. */
export const count = v.custom<number>(isCount);
export const positiveCount = v.pipe(count, v.minValue(1));
/** A time that `Date` can represent. */
export const wallMs = v.pipe(count, v.maxValue(8.64e15));
export const finite = v.pipe(v.number(), v.finite());
/** A finite number that is not negative. */
export const amount = v.pipe(finite, v.minValue(0));
/** Unlike `v.number`, it accepts NaN, so a ratio of 0 to 0 does not invalidate its message. */
export const float = v.custom<number>((value) => typeof value === 'number');
export const bytes = v.custom<Uint8Array>(isBytes);
export const texts = v.array(v.string());

export const nodeId = v.custom<NodeId>(isNodeId);
export const nodeIds = v.array(nodeId);
export const partitionId = v.custom<PartitionId>(isPartitionId);
export const replicaId = v.custom<ReplicaId>(isCount);
export const term = v.custom<Term>(isCount);
export const logIndex = v.custom<LogIndex>(isCount);
/** A cluster id, or the nonce of a node's start. */
export const hex32 = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/));
export const leaderHint = v.object({ nodeId, term });

export const issuedReplicaId = v.pipe(
  replicaId,
  v.check((id) => id >= 1 && id <= 0xffff_ffff),
);

/** The fields of `BetweenReplicas`, to be spread into a request. */
export const betweenReplicas = {
  partition: v.pipe(
    partitionId,
    v.check((id) => id < 0xffff_ffff),
  ),
  from: issuedReplicaId,
  to: issuedReplicaId,
  /** The term in which the sender leads. */
  term: v.custom<Term>((value) => v.is(positiveCount, value)),
  index: v.custom<LogIndex>((value) => v.is(positiveCount, value)),
};

/** Null, whatever the peer sent. It is the request of a call without arguments. */
export const none = v.fallback(v.null(), null);
/** Any map, with all of its fields. */
export const anyFields = v.custom<Fields>(isFields);
/** False unless the peer sent true. */
export const flag = v.fallback(v.boolean(), false);
/** Undefined unless the peer sent true. */
export const mark = lenient(v.literal(true));

/** An optional field that counts as absent if it is malformed. With `v.optional`, the whole message would be. */
export function lenient<Of extends Schema>(schema: Of): v.OptionalSchema<Of, undefined> {
  return v.fallback(v.optional(schema), undefined);
}

/** Like `v.optional`, for a type that has the property even if it is undefined. */
export function absentAsUndefined<Value>(schema: Schema<Value>): Schema<Value | undefined> {
  return v.optional(schema, () => undefined);
}

/** Like `lenient`, for a type that has the property even if it is undefined. */
export function orUndefined<Value>(schema: Schema<Value>): Schema<Value | undefined> {
  return v.fallback(v.optional(schema), () => undefined);
}

/** Null if the value is absent or malformed. */
export function orNull<Value>(schema: Schema<Value>): Schema<Value | null> {
  return v.fallback(v.nullable(schema), null);
}

/** A required field whose encoder sends null in place of undefined, which MessagePack lacks. */
export function nullAsUndefined<Value>(schema: Schema<Value>): Schema<Value | undefined> {
  return v.pipe(
    v.nullable(schema),
    v.transform((value) => value ?? undefined),
  );
}

/** A list that omits its malformed items, such as those of a kind that only a newer release knows. */
export function validItems<Item>(item: Schema<Item>): Schema<Item[]> {
  return v.pipe(
    v.array(lenient(item)),
    v.transform((items) => items.filter((one) => one !== undefined)),
  );
}

/** A map with any keys. `v.record` would also accept a list or bytes. */
export function mapOf<Value>(value: Schema<Value>): Schema<Record<string, Value>> {
  return v.custom<Record<string, Value>>((map) => isFields(map) && Object.values(map).every((one) => v.is(value, one)));
}

/** Accepts any text as one of the names, because a later release may add some that this node only displays. */
export function anyName<Name extends string>(): Schema<Name> {
  return v.custom<Name>((value) => typeof value === 'string');
}

/** Lowers a larger count to `max`. */
export function countCutTo(max: number): Schema<number> {
  return v.pipe(count, v.toMaxValue(max));
}

/** Keeps the start of a long text. */
export function textCutTo(charactersMax: number): Schema<string> {
  return v.pipe(
    v.string(),
    v.transform((text) => text.slice(0, charactersMax)),
  );
}

/**
 * Checks a value but yields the original, with its unknown fields and its order of keys. It suits a value that this
 * node passes on to another. The schema must have no defaults and no transformations, which would not be applied.
 */
export function asSent<Message>(schema: Schema<Message>): Schema<Message> {
  return v.custom<Message>((value) => v.is(schema, value));
}

/** A part that is also stored or forwarded, and so has a decoder, which returns undefined if it is malformed. */
export function decodedBy<Part>(decodePart: (value: unknown) => Part | undefined): Schema<Part> {
  return v.nonOptional(v.pipe(v.unknown(), v.transform(decodePart))) as Schema<Part>;
}
