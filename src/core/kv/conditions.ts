/** Evaluates `If-Match` and `If-None-Match` conditions. */
import type { Version } from './revision.ts';
import type { Conditions, OperationResult } from './types.ts';

/** RFC 9110, section 13.2.2: `If-Match` before `If-None-Match`. */
export function conditionsHold({ match, noneMatch }: Conditions, current: Version | undefined): boolean {
  if (match !== undefined && !matches(match, current)) return false;
  return noneMatch === undefined || !matches(noneMatch, current);
}

function matches(wanted: 'any' | readonly Version[], current: Version | undefined): boolean {
  if (wanted === 'any') return current !== undefined;
  return wanted.some((version) => isVersion(current, version));
}

export function isVersion(current: Version | undefined, { revision, generation }: Version): boolean {
  return current?.revision === revision && current.generation === generation;
}

export function conditionFailed(current: Version | undefined): OperationResult {
  if (current === undefined) return { type: 'condition_failed', current };
  const { revision, generation } = current;
  return { type: 'condition_failed', current: { revision, generation } };
}
