/**
 * Entries follow a record's stored JSON, but reads return the schema's output. The two differ if an older record gets an
 * indexed field from a default, or passes a new transform. A build then stores the field as the schema gives it.
 */
import type { ScanEntry, Tx } from '../../client/connect.ts';
import { type FlotillaError, hasCode } from '../../client/flotilla-error.ts';
import { maybeDecode } from '../common/codec.ts';
import { invalid } from '../common/errors.ts';
import { inOrder } from '../common/in-order.ts';
import { maybeJson } from '../common/json.ts';
import { duplicateIn, readAgain, type BuildStep } from './add-entries.ts';
import { planChange, type RecordChange } from './change.ts';
import { draftGuardedChange, withFreshIndexes } from './commit-guard.ts';
import { indexIssuesOf, type StoredRecord } from './definition.ts';
import { WriteDraft } from './draft.ts';
import { withFieldOf } from './fields.ts';
import { writeInGroups, type GroupedWrite } from './groups.ts';
import { mergeRecord } from './merge.ts';

type Rewrite = 'rewritten' | 'unchanged' | FlotillaError;

/** Returns the number of records that it has changed, and all of them as they are afterwards. */
export async function normalizeRecords(
  step: BuildStep,
  records: readonly ScanEntry[],
): Promise<{ rewritten: number; current: readonly ScanEntry[] }> {
  const { definition, index } = step;
  const writes: GroupedWrite<Rewrite>[] = [];
  for (const { keyText, text, value } of records) {
    const id = definition.records.idOf(keyText);
    const decoded = await maybeDecode(definition.schema, text());
    const issues = indexIssuesOf(definition, index, id, decoded);
    if (issues.length > 0) {
      step.report(invalid('invalid_record', keyText, issues));
    } else if (maybeNormalText(step, { id, text: text() }, decoded) !== undefined) {
      writes.push({ id, bytes: value.length, keys: 1 + definition.indexes.length, run: (tx) => rewrite(step, tx, id) });
    }
  }
  if (writes.length === 0) return { rewritten: 0, current: records };

  const outcome = await writeInGroups(definition, writes, step.call);
  if (outcome.type === 'failed') throw outcome.error;
  for (const result of outcome.results) if (typeof result !== 'string') step.report(result);
  const rewritten = outcome.results.filter((result) => result === 'rewritten').length;
  return { rewritten, current: await readAgain(step, records) };
}

/** Undefined if the stored JSON gives the same entries. A record that does not fit the schema is indexed as it is. */
function maybeNormalText({ index }: BuildStep, { id, text }: StoredRecord, decoded: unknown): string | undefined {
  if (decoded === undefined) return undefined;
  const json = maybeJson(text);
  const normal = index.fields.reduce((record, field) => withFieldOf(decoded, record, field), json);
  const isSame = JSON.stringify(index.entriesOf(id, normal)) === JSON.stringify(index.entriesOf(id, json));
  return isSame
    ? undefined
    : mergeRecord({ stored: text, read: JSON.stringify(json), changed: JSON.stringify(normal) });
}

/** It reads the record again, because a writer may have changed it since the build's scan. */
async function rewrite(step: BuildStep, tx: Tx, id: string): Promise<Rewrite> {
  const { definition } = step;
  const stored = await withFreshIndexes(definition, tx.get(definition.records.keyOf(id)));
  if (stored === undefined) return 'unchanged';
  const decoded = await maybeDecode(definition.schema, stored.text());
  const text = maybeNormalText(step, { id, text: stored.text() }, decoded);
  if (text === undefined) return 'unchanged';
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
