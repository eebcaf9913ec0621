/**
 * Derives watch events from log entries, so that they survive a restart without being stored twice.
 *
 * Most entries do what they say. A change record is stored only for one that does not: a condition failed, a key was
 * absent or expired, the command was a retry, or it computed a value. The record lists the changes that did happen.
 * This format is final. Integers are big-endian.
 *
 * ```
 * u8 version, then for each change: u8 type | u16 key length | key | the fields of the type
 *
 * 1 put       u16 position of the operation that holds the value; in a transaction `then` precedes `otherwise`
 * 2 delete
 * 3 expire
 * 4 computed  u16 content type length | content type | u32 value length | value          (version 2)
 * ```
 *
 * In version 3, `u32 generation | u64 revision` follows the version byte. The changes then have that version, which is
 * of the entry that prepared their transaction.
 *
 * Version 2 is written only for a computed value, so a node without such commands in its log can still be downgraded.
 */
import { asBuffer, writeU16, writeU32 } from '../../base/bytes.ts';
import { ByteReader, CommandFormatError } from './byte-reader.ts';
import { decodeCommand, type DecodedCommand } from './command.ts';
import type { Operation } from './commands/operation.ts';
import type { ImpliedChange } from './commands/spec.ts';
import { anyCommand, type Command } from './commands/table.ts';
import { readVersion, versionBytes, writeKey, writeVersion } from './operation-head.ts';
import { revisionOf, type Version } from './revision.ts';
import type { StateEvent } from './types.ts';

/** A change to a key, as watchers receive it. */
export type Change =
  | {
      readonly type: 'put';
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      /** Empty for `application/octet-stream`. */
      readonly contentType: string;
      readonly revision: number;
      readonly generation: number;
    }
  | {
      readonly type: 'delete' | 'expire';
      readonly key: Uint8Array;
      readonly revision: number;
      readonly generation: number;
    };

type RecordedChange =
  | (ImpliedChange & { readonly type: Change['type'] })
  | { readonly type: 'computed'; readonly key: Uint8Array; readonly value: Uint8Array; readonly contentType: string };

const versionMax = 3;
const codes = { put: 1, delete: 2, expire: 3, computed: 4 } as const;
const types: readonly (RecordedChange['type'] | undefined)[] = [undefined, 'put', 'delete', 'expire', 'computed'];

/** The change record for a command that produced these events. Undefined if the entry alone shows them. */
export function changesToKeep(
  command: Command,
  events: readonly StateEvent[],
  prepared?: Version,
): Uint8Array | undefined {
  if (isPlainWrite(command, events)) return undefined;
  const actual = actualChanges(command, events);
  return areSame(actual, impliedChanges(command)) ? undefined : encode(actual, prepared);
}

/** Keys and values are views of `body` and `kept`. Throws a CommandFormatError if either is malformed. */
export function changesOf(
  { index, body }: { readonly index: number; readonly body: Uint8Array },
  kept: Uint8Array | undefined,
  revisionBase = 0,
  { command, stamp }: DecodedCommand = decodeCommand(asBuffer(body)),
): readonly Change[] {
  const { changes, prepared } = kept === undefined ? { changes: impliedChanges(command) } : decode(asBuffer(kept));
  const { generation } = prepared ?? stamp;
  const revision = prepared?.revision ?? revisionOf(generation, revisionBase + index);
  const operations = operationsOf(command);
  return changes.map((change): Change => {
    const { type, key } = change;
    if (type === 'delete' || type === 'expire') return { type, key, revision, generation };
    const source = type === 'computed' ? change : operations[change.operation];
    if (source?.type !== 'put' && source?.type !== 'computed') {
      throw new CommandFormatError('a change record refers to an operation that is not a put');
    }
    return { type: 'put', key, value: source.value, contentType: source.contentType, revision, generation };
  });
}

/**
 * Recognizes the common case without comparing keys: only puts and deletes, and an event for each.
 *
 * Safety: apart from expiries, an entry has at most one event for a key, and only for a key that it wrote. So with as
 * many events as operations, each operation had a key of its own and took effect.
 */
function isPlainWrite(command: Command, events: readonly StateEvent[]): boolean {
  if (command.type === 'put' || command.type === 'delete') {
    return events.length === 1 && events[0]?.type === command.type;
  }
  if (command.type === 'two_phase') return command.step === 'commit' && isPlainWrite(command.share, events);
  if (command.type === 'transaction' ? command.otherwise.length > 0 : command.type !== 'batch') return false;
  const operations = operationsOf(command);
  return (
    events.length === operations.length &&
    operations.every(({ type }) => type === 'put' || type === 'delete') &&
    events.every(({ type }) => type !== 'expire')
  );
}

/** The operations whose values a change record can refer to. */
export function operationsOf(command: Command): readonly Operation[] {
  if (command.type === 'batch') return command.items.map(({ operation }) => operation);
  if (command.type === 'transaction') return [...command.then, ...command.otherwise];
  if (command.type === 'two_phase' && command.step === 'commit') return operationsOf(command.share);
  return command.type === 'put' ? [command] : [];
}

/** The last implied change of each key, in order of first access, as `EntryEffects` reports them. */
function impliedChanges(command: Command): readonly RecordedChange[] {
  const byKey = new Map<string, ImpliedChange>();
  for (const change of anyCommand.implies(command)) {
    const name = nameOf(change.key);
    if (change.type !== 'none' || !byKey.has(name)) byKey.set(name, change);
  }
  return [...byKey.values()].flatMap(({ type, key, operation }) => (type === 'none' ? [] : [{ type, key, operation }]));
}

function actualChanges(command: Command, events: readonly StateEvent[]): readonly RecordedChange[] {
  const puts = new Map<string, number[]>();
  const operations = operationsOf(command);
  for (const [at, { type, key }] of operations.entries()) {
    if (type === 'put') puts.set(nameOf(key), [...(puts.get(nameOf(key)) ?? []), at]);
  }
  return events.map((event): RecordedChange => {
    const { key } = event;
    if (event.type !== 'put') return { type: event.type, key, operation: 0 };
    const { value, contentType } = event.record;
    // Any put with the same content will do.
    const operation = puts.get(nameOf(key))?.findLast((at) => {
      const put = operations[at];
      return put?.type === 'put' && put.contentType === contentType && Buffer.compare(put.value, value) === 0;
    });
    return operation === undefined ? { type: 'computed', key, value, contentType } : { type: 'put', key, operation };
  });
}

function areSame(actual: readonly RecordedChange[], implied: readonly RecordedChange[]): boolean {
  return (
    actual.length === implied.length &&
    actual.every((change, at) => {
      const other = implied[at];
      if (change.type === 'computed' || other?.type !== change.type) return false;
      return other.operation === change.operation && Buffer.compare(other.key, change.key) === 0;
    })
  );
}

function encode(changes: readonly RecordedChange[], prepared: Version | undefined): Uint8Array {
  const kept = Buffer.allocUnsafe(
    changes.reduce((bytes, change) => bytes + encodedBytes(change), prepared ? 1 + versionBytes : 1),
  );
  let at = kept.writeUInt8(prepared ? 3 : changes.some(({ type }) => type === 'computed') ? 2 : 1, 0);
  if (prepared !== undefined) at = writeVersion(kept, at, prepared);
  for (const change of changes) {
    at = writeKey(kept, kept.writeUInt8(codes[change.type], at), change.key);
    if (change.type === 'put') at = writeU16(kept, change.operation, at);
    if (change.type !== 'computed') continue;
    const contentTypeBytes = kept.write(change.contentType, at + 2);
    at = writeU32(kept, change.value.length, writeU16(kept, contentTypeBytes, at) + contentTypeBytes);
    kept.set(change.value, at);
    at += change.value.length;
  }
  return kept;
}

function encodedBytes(change: RecordedChange): number {
  const head = 1 + 2 + change.key.length;
  if (change.type === 'computed') return head + 2 + Buffer.byteLength(change.contentType) + 4 + change.value.length;
  return head + (change.type === 'put' ? 2 : 0);
}

function decode(kept: Buffer): {
  readonly changes: readonly RecordedChange[];
  readonly prepared?: Version | undefined;
} {
  const reader = new ByteReader(kept);
  const version = reader.u8();
  if (version < 1 || version > versionMax) {
    throw new CommandFormatError(`unsupported change record version ${version}: this node supports 1 to ${versionMax}`);
  }
  const prepared = version === 3 ? readVersion(reader) : undefined;
  const changes: RecordedChange[] = [];
  while (!reader.isAtEnd()) {
    const type = types[reader.u8()];
    if (type === undefined || (type === 'computed' && version < 2)) {
      throw new CommandFormatError('a change of an unknown type');
    }
    const key = reader.bytes(reader.u16());
    if (type !== 'computed') changes.push({ type, key, operation: type === 'put' ? reader.u16() : 0 });
    else changes.push({ type, key, contentType: reader.text(reader.u16()), value: reader.bytes(reader.u32()) });
  }
  return { changes, prepared };
}

function nameOf(key: Uint8Array): string {
  return asBuffer(key).toString('latin1');
}
