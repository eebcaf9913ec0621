/**
 * Reads the keys of a folder as they were at one moment, also while they are written constantly.
 *
 * The first attempt is a validated scan, which takes a few requests and delays no write, but fails after any write to
 * the folder. It leaves the names of the keys, though. Later attempts read those with `getMany`, which writers cannot
 * starve, and validate only the gaps between them. So only a key that has not been seen yet makes them fail.
 *
 * It never takes a cut, as an export may. That would omit leased keys, and pause all writes whenever a program starts.
 */
import { operationsMax } from '../../api/limits.ts';
import { successor } from '../../base/bytes.ts';
import { FlotillaError, type Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import {
  checkMarks,
  failureCauses,
  repeatScan,
  validatedScan,
  type ValidatedScan,
} from '../../libraries/import-export/one-moment.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import type { StoredValue } from './variables.ts';

/** All that macOS gives to the arguments and variables of a program, and half of what Linux usually does. */
const environmentBytesMax = 2 ** 20;
/** The `=`, the final NUL and a pointer. */
const variableOverheadBytes = 10;
const pageKeys = 1000;
/** Each gap is a request to every partition. */
const gapsInFlightMax = 16;

/** The keys between two known ones. The first gap has no `start`, and the last no `end`. */
interface Gap {
  readonly start?: Buffer;
  readonly end?: Buffer;
}

/** The values are in key order. Throws a `FlotillaError`. */
export async function readFolder(store: Store, folder: string): Promise<StoredValue[]> {
  const known = new KnownKeys();
  const { type, result } = await repeatScan(() =>
    known.size === 0 || known.size > operationsMax
      ? validatedScan(store, [folder], () => scanFolder(store, folder, known))
      : readKnownKeys(store, folder, known),
  );
  if (type === 'read') return result;
  const detail =
    `${failureCauses[type]}, so the variables would not show one moment. ` +
    `Try again, or move the keys that come and go or change often out of ${JSON.stringify(folder)}.`;
  throw new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: true });
}

/** Every key that an attempt has seen. A deleted one stays, so that it can return without failing the next attempt. */
class KnownKeys {
  /** In latin1, which sorts as the bytes do. */
  readonly #keys = new Set<string>();

  get size(): number {
    return this.#keys.size;
  }

  add(key: string | Uint8Array): void {
    this.#keys.add(Buffer.from(key).toString('latin1'));
  }

  inOrder(): Buffer[] {
    return [...this.#keys].sort().map((key) => Buffer.from(key, 'latin1'));
  }
}

async function scanFolder(store: Store, folder: string, known: KnownKeys): Promise<StoredValue[]> {
  const entries = store.scan({ prefix: folder, pageSize: pageKeys, ...flexibleSize });
  const stored = await withinLimit(entries, folder);
  for (const { key } of stored) known.add(key);
  return stored;
}

/**
 * Safety: the marks of the gaps are taken before the values are read, and checked afterwards. If they hold, no other key
 * existed at the moment of that read. Listing the keys again would miss one that came and went in between.
 */
async function readKnownKeys(store: Store, folder: string, known: KnownKeys): Promise<ValidatedScan<StoredValue[]>> {
  const gaps = gapsAround(known.inOrder());
  const marks: string[] = [];
  for (let at = 0; at < gaps.length; at += gapsInFlightMax) {
    const pages = await Promise.all(
      gaps
        .slice(at, at + gapsInFlightMax)
        .map((gap) =>
          store.page({ prefix: folder, ...gap, limit: pageKeys, ...flexibleSize, keysOnly: true, marks: true }),
        ),
    );
    for (const page of pages) {
      for (const { key } of page.entries) known.add(key);
      if (page.cursor !== undefined || known.size > operationsMax) return { type: 'changed', result: [] };
      marks.push(...(page.marks ?? []));
    }
  }
  const keys = known.inOrder();
  const entries = await store.getMany(keys);
  const type = await checkMarks(store, marks);
  const present = keys.flatMap((key, at) => (entries[at] === undefined ? [] : [{ key, value: entries[at].value }]));
  return { type, result: await withinLimit(present, folder) };
}

/** `keys` are in order. */
function gapsAround(keys: readonly Buffer[]): Gap[] {
  const gaps: Gap[] = [];
  let start: Buffer | undefined;
  for (const end of [...keys, undefined]) {
    const isEmpty = end !== undefined && start?.equals(end) === true;
    if (!isEmpty) gaps.push({ ...(start && { start }), ...(end && { end }) });
    start = end && successor(end);
  }
  return gaps;
}

interface ReadEntry {
  readonly key: string | Uint8Array;
  readonly value: Uint8Array;
}

async function withinLimit(
  entries: AsyncIterable<ReadEntry> | Iterable<ReadEntry>,
  folder: string,
): Promise<StoredValue[]> {
  const stored: StoredValue[] = [];
  const folderBytes = Buffer.byteLength(folder);
  let bytes = 0;
  for await (const { key, value } of entries) {
    stored.push({ key: Buffer.from(key), value });
    bytes += Buffer.byteLength(key) - folderBytes + value.length + variableOverheadBytes;
    if (bytes <= environmentBytesMax) continue;
    throw invalidArgument(
      `The keys in ${JSON.stringify(folder)} come to more than 1 MiB, which is too much for an environment. ` +
        'Use a longer prefix, or move the large values out of this one.',
    );
  }
  return stored;
}
