/**
 * Lets a unique index hold before it is built. Until then an older record may own a value without having its entry. So
 * the first write that takes a value announces the index, and reads all records once. It keeps a hash of each value.
 *
 * The write does not build the index instead, because that is much slower than reading.
 *
 * Safety: the census begins once every writer maintains the index. A record that owns a value has therefore either held
 * it ever since, and is in the census, or has taken it later, and has its entry. The census only suggests records: the
 * claimant's transaction reads each of them, and the entry.
 */
import { performance } from 'node:perf_hooks';
import { FlotillaError, hasCode } from '../../client/flotilla-error.ts';
import { maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { announce } from './build-state.ts';
import type { CollectionDefinition, StoredRecord } from './definition.ts';
import type { EntryReader } from './draft.ts';
import { afterTerminator } from './key-parts.ts';
import type { IndexKeys } from './layout.ts';
import { perCollection } from './per-collection.ts';

/** The hashes of the entries that the records from `start` to before `end` should have. */
interface CensusPage {
  readonly start: string;
  readonly end: string;
  readonly hashes: Uint32Array;
}

interface Census {
  readonly pages: Promise<CensusPage[]>;
  /** When the index was known to be in the store, and its listing then. */
  announced?: { readonly atMs: number; readonly listing: string };
  isFinished?: true;
}

/** A hash that matches costs a read of this many records. */
const recordsPerPage = 500;

/** By the key of the index's build. */
const censusesOf = perCollection(() => new Map<string, Census>());

/** Whether an older record may lack its entry. A writer that does not declare an index never waits for a census. */
export function mayLackEntries({ indexList }: CollectionDefinition, index: IndexKeys): boolean {
  const state = indexList.find(index)?.state;
  return index.isDeclared && state?.built !== true && state?.position?.pass !== 'entries';
}

/** A record other than `id` that has the value of a unique entry. */
export async function olderOwnerOf(
  definition: CollectionDefinition,
  reader: EntryReader,
  claim: { readonly index: IndexKeys; readonly entry: string; readonly id: string },
): Promise<StoredRecord | undefined> {
  const { store, records } = definition;
  const { index, entry } = claim;
  const owns = (id: string, text: string | undefined): text is string =>
    id !== claim.id && index.entriesOf(id, maybeJson(text)).includes(entry);

  const hash = hashOf(entry);
  const pages = (await censusOf(definition, index).pages).filter(({ hashes }) => hashes.includes(hash));
  for (const { start, end } of pages) {
    const page = await store.outsideTransaction(() => Array.fromAsync(store.scan({ start, end, ...latest })));
    for (const found of page) {
      const id = records.idOf(found.keyText);
      if (!records.isKey(found.keyText) || !owns(id, found.text())) continue;
      const text = (await reader.get(found.keyText))?.text();
      if (owns(id, text)) return { id, text };
    }
  }
  return undefined;
}

/** Adds the cause and the remedy to the error of a write that ran out of time during a census. */
export function explainedTimeout({ store, name, indexes }: CollectionDefinition, error: unknown): unknown {
  if (!hasCode(error, 'deadline_exceeded') || error.outcome !== 'not_applied') return error;
  const censuses = censusesOf(store, name);
  const index = indexes.find(({ buildKey }) => censuses.has(buildKey) && censuses.get(buildKey)?.isFinished !== true);
  if (index === undefined) return error;
  const detail =
    `The write ran out of time, and has changed nothing. The unique index "${index.name}" of ${name} is not built, ` +
    'so a write that takes a value must wait until this process has read all records. Call buildIndexes().';
  const { code, outcome, retryable } = error;
  return new FlotillaError({ code, detail, outcome, retryable, index: index.name, cause: error });
}

function censusOf(definition: CollectionDefinition, index: IndexKeys): Census {
  const { store, name } = definition;
  const censuses = censusesOf(store, name);
  const earlier = censuses.get(index.buildKey);
  if (earlier !== undefined && !wasDropped(definition, index, earlier)) return earlier;

  async function take(): Promise<CensusPage[]> {
    const { listing } = await announce(definition, index, {});
    census.announced = { atMs: performance.now(), listing };
    const pages = await readPages(definition, index);
    census.isFinished = true;
    return pages;
  }
  const census: Census = { pages: store.outsideTransaction(take) };
  // The next claimant tries again.
  census.pages.catch(() => censuses.get(index.buildKey) === census && censuses.delete(index.buildKey));
  censuses.set(index.buildKey, census);
  return census;
}

/**
 * Writers stop maintaining an index that is dropped, which ends a census. Without a catalog, a build changes the listing
 * too, so a drop goes unnoticed if a new build is already running. That build then reports any duplicate.
 */
function wasDropped({ indexList }: CollectionDefinition, index: IndexKeys, { announced }: Census): boolean {
  if (announced === undefined || indexList.requestedAtMs < announced.atMs) return false;
  const stored = indexList.find(index);
  return stored === undefined || (stored.listing !== announced.listing && stored.state.position === undefined);
}

async function readPages({ store, records }: CollectionDefinition, index: IndexKeys): Promise<CensusPage[]> {
  const pages: CensusPage[] = [];
  let keys: string[] = [];
  let hashes: number[] = [];
  function endPage(): void {
    const [start] = keys;
    if (start === undefined) return;
    pages.push({ start, end: (keys.at(-1) ?? start) + afterTerminator, hashes: Uint32Array.from(hashes) });
    keys = [];
    hashes = [];
  }
  for await (const { keyText, text } of store.scan({ prefix: records.prefix, ...latest })) {
    hashes.push(...index.entriesOf(records.idOf(keyText), maybeJson(text())).map(hashOf));
    if (keys.push(keyText) === recordsPerPage) endPage();
  }
  endPage();
  return pages;
}

/** FNV-1a. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}
