/**
 * Entries follow a record's stored JSON, but reads return the schema's output. The two differ if an older record gets an
 * indexed field from a default, or passes a new transform. A build then stores the field as the schema gives it.
 *
 * Nothing shows whether a transform has changed since the last build, because it is a function that may call others. So
 * `buildIndexes` compares the records each time, unless the schema declares that it returns the fields as they are stored.
 */
import { isDeepStrictEqual } from 'node:util';
import type { ScanEntry, Tx } from '../../client/connect.ts';
import { FlotillaError, hasCode } from '../../client/flotilla-error.ts';
import { maybeDecode } from '../common/codec.ts';
import { invalid } from '../common/errors.ts';
import { inOrder } from '../common/in-order.ts';
import { maybeJson } from '../common/json.ts';
import { duplicateIn, type BuildStep } from './add-entries.ts';
import { planChange, type RecordChange } from './change.ts';
import { draftGuardedChange, withFreshIndexes } from './commit-guard.ts';
import { indexedField } from './declared-fields.ts';
import { indexIssuesOf, type StoredRecord } from './definition.ts';
import { WriteDraft } from './draft.ts';
import { maybeDecodeWith } from './field-probe.ts';
import { fieldValues, isPresent, withFieldOf } from './fields.ts';
import { writeInGroups, type GroupedWrite } from './groups.ts';
import { mergeRecord } from './merge.ts';
import { withOrigins } from './origins.ts';

export interface Normalization extends Pick<BuildStep, 'definition' | 'index' | 'call' | 'report'> {
  /** The index is built, and nobody has asked for a repair. So it reports only what the schema changes, and discards nothing. */
  readonly isRoutine?: true;
}

type Rewrite = 'rewritten' | 'unchanged' | FlotillaError;

/** A schema that gives both values of a pair one output ignores what the field holds. */
const unrelatedValues = [
  ['x1', 'y22'],
  [{}, [[]]],
] as const;

/** Returns the number of records that it has changed, or undefined if none seemed to need it. */
export async function normalizeRecords(
  step: Normalization,
  records: readonly ScanEntry[],
): Promise<number | undefined> {
  const { definition } = step;
  const writes: GroupedWrite<Rewrite>[] = [];
  for (const { keyText, text, value } of records) {
    const id = definition.records.idOf(keyText);
    const normal = await maybeNormalText(step, { id, text: text() });
    if (normal instanceof FlotillaError) step.report(normal);
    else if (normal !== undefined) {
      writes.push({ id, bytes: value.length, keys: 1 + definition.indexes.length, run: (tx) => rewrite(step, tx, id) });
    }
  }
  if (writes.length === 0) return undefined;

  const outcome = await writeInGroups(definition, writes, step.call);
  if (outcome.type === 'failed') throw outcome.error;
  for (const result of outcome.results) if (typeof result !== 'string') step.report(result);
  return outcome.results.filter((result) => result === 'rewritten').length;
}

/** Undefined if the stored JSON gives the same entries. A record that does not fit the schema is indexed as it is. */
async function maybeNormalText(
  step: Normalization,
  { id, text }: StoredRecord,
): Promise<string | FlotillaError | undefined> {
  const { definition, index, isRoutine = false } = step;
  const { schema, records } = definition;
  const decoded = await maybeDecode(schema, text);
  if (decoded === undefined) return undefined;
  const json = maybeJson(text);
  if (isRoutine && isSameJson(fieldValues(decoded, index), fieldValues(json, index))) return undefined;
  const issues = indexIssuesOf(definition, index, id, decoded);
  if (issues.length > 0) return invalid('invalid_record', records.keyOf(id), issues);

  const normalOf = (stored: unknown): unknown =>
    index.fields.reduce(
      (record, field) => withFieldOf(decoded, record, field, indexedField(schema, field).isNamed),
      stored,
    );
  if (isSameJson(index.entriesOf(id, normalOf(json)), index.entriesOf(id, json))) return undefined;
  const discarded = isRoutine ? await maybeDiscardedField(step, json, decoded) : undefined;
  if (discarded !== undefined) {
    const message =
      `The schema ignores the stored value, so the index "${index.name}" disagrees with reads. ` +
      "Let the schema accept that value, or call repairIndexes() to replace it with the schema's.";
    return invalid('invalid_record', records.keyOf(id), [{ path: [discarded], message }]);
  }
  const origin = { stored: text, read: JSON.stringify(json) };
  const result = normalOf(withOrigins(json, origin));
  return mergeRecord({ ...origin, changed: JSON.stringify(result), result });
}

/**
 * An indexed field whose stored value the schema replaces with a fallback. Safety: a newer program may have written that
 * value, and an older one that merely starts must not overwrite it.
 */
async function maybeDiscardedField(
  { definition, index }: Normalization,
  json: unknown,
  decoded: unknown,
): Promise<string | undefined> {
  const stored = fieldValues(json, index);
  const read = fieldValues(decoded, index);
  for (const [at, field] of index.fields.entries()) {
    if (!isPresent(stored[at]) || isSameJson(stored[at], read[at])) continue;
    for (const pair of unrelatedValues) {
      const outputs = await Promise.all(pair.map((value) => maybeDecodeWith(definition.schema, json, field, value)));
      const [one, other] = outputs.map((output) => fieldValues(output, index)[at]);
      if (!outputs.includes(undefined) && isDeepStrictEqual(one, other)) return field;
    }
  }
  return undefined;
}

function isSameJson(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

/** It reads the record again, because a writer may have changed it since the build's scan. */
async function rewrite(step: Normalization, tx: Tx, id: string): Promise<Rewrite> {
  const { definition } = step;
  const stored = await withFreshIndexes(definition, tx.get(definition.records.keyOf(id)));
  const text = stored && (await maybeNormalText(step, { id, text: stored.text() }));
  if (typeof text !== 'string') return text ?? 'unchanged';
  const change: RecordChange = { id, stored, text, ttlMs: 'keep' };
  try {
    await inOrder(tx, planChange(definition, tx, change), async () => {
      const draft = new WriteDraft(tx);
      await draftGuardedChange(definition, draft, change);
      await draft.apply();
    });
    return 'rewritten';
  } catch (error) {
    if (!hasCode(error, 'duplicate')) throw error;
    return duplicateIn(id, error);
  }
}
