/**
 * The first pass of a build: writes the entries that some records lack.
 *
 * Safety: an entry is written only if it is still as it was read. It replaces an existing entry only on the evidence of
 * records that were read after that entry. A writer that has changed such a record since has also changed the entry.
 */
import { operationsMax } from '../../api/limits.ts';
import type { CallOptions, Entry, ScanEntry, TxnOperation } from '../../client/connect.ts';
import { hasCode, type FlotillaError } from '../../client/flotilla-error.ts';
import { refusal } from '../common/errors.ts';
import { asJson, maybeJson } from '../common/json.ts';
import { latest } from '../common/latest.ts';
import { duplicateValue } from './change.ts';
import type { CollectionDefinition } from './definition.ts';
import { entryExpiry, entryGraceMs } from './expiry.ts';
import { afterTerminator } from './key-parts.ts';
import { compareKeys, keptEntries, type IndexKeys } from './layout.ts';
import { recordsOfEntries } from './sweep.ts';

export interface BuildStep {
  readonly definition: CollectionDefinition;
  readonly index: IndexKeys;
  readonly call: CallOptions;
  /** The ETag of the build's key when the step began. */
  readonly etag: string;
  /** The build adds partial entries too. */
  readonly keepsAbsent: boolean;
  /** Receives the error of a record that cannot be indexed. It may throw it. */
  readonly report: (problem: FlotillaError) => void;
}

/** An entry that a record should have. */
interface WantedEntry {
  readonly key: string;
  readonly id: string;
  readonly record: ScanEntry;
}

interface MissingEntry extends WantedEntry {
  /** What the entry's key holds instead. */
  readonly held: Entry | undefined;
}

/** `records` are in key order, and have their metadata. Returns the number of entries that it has written. */
export async function addEntries(step: BuildStep, records: readonly ScanEntry[]): Promise<number> {
  const { store } = step.definition;
  let wanted = records.flatMap((record) => wantedEntriesOf(step, record));
  let added = 0;
  // One comparison is that of the build's key.
  let sizeMax = operationsMax - 1;
  while (wanted.length > 0) {
    const { group, rest } = nextGroup(wanted, sizeMax);
    const missing = await missingOf(step, group);
    const { puts, duplicates } = await planEntries(step, missing);
    const isCommitted = await maybeCommit(step, missing, puts).catch((error: unknown) => {
      // A node may accept only smaller requests.
      if (missing.length === 1 || !hasCode(error, 'value_too_large')) throw error;
      sizeMax = Math.ceil(missing.length / 2);
      return false;
    });
    if (isCommitted) {
      added += puts.length;
      // The comparisons show that both records had the value at one moment.
      for (const duplicate of duplicates) step.report(duplicate);
      wanted = rest;
    } else {
      // The step's progress will not be saved if another process has moved the build on.
      if ((await store.get(step.index.buildKey, step.call))?.etag !== step.etag) break;
      wanted = [...missing, ...rest];
    }
  }
  return added;
}

/** Reads the records from the first to the last of the given ones again, with their metadata. */
export async function readAgain({ definition, call }: BuildStep, records: readonly ScanEntry[]): Promise<ScanEntry[]> {
  const keys = records.map(({ keyText }) => keyText).sort(compareKeys);
  const [start] = keys;
  if (start === undefined) return [];
  const end = (keys.at(-1) ?? start) + afterTerminator;
  const found = await Array.fromAsync(definition.store.scan({ ...call, ...latest, start, end, metadata: true }));
  return found.filter(({ keyText }) => keys.includes(keyText));
}

/** Names the record whose value is taken, which the caller of a build cannot know. */
export function duplicateIn(id: string, { detail, key, index }: FlotillaError): FlotillaError {
  const remedy = 'Change or delete one of the two, and make this call again.';
  return refusal(
    'duplicate',
    `The record ${JSON.stringify(id)} cannot be indexed. ${detail} ${key} has it. ${remedy}`,
    {
      key,
      index,
    },
  );
}

function wantedEntriesOf(step: BuildStep, record: ScanEntry): WantedEntry[] {
  const id = step.definition.records.idOf(record.keyText);
  return keptEntries(step.index.entriesOf(id, maybeJson(record.text())), step).map((key) => ({ key, id, record }));
}

/** A second claimant of a unique entry waits for a later group. */
function nextGroup(wanted: readonly WantedEntry[], sizeMax: number): { group: WantedEntry[]; rest: WantedEntry[] } {
  const group = new Map<string, WantedEntry>();
  const rest: WantedEntry[] = [];
  for (const entry of wanted) {
    if (group.size < sizeMax && !group.has(entry.key)) group.set(entry.key, entry);
    else rest.push(entry);
  }
  return { group: [...group.values()], rest };
}

async function missingOf(step: BuildStep, group: readonly WantedEntry[]): Promise<MissingEntry[]> {
  const keys = group.map(({ key }) => key);
  const held = await step.definition.store.getMany(keys, { ...step.call, atomic: false });
  const missing = group.map((entry, at) => ({ ...entry, held: held[at] })).filter(isMissing);
  if (missing.every((entry) => entry.held === undefined)) return missing;

  const records = await readAgain(step, [...new Set(missing.map(({ record }) => record))]);
  const current = new Map(records.map((record) => [record.keyText, record]));
  return missing.flatMap((entry) => {
    const record = current.get(entry.record.keyText);
    const isWanted = record !== undefined && wantedEntriesOf(step, record).some(({ key }) => key === entry.key);
    return isWanted ? [{ ...entry, record }].filter(isMissing) : [];
  });
}

/** An entry must name its record, and expire a little after it. */
function isMissing({ id, record, held }: MissingEntry): boolean {
  if (held === undefined || maybeJson(held.text()) !== id) return true;
  if (held.expiresAt === undefined || record.expiresAt === undefined) return held.expiresAt !== record.expiresAt;
  const laterMs = held.expiresAt.getTime() - record.expiresAt.getTime();
  return laterMs < entryGraceMs / 2 || laterMs > 2 * entryGraceMs;
}

async function planEntries(
  { definition, index, call }: BuildStep,
  missing: readonly MissingEntry[],
): Promise<{ puts: TxnOperation[]; duplicates: FlotillaError[] }> {
  const holders = await recordsOfEntries(
    definition,
    missing.map(({ held }) => held),
    call,
  );
  const puts: TxnOperation[] = [];
  const duplicates: FlotillaError[] = [];
  for (const [at, { key, id, record }] of missing.entries()) {
    const holder = holders[at];
    if (holder !== undefined && holder.id !== id && index.entriesOf(holder.id, maybeJson(holder.text)).includes(key)) {
      duplicates.push(duplicateIn(id, duplicateValue(definition, index, key, holder)));
    } else {
      puts.push({ op: 'put', key, value: JSON.stringify(id), ...asJson, ...entryExpiry(record.metadata?.ttlMs) });
    }
  }
  return { puts, duplicates };
}

async function maybeCommit(step: BuildStep, missing: readonly MissingEntry[], puts: TxnOperation[]): Promise<boolean> {
  if (missing.length === 0) return true;
  const unchanged = missing.map(({ key, held }) => ({ key, etag: held?.etag ?? null }));
  const compare = [{ key: step.index.buildKey, etag: step.etag }, ...unchanged];
  return (await step.definition.store.txn({ compare, then: puts }, step.call)).succeeded;
}
