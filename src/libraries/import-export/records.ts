/** Decodes one record of each format. A field that is unknown is an error, because ignoring it could lose data. */
import { explainDuration, parseTtl, ttlMsMax } from '../../api/ttl.ts';
import { parseIsoTime } from '../../base/iso-time.ts';
import type { Fields } from '../../base/shapes.ts';
import { InputError, quoted } from './input-error.ts';

export interface DecodedRecord {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly contentType?: string | undefined;
  /** Counts from the moment of the import, or in a backup from when that was taken. */
  readonly ttlMs?: number | undefined;
  /** In ms since 1970. Never set together with `ttlMs`. */
  readonly expiresAt?: number | undefined;
  /** An attribute of the source's key that Flotilla cannot store. */
  readonly dropped?: 'lease' | 'flags' | undefined;
}

export type RecordFormat = 'flotilla' | 'etcd' | 'consul';

/** Each throws an `InputError` without a place. */
export const decoders: Readonly<Record<RecordFormat, (fields: Fields) => DecodedRecord>> = {
  flotilla: decodeFlotilla,
  etcd: decodeEtcd,
  consul: decodeConsul,
};

const empty = Buffer.alloc(0);

/** The highest values of the settings with these names. Anything longer is not even sent to the cluster. */
const keyBytesMax = 64 * 1024;
const contentTypeBytesMax = 4 * 1024;
const durationCharactersMax = 100;

const flotillaFields = ['key', 'keyBase64', 'value', 'valueBase64', 'contentType', 'ttlMs', 'ttl', 'expiresAt'];
/** `scan --json` and `get --json` print these too. */
const flotillaIgnored = ['revision', 'etag', 'stalenessMs'];

function decodeFlotilla(fields: Fields): DecodedRecord {
  checkNames(fields, flotillaFields, flotillaIgnored);
  const key = checkedKey(textOrBase64(fields, 'key'));
  const value = textOrBase64(fields, 'value');
  if (value === undefined) {
    throw new InputError('The record has no "value" or "valueBase64". Output of --keys-only cannot be imported.');
  }
  const ttlMs = fields['ttlMs'] ?? undefined;
  const ttl = fields['ttl'] ?? undefined;
  const expiresAt = fields['expiresAt'] ?? undefined;
  if ([ttlMs, ttl, expiresAt].filter((one) => one !== undefined).length > 1) {
    throw new InputError('Use only one of "ttlMs", "ttl" and "expiresAt".');
  }
  return {
    key,
    value,
    contentType: contentTypeOf(fields['contentType'] ?? undefined),
    ttlMs: ttl === undefined ? millisecondsOf(ttlMs) : durationOf(ttl),
    expiresAt: timeOf(expiresAt),
  };
}

/** etcd omits empty and zero fields. Its ids have 64 bits and lose digits here, but only a test for zero is needed. */
function decodeEtcd(fields: Fields): DecodedRecord {
  checkNames(fields, ['key', 'value', 'lease'], ['create_revision', 'mod_revision', 'version']);
  const key = checkedKey(base64Of(fields, 'key'));
  return { key, value: base64Of(fields, 'value') ?? empty, dropped: isNonZero(fields, 'lease') ? 'lease' : undefined };
}

/** A folder is an ordinary key that ends with a slash. Only Consul Enterprise writes `namespace` and `partition`. */
function decodeConsul(fields: Fields): DecodedRecord {
  checkNames(fields, ['key', 'value', 'flags'], ['namespace', 'partition']);
  const key = checkedKey(textOf(fields, 'key'));
  return { key, value: base64Of(fields, 'value') ?? empty, dropped: isNonZero(fields, 'flags') ? 'flags' : undefined };
}

function checkNames(fields: Fields, used: readonly string[], ignored: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !used.includes(name) && !ignored.includes(name));
  if (unknown !== undefined) throw new InputError(`Unknown field ${quoted(unknown)}. Expected ${used.join(', ')}.`);
}

function checkedKey(key: Buffer | undefined): Buffer {
  if (key === undefined) throw new InputError('The record has no "key".');
  if (key.length === 0) throw new InputError('The key is empty.');
  if (key.length > keyBytesMax) throw new InputError(`The key ${quoted(key)} is longer than any cluster accepts.`);
  return key;
}

function textOrBase64(fields: Fields, name: 'key' | 'value'): Buffer | undefined {
  const text = textOf(fields, name);
  // A name that is built for each record would have to be hashed for each lookup.
  const bytes = base64Of(fields, name === 'key' ? 'keyBase64' : 'valueBase64');
  if (text === undefined || bytes === undefined) return text ?? bytes;
  throw new InputError(`Use either "${name}" or "${name}Base64", not both.`);
}

function textOf(fields: Fields, name: string): Buffer | undefined {
  const text = stringOf(fields, name);
  if (text === undefined) return undefined;
  // `Buffer.from` would store U+FFFD instead.
  if (/\p{Surrogate}/u.test(text))
    throw new InputError(`"${name}" is not valid Unicode: it has an unpaired surrogate.`);
  return Buffer.from(text);
}

/** Node skips characters that are not base64, so the text is compared with its bytes encoded again. */
function base64Of(fields: Fields, name: string): Buffer | undefined {
  const text = stringOf(fields, name);
  if (text === undefined) return undefined;
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') === text) return bytes;
  throw new InputError(`"${name}" must be standard base64 with padding.`);
}

/** Null counts as absent, as it does after `jq '{key, value}'`. */
function stringOf(fields: Fields, name: string): string | undefined {
  const text = fields[name] ?? undefined;
  if (text === undefined || typeof text === 'string') return text;
  throw new InputError(`"${name}" must be a string. Put it in quotes.`);
}

function contentTypeOf(type: unknown): string | undefined {
  if (typeof type === 'string' && type.length > contentTypeBytesMax) {
    throw new InputError('"contentType" is longer than any cluster accepts.');
  }
  if (type === undefined || (typeof type === 'string' && /^[\t\x20-\x7e\x80-\xff]*$/.test(type))) return type;
  throw new InputError('"contentType" must be a string that an HTTP header can carry, such as "text/plain".');
}

function millisecondsOf(ms: unknown): number | undefined {
  if (ms === undefined || (typeof ms === 'number' && Number.isInteger(ms) && ms >= 1 && ms <= ttlMsMax)) return ms;
  throw new InputError(`"ttlMs" must be a whole number from 1 to ${ttlMsMax}. Omit it if the key does not expire.`);
}

function durationOf(ttl: unknown): number {
  if (typeof ttl === 'object') throw new InputError('"ttl" must be a duration such as "1h", or a number of seconds.');
  const text = typeof ttl === 'string' ? ttl : JSON.stringify(ttl);
  const ms = text.length > durationCharactersMax ? undefined : parseTtl(text);
  if (ms === undefined) throw new InputError(explainDuration('ttl', text));
  return ms;
}

function timeOf(time: unknown): number | undefined {
  if (time === undefined) return undefined;
  const ms = typeof time === 'string' ? parseIsoTime(time) : undefined;
  if (ms === undefined) {
    throw new InputError('"expiresAt" must be a valid time with a zone, like "2030-01-31T12:00:00Z".');
  }
  if (ms - Date.now() > ttlMsMax) throw new InputError('"expiresAt" must be within 10 years.');
  return ms;
}

/** etcd's HTTP gateway writes its 64-bit numbers as strings. */
function isNonZero(fields: Fields, name: string): boolean {
  const number = fields[name] ?? 0;
  if (typeof number === 'object') throw new InputError(`"${name}" must be a number.`);
  return Number(number) !== 0;
}
