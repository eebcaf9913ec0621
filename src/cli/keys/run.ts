/** Runs the client commands. Results go to stdout; a failure is one line on stderr and an exit code. */
import { isUtf8 } from 'node:buffer';
import { rangesMax } from '../../api/limits.ts';
import { givenPutOptions } from '../../api/put-options.ts';
import { shellQuote } from '../../base/platform.ts';
import type { Entry, Key, PageOptions, ScanEntry, ScanFolder, ScanKey, Snapshot, Store } from '../../client/connect.ts';
import { hasCode, invalidArgument } from '../../client/flotilla-error.ts';
import type { IncrementOptions, ScanOptions, SetOptions } from '../../client/options.ts';
import { withSnapshotAdvice } from '../session/lost-snapshot.ts';
import { exitCodes, line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { BlockPrinter } from './block-printer.ts';
import { refusePattern, type LiteralFlags } from './pattern.ts';
import { readValue, type ValueFlags } from './put-value.ts';

export type PutFlags = ClientFlags & SetOptions & ValueFlags;
export type IncrementFlags = ClientFlags & IncrementOptions;

type ConsistencyFlags = Pick<ScanOptions, 'consistency'>;

export interface CountFlags extends ClientFlags, LiteralFlags, ConsistencyFlags {
  readonly start?: string;
  readonly after?: string;
  readonly end?: string;
}

export interface ScanFlags extends ClientFlags, LiteralFlags, ConsistencyFlags {
  readonly values?: boolean;
  readonly keysOnly?: boolean;
  readonly delimiter?: string;
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly after?: string;
  readonly marks?: boolean;
}

type ListedItem = ScanKey | ScanEntry | ScanFolder;

const markedPageSize = 1000;
const againOrLatest = 'Run the command again, or pass --consistency latest.';

export async function runPut(key: string, value: string, flags: PutFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { ttl, ifMatch, ifNoneMatch, contentType } = flags;
    const options = { ...definedOnly({ ttl, ifMatch, ifNoneMatch, contentType }), ...givenPutOptions(flags) };
    const bytes = await readValue(value, flags);
    const { revision, etag, created, expiresAt } = await store.set(key, bytes, options);
    if (flags.json === true) return print(line({ key, revision, etag, created, expiresAt }));
    const what = created ? 'created' : 'replaced';
    return print(`${what}, ETag ${etag}${expiresAt === undefined ? '' : `, expires ${expiresAt.toISOString()}`}\n`);
  });
}

export async function runGet(key: string, flags: ClientFlags & { readonly stale?: boolean }): Promise<void> {
  await withStore(flags, async (store) => {
    const entry = await store.get(key, flags.stale === true ? { consistency: 'stale' } : {});
    if (entry === undefined) return notFound(key);
    if (entry.stalenessMs !== undefined && flags.json !== true) {
      printNotice(`as of ${entry.stalenessMs} ms ago`);
    }
    if (flags.json === true) return print(line({ ...keyInJson(key), ...entryInJson(entry) }));
    await print(entry.value);
    // The newline keeps the prompt on its own line. A pipe or file gets only the value.
    return process.stdout.isTTY ? print('\n') : true;
  });
}

export async function runIncrement(key: string, flags: IncrementFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const result = await store.increment(
      key,
      definedOnly({ by: flags.by, ttl: flags.ttl, keepLease: flags.keepLease }),
    );
    return print(flags.json === true ? line({ key, ...result }) : `${result.value}\n`);
  });
}

export async function runTouch(key: string, ttl: string, flags: ClientFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { revision, etag, expiresAt } = await store.touch(key, ttl);
    if (expiresAt === undefined) return notFound(key);
    return print(
      flags.json === true ? line({ key, revision, etag, expiresAt }) : `expires ${expiresAt.toISOString()}\n`,
    );
  });
}

export async function runScan(prefix: string | undefined, flags: ScanFlags): Promise<void> {
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const { delimiter, limit, reverse, after, consistency } = flags;
    const wanted = flags.keysOnly !== true && (flags.values === true || flags.json === true);
    const options = definedOnly({
      prefix,
      delimiter,
      limit,
      reverse,
      after,
      consistency,
    });
    try {
      if (flags.marks === true) await printMarked(store, { ...options, keysOnly: !wanted }, flags);
      else await printEntries(store.scan({ ...options, keysOnly: !wanted }), flags);
    } catch (error) {
      const lastKey = hasCode(error, 'snapshot_expired') ? error.lastKey : undefined;
      // An argument cannot hold other bytes than UTF-8.
      const rest =
        typeof lastKey === 'string' ? ` To list the rest at another moment, pass --after=${shellQuote(lastKey)}` : '';
      throw withSnapshotAdvice(error, `The listing is incomplete. ${againOrLatest}${rest}`);
    }
  });
}

/** Returns false if the reader has gone. The entries before a failure are printed too. */
async function printEntries(
  entries: AsyncIterable<ListedItem> | Iterable<ListedItem>,
  flags: ScanFlags,
): Promise<boolean> {
  const output = new BlockPrinter(print);
  try {
    for await (const entry of entries) {
      output.add(scanLine(entry, flags));
      if (output.mustWait && !(await output.flush())) return false;
    }
  } catch (error) {
    await output.flush();
    throw error;
  }
  return output.flush();
}

/** Lists page by page, and ends with the marks of all pages. */
async function printMarked(
  store: Store,
  options: PageOptions & { keysOnly: boolean },
  flags: ScanFlags,
): Promise<void> {
  await using snapshot = await snapshotForPages(store, options);
  const reader: Pick<Store, 'page'> = snapshot ?? store;
  const ranges: string[] = [];
  let left = options.limit ?? Infinity;
  let cursor: string | undefined;
  do {
    const size = { limit: Math.min(left, markedPageSize), ...flexibleSize };
    const page = await reader.page({ ...options, ...size, cursor, marks: true });
    ranges.push(...(page.marks ?? []));
    if (ranges.length > rangesMax) {
      throw invalidArgument(`The listing needs more than the ${rangesMax} marks that a transaction takes. Narrow it.`);
    }
    if (!(await printEntries(page.entries, flags))) return;
    left -= page.entries.length;
    cursor = page.cursor;
  } while (cursor !== undefined && left > 0);
  await print(line({ ranges }));
}

/** Undefined if each page shows its own moment: on request, or like a default scan while a member runs 0.9. */
async function snapshotForPages(
  store: Store,
  { prefix = '', consistency }: PageOptions,
): Promise<Snapshot | undefined> {
  if (consistency === 'latest') return undefined;
  try {
    return await store.snapshot(prefix);
  } catch (error) {
    if (hasCode(error, 'feature_not_enabled') && consistency !== 'snapshot') return undefined;
    throw error;
  }
}

export async function runCount(prefix: string | undefined, flags: CountFlags): Promise<void> {
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    const { start, after, end, consistency } = flags;
    const count = await store.count(definedOnly({ prefix, start, after, end, consistency })).catch((error: unknown) => {
      throw withSnapshotAdvice(error, againOrLatest);
    });
    return print(flags.json === true ? line({ count }) : `${count}\n`);
  });
}

/** A key that looks like a folder or a pattern was probably meant as a prefix. On a terminal, any key may have been. */
export function notFound(key: string): void {
  const prefix = key.replace(/\*+$/, '');
  const word = /^[\w./:@-]+$/.test(prefix) ? prefix : `'${prefix.replaceAll("'", "'\\''")}'`;
  const scan = `flotilla scan ${prefix.startsWith('-') ? '-- ' : ''}${word}`;
  printNotice(
    process.stderr.isTTY || /[/:*]$/.test(key)
      ? `there is no key ${JSON.stringify(key)}. To list the keys with a prefix, run: ${scan}`
      : `nothing is stored under ${JSON.stringify(key)}`,
  );
  process.exitCode = exitCodes.notFound;
}

function scanLine(entry: ListedItem, { json, values }: ScanFlags): string | Uint8Array {
  if (json === true) {
    if ('folder' in entry) return line(bytesInJson('prefix', Buffer.from(entry.key)));
    const { revision, etag, expiresAt } = entry;
    const value = 'value' in entry ? bytesInJson('value', entry.value) : {};
    return line({ ...keyInJson(entry.key), ...value, revision, etag, expiresAt });
  }
  // Most lines need neither escaping nor a buffer of their own.
  if (typeof entry.key === 'string' && !process.stdout.isTTY) {
    if (values !== true || !('value' in entry)) return `${entry.key}\n`;
    if (isUtf8(entry.value)) return `${entry.key}\t${entry.text()}\n`;
  }
  const field = (data: Key): Buffer => Buffer.from(process.stdout.isTTY ? escapeField(data) : data);
  const value = values === true && 'value' in entry ? [Buffer.from('\t'), field(entry.value)] : [];
  return Buffer.concat([field(entry.key), ...value, Buffer.from('\n')]);
}

function entryInJson({ value, revision, etag, contentType, expiresAt, stalenessMs }: Entry): object {
  return { ...bytesInJson('value', value), revision, etag, contentType, expiresAt, stalenessMs };
}

export function keyInJson(key: Key): object {
  return typeof key === 'string' ? { key } : bytesInJson('key', key);
}

/** As in the HTTP API: bytes that are not UTF-8 go into `<name>Base64`. */
export function bytesInJson(name: string, bytes: Uint8Array): object {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return isUtf8(buffer) ? { [name]: buffer.toString() } : { [`${name}Base64`]: buffer.toString('base64') };
}

type Defined<T> = { [Name in keyof T]?: Exclude<T[Name], undefined> };

export function definedOnly<T extends object>(options: T): Defined<T> {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as Defined<T>;
}
