/** `If-Match` and `If-None-Match` (RFC 9110, sections 13.1.1 and 13.1.2) as conditions on a key's version. */
import type { IncomingHttpHeaders } from 'node:http';
import { noVersion, parseETag } from '../../../api/etag.ts';
import { unconditional, type Conditions } from '../../../core/kv/types.ts';
import { conditionVersionsMax } from '../../service/limits.ts';
import { failure, type Failure } from '../failure.ts';

export interface ParsedConditions {
  readonly type: 'conditions';
  readonly conditions: Conditions;
}

const none: ParsedConditions = { type: 'conditions', conditions: unconditional };

export function parseConditions(headers: IncomingHttpHeaders): ParsedConditions | Failure {
  const sentMatch = headers['if-match'];
  const sentNoneMatch = headers['if-none-match'];
  if (sentMatch === undefined && sentNoneMatch === undefined) return none;
  const match = parseWanted('If-Match', sentMatch);
  if (isFailure(match)) return match;
  const noneMatch = parseWanted('If-None-Match', sentNoneMatch);
  if (isFailure(noneMatch)) return noneMatch;
  return { type: 'conditions', conditions: { match, noneMatch } };
}

/** Parses a condition from a header or a JSON field: `*`, or a comma-separated list of ETags. */
export function parseWanted(
  name: 'If-Match' | 'If-None-Match',
  text: string | undefined,
): Conditions['match'] | Failure {
  if (text === undefined) return undefined;
  if (text.trim() === '*') return 'any';
  const tags = splitTags(text)?.map(parseETag);
  if (tags === undefined || tags.length === 0 || !tags.every((tag) => tag !== undefined)) {
    const detail = `${name} must be * or a comma-separated list of quoted ETags, such as "1-42".`;
    return failure('invalid_request', detail);
  }
  if (tags.length > conditionVersionsMax)
    return failure('invalid_request', `${name} accepts at most ${conditionVersionsMax} ETags.`);
  // If-Match compares strongly, so a weak ETag never matches. If-None-Match ignores the weakness.
  return tags.map(({ weak, version }) => (weak && name === 'If-Match' ? noVersion : version));
}

/** An ETag may contain commas. Empty list elements are ignored (RFC 9110, section 5.6.1.2). */
function splitTags(text: string): string[] | undefined {
  const element = /[\s,]*((?:W\/)?"[^"]*")\s*(?:,[\s,]*|$)/y;
  const tags: string[] = [];
  // One tag beyond the limit is enough to refuse the list.
  while (element.lastIndex < text.length && tags.length <= conditionVersionsMax) {
    const [, tag] = element.exec(text) ?? [];
    if (tag === undefined) return undefined;
    tags.push(tag);
  }
  return tags;
}

function isFailure(parsed: Conditions['match'] | Failure): parsed is Failure {
  return typeof parsed === 'object' && 'type' in parsed;
}
