/**
 * The backup file format, version 1: gzip-compressed NDJSON. `docs/reference/backup-format.md` describes it for users.
 *
 *     {"format":"flotilla-backup","version":1,"id":…}                  the header
 *     {"keyBase64":…,"valueBase64":…,"contentType":…,"ttlMs":…}        one line per key, in no particular order
 *     {"end":true,"keys":…,"bytes":…,"leasedKeys":…}                   the totals
 *     {"sha256":…}                                                     of all uncompressed bytes before this line
 *
 * An increment has the same lines, but another format name, so that no release takes it for a whole backup. It holds
 * only the keys that changed since an earlier backup, among them lines of the form {"keyBase64":…,"deleted":true}.
 *
 * Readers ignore unknown fields. A change that an older reader must not ignore needs a new version.
 */
import { asBuffer } from '../../base/bytes.ts';
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';

export const formatName = 'flotilla-backup';
export const incrementFormatName = 'flotilla-increment';
export const formatVersion = 1;
export const backupContentType = 'application/gzip';

/** Fits the largest key, value and content type that any configuration allows: 64 MiB in base64, and a margin. */
export const lineBytesMax = 86 * 1024 * 1024;
/** Lower, so that a file of another kind is refused early. */
export const headerBytesMax = 8 * 1024 * 1024;
/** A record has four values. These fit the header of a cluster with the most partitions, roles and tokens. */
export const lineValuesMax = 256 * 1024;
export const lineDepthMax = 32;
/** For the cluster's id and the time, which messages quote. */
const labelCharactersMax = 256;

export interface BackupHeader {
  /** Identifies this backup: 32 random hex digits. */
  readonly id: string;
  readonly clusterId: string;
  /** When the cut was taken, in ISO 8601. */
  readonly createdAt: string;
  /** The highest recovery generation of any partition. A restore must start above it. */
  readonly generation: number;
  /** The revision of each data partition at the cut, in the order of their ids, which may have gaps. */
  readonly revisions: readonly number[];
  /** Upper bounds for the totals, which also count the expired and leased keys that the file omits. */
  readonly keysMax: number;
  readonly bytesMax: number;
  /** Present only if the backup was requested with credentials. */
  readonly credentials?: BackupCredentials;
  /** The instant of the cut (`position.ts`). Absent in the files of releases before 0.5. */
  readonly position?: string;
  /** Present exactly in an increment: the position after which it holds all changes. */
  readonly since?: string;
  /** The file's place in an archive, which `archive/chain-info.ts` decodes. */
  readonly archive?: unknown;
}

/** The fields of `Policy` in `cluster/map/policy.ts`, which decodes the optional ones. Omits built-in roles. */
export interface BackupCredentials {
  /** `read` and `write` are key prefixes in base64. */
  readonly roles: readonly {
    readonly name: string;
    readonly read: readonly string[];
    readonly write: readonly string[];
  }[];
  /** `hash` is the token's SHA-256 in hex. Times are ms since 1970, and `expiresAt` is 0 for never. */
  readonly tokens: readonly {
    readonly hash: string;
    readonly name: string;
    readonly roles: readonly string[];
    readonly createdAt: number;
    readonly expiresAt: number;
  }[];
  /** Token ids. Absent in the files of earlier releases. */
  readonly bootstrapped?: readonly string[];
  readonly revoked?: readonly string[];
}

export interface BackupRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Empty for `application/octet-stream`, as in storage. */
  readonly contentType: string;
  /** The TTL that remained at the cut, or 0 if the key does not expire. */
  readonly ttlMs: number;
  /** Only in an increment. The other fields are then empty. */
  readonly deleted?: true;
}

export interface BackupTotals {
  readonly keys: number;
  /** Keys and values together. */
  readonly bytes: number;
  /** The keys that were omitted because they are attached to a lease. */
  readonly leasedKeys: number;
}

export function encodeHeader(header: BackupHeader): string {
  const format = header.since === undefined ? formatName : incrementFormatName;
  return `${JSON.stringify({ format, version: formatVersion, ...header })}\n`;
}

export function encodeRecord({ key, value, contentType, ttlMs, deleted }: BackupRecord): string {
  if (deleted === true) return `{"keyBase64":"${toBase64(key)}","deleted":true}\n`;
  const type = contentType === '' ? '' : `,"contentType":${JSON.stringify(contentType)}`;
  const ttl = ttlMs === 0 ? '' : `,"ttlMs":${ttlMs}`;
  return `{"keyBase64":"${toBase64(key)}","valueBase64":"${toBase64(value)}"${type}${ttl}}\n`;
}

export function encodeTotals({ keys, bytes, leasedKeys }: BackupTotals): string {
  return `${JSON.stringify({ end: true, keys, bytes, leasedKeys })}\n`;
}

export function encodeChecksum(sha256: string): string {
  return `{"sha256":"${sha256}"}\n`;
}

/** Like the other decoders here, returns undefined for malformed fields. */
export function decodeHeader(fields: Fields): BackupHeader | undefined {
  const { id, clusterId, createdAt, generation, revisions, keysMax, bytesMax, credentials } = fields;
  if (!isHex(id, 32) || !isLabel(clusterId)) return undefined;
  if (!isLabel(createdAt) || Number.isNaN(Date.parse(createdAt))) return undefined;
  if (!isCount(generation) || generation < 1 || !isListOf(revisions, isCount)) return undefined;
  if (!isCount(keysMax) || !isCount(bytesMax)) return undefined;
  const { format, position, since, archive } = fields;
  const isIncrement = format === incrementFormatName;
  if (isIncrement && !(isText(position) && isText(since))) return undefined;
  const header = {
    ...{ id, clusterId, createdAt, generation, revisions, keysMax, bytesMax },
    ...(isText(position) && { position }),
    ...(isIncrement && isText(since) && { since }),
    ...(archive !== undefined && { archive }),
  };
  if (credentials === undefined) return header;
  const { roles, tokens, bootstrapped, revoked } = fieldsOf(credentials);
  if (!isListOf(roles, isRole) || !isListOf(tokens, isToken)) return undefined;
  if (bootstrapped === undefined) return { ...header, credentials: { roles, tokens } };
  if (!isListOf(bootstrapped, isText) || !isListOf(revoked, isText)) return undefined;
  return { ...header, credentials: { roles, tokens, bootstrapped, revoked } };
}

export function decodeRecord(fields: Fields): BackupRecord | undefined {
  const { contentType = '', ttlMs = 0 } = fields;
  const key = fromBase64(fields['keyBase64']);
  const value = fromBase64(fields['valueBase64']);
  if (key === undefined || key.length === 0 || value === undefined) return undefined;
  return typeof contentType === 'string' && isCount(ttlMs) ? { key, value, contentType, ttlMs } : undefined;
}

export function decodeChange(fields: Fields): BackupRecord | undefined {
  if (fields['deleted'] !== true) return decodeRecord(fields);
  const record = decodeRecord({ keyBase64: fields['keyBase64'], valueBase64: '' });
  return record && { ...record, deleted: true };
}

export function decodeTotals({ keys, bytes, leasedKeys }: Fields): BackupTotals | undefined {
  return isCount(keys) && isCount(bytes) && isCount(leasedKeys) ? { keys, bytes, leasedKeys } : undefined;
}

function toBase64(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('base64');
}

/** Node skips characters that are not base64, which shows as a result shorter than the text implies. */
function fromBase64(text: unknown): Buffer | undefined {
  if (typeof text !== 'string' || text.length % 4 !== 0) return undefined;
  const bytes = Buffer.from(text, 'base64');
  return bytes.length === Buffer.byteLength(text, 'base64') ? bytes : undefined;
}

function isRole(value: unknown): value is BackupCredentials['roles'][number] {
  const { name, read, write } = fieldsOf(value);
  return isText(name) && isListOf(read, isText) && isListOf(write, isText);
}

function isToken(value: unknown): value is BackupCredentials['tokens'][number] {
  const { hash, name, roles, createdAt, expiresAt } = fieldsOf(value);
  return isHex(hash, 64) && isText(name) && isListOf(roles, isText) && isCount(createdAt) && isCount(expiresAt);
}

function isText(value: unknown): value is string {
  return typeof value === 'string';
}

function isLabel(value: unknown): value is string {
  return isText(value) && value.length <= labelCharactersMax;
}

function isHex(value: unknown, digits: number): value is string {
  return isText(value) && value.length === digits && /^[0-9a-f]*$/.test(value);
}

function isListOf<Item>(value: unknown, isItem: (item: unknown) => item is Item): value is Item[] {
  return Array.isArray(value) && value.every(isItem);
}
