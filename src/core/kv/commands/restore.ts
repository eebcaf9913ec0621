/**
 * The steps of a restore in one partition. `server/service/restore/` runs them in all partitions, and has the
 * overall safety argument.
 *
 * ```
 * open --close--> closed --load--> loading --seal--> sealed --commit--> committed
 *                 (clear)          (import)
 * ```
 *
 * `open` leads back from `sealed` and `committed`, and from `closed` if no key is left. A later attempt's `close` takes
 * over from any phase but `committed`.
 *
 * Safety: a step may be repeated, or arrive arbitrarily late. Each is therefore accepted only from the partition's
 * latest attempt and only in its own phase, and an attempt never returns to an earlier phase. So a late `import` cannot
 * overwrite a client's write, and a late `clear` cannot delete what its own attempt imported.
 *
 * Encoding: code | u8 step | u64 attempt, then
 *
 * ```
 * clear   to the end: u16 length | key
 * load    u32 generation
 * import  to the end: u16 length | key | u64 TTL in ms | u16 length | content type | u32 length | value
 * seal    to the end: backup id, ASCII
 * ```
 */
import { writeU16, writeU32, writeU64 } from '../../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from '../byte-reader.ts';
import type { EntryEffects } from '../entry-effects.ts';
import { writeKey } from '../operation-head.ts';
import type { RestorePhase } from '../restore-record.ts';
import type { RestoreResult } from '../types.ts';
import type { CommandSpec } from './spec.ts';

export interface ImportedKey {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string;
  /** 0 for never. */
  readonly ttlMs: number;
}

export type RestoreStep =
  /** `inspect` changes nothing and ignores the attempt. */
  | { readonly step: 'inspect' | 'close' | 'commit' | 'open' }
  | { readonly step: 'clear'; readonly keys: readonly Uint8Array[] }
  /** Requires the partition to be empty, and to have reached `generation`. */
  | { readonly step: 'load'; readonly generation: number }
  | { readonly step: 'import'; readonly records: readonly ImportedKey[] }
  | { readonly step: 'seal'; readonly backupId: string };

export type RestoreCommand = { readonly type: 'restore'; readonly attempt: number } & RestoreStep;

/** Stored by position: only append. */
const steps = ['inspect', 'close', 'clear', 'load', 'import', 'seal', 'commit', 'open'] as const;
const headBytes = 1 + 1 + 8;

export const restore: CommandSpec<RestoreCommand, RestoreResult> = {
  code: 32,
  bytes: (command) => headBytes + payloadBytes(command),
  write(body, at, command) {
    body[at + 1] = steps.indexOf(command.step);
    writeU64(body, command.attempt, at + 2);
    return writePayload(body, at + headBytes, command);
  },
  read(reader) {
    const step = steps[reader.u8()];
    if (step === undefined) throw new CommandFormatError('unknown restore step');
    const command = { type: 'restore', attempt: reader.u64(), ...readPayload(reader, step) } as const;
    reader.end('a restore step');
    return command;
  },
  keys(command) {
    if (command.step === 'import') return command.records.map(({ key }) => key);
    return command.step === 'clear' ? command.keys : [];
  },
  grows: ({ step }) => step === 'import',
  implies: () => [],
  apply(entry, command) {
    const accepted = command.step === 'close' ? close(entry, command.attempt) : advance(entry, command);
    const { generation, revision, keysBefore: keys } = entry;
    return { type: 'restore', accepted, generation, revision, keys, record: entry.restoreRecord() };
  },
};

/** Checking for keys and closing are one entry, so a client's write is either refused or prevents the restore. */
function close(entry: EntryEffects, attempt: number): boolean {
  const record = entry.restoreRecord();
  if (attempt <= record.attempt) return attempt === record.attempt && record.phase === 'closed';
  if (record.phase === 'committed') return false;
  if (record.phase === 'open' && (entry.keysBefore > 0 || entry.transactions.size > 0)) {
    // Still record the attempt, so that a late `close` of this or an earlier one is refused once the keys are gone.
    entry.setRestoreRecord({ ...record, attempt });
    return false;
  }
  const servedGeneration = record.phase === 'open' ? entry.generation : record.servedGeneration;
  entry.setRestoreRecord({ phase: 'closed', attempt, servedGeneration, backupId: '' });
  return true;
}

function advance(entry: EntryEffects, command: RestoreCommand): boolean {
  if (command.step === 'inspect') return true;
  const record = entry.restoreRecord();
  if (command.attempt !== record.attempt) return false;
  const { phase, servedGeneration } = record;
  const isEmpty = entry.keysBefore === 0;
  const enter = (next: RestorePhase, isAllowed: boolean, backupId = record.backupId): boolean => {
    if (isAllowed) entry.setRestoreRecord({ ...record, phase: next, backupId });
    return isAllowed || phase === next;
  };
  switch (command.step) {
    case 'clear':
      if (phase !== 'closed') return false;
      for (const key of command.keys) entry.delete(key);
      return true;
    case 'load': {
      // Imports produce no watch events. A new generation expires every cursor, so no watcher misses them silently.
      const isRaised = entry.generation >= command.generation && entry.generation > servedGeneration;
      return enter('loading', phase === 'closed' && isEmpty && isRaised);
    }
    case 'import':
      if (phase !== 'loading') return false;
      for (const imported of command.records) importKey(entry, imported);
      return true;
    case 'seal':
      return enter('sealed', phase === 'loading', command.backupId);
    case 'commit':
      return enter('committed', phase === 'sealed');
    default:
      return enter('open', phase === 'sealed' || phase === 'committed' || (phase === 'closed' && isEmpty));
  }
}

function importKey(entry: EntryEffects, { key, value, contentType, ttlMs }: ImportedKey): void {
  const { revision, generation } = entry;
  entry.put(key, { value, contentType, revision, generation, expiresAt: entry.expiryAfter(ttlMs) });
}

/** The size of a record in an `import`. */
export function importedBytes({ key, value, contentType }: ImportedKey): number {
  return 2 + key.length + 8 + 2 + Buffer.byteLength(contentType) + 4 + value.length;
}

function payloadBytes(command: RestoreStep): number {
  if (command.step === 'clear') return command.keys.reduce((bytes, key) => bytes + 2 + key.length, 0);
  if (command.step === 'import') return command.records.reduce((bytes, record) => bytes + importedBytes(record), 0);
  if (command.step === 'seal') return command.backupId.length;
  return command.step === 'load' ? 4 : 0;
}

function writePayload(body: Buffer, from: number, command: RestoreStep): number {
  if (command.step === 'clear') return command.keys.reduce((at, key) => writeKey(body, at, key), from);
  if (command.step === 'import') return command.records.reduce((at, record) => writeImported(body, at, record), from);
  if (command.step === 'seal') return from + body.write(command.backupId, from, 'latin1');
  return command.step === 'load' ? writeU32(body, command.generation, from) : from;
}

function writeImported(body: Buffer, from: number, { key, value, contentType, ttlMs }: ImportedKey): number {
  const ttlAt = writeKey(body, from, key);
  writeU64(body, ttlMs, ttlAt);
  const typeBytes = contentType === '' ? 0 : body.write(contentType, ttlAt + 10);
  const valueAt = writeU32(body, value.length, writeU16(body, typeBytes, ttlAt + 8) + typeBytes);
  body.set(value, valueAt);
  return valueAt + value.length;
}

function readPayload(reader: ByteReader, step: RestoreStep['step']): RestoreStep {
  switch (step) {
    case 'clear':
      return { step, keys: readToEnd(reader, readKey) };
    case 'load':
      return { step, generation: reader.u32() };
    case 'import':
      return { step, records: readToEnd(reader, readImported) };
    case 'seal': {
      const backupId = reader.rest().toString('latin1');
      if (!/^[\x21-\x7e]{1,255}$/.test(backupId)) throw new CommandFormatError('invalid backup id');
      return { step, backupId };
    }
    default:
      return { step };
  }
}

function readToEnd<Item>(reader: ByteReader, read: (reader: ByteReader) => Item): Item[] {
  const items: Item[] = [];
  while (!reader.isAtEnd()) items.push(read(reader));
  return items;
}

function readKey(reader: ByteReader): Buffer {
  const key = reader.bytes(reader.u16());
  if (key.length === 0) throw new CommandFormatError('empty key');
  return key;
}

function readImported(reader: ByteReader): ImportedKey {
  const key = readKey(reader);
  return { key, ttlMs: reader.u64(), contentType: reader.text(reader.u16()), value: reader.bytes(reader.u32()) };
}
