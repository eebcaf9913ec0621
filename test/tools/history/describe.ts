import { revisionOf } from './register.ts';
import type { Violation } from './check.ts';
import type { Operation } from './types.ts';

/** The limit per section. The last lines are kept, because they matter most. */
const linesMax = 12;

/** One line with the interval, client, request and response, such as `[12.5, 14.1] c3 get -> "v7", revision 12`. */
function describeOperation(operation: Operation): string {
  const { process, output, call, return: returned, outcome } = operation;
  const request = describeRequest(operation);
  return `[${call}, ${outcome === 'unknown' ? 'unknown' : (returned ?? '')}] ${process} ${request} -> ${response()}`;

  function response(): string {
    if (outcome !== 'ok') return outcome;
    if (output === null) return 'not found';
    if ('refused' in output)
      return output.refused === null ? 'rejected, key absent' : `rejected, revision ${output.refused}`;
    if ('deleted' in output) return output.deleted ? 'deleted' : 'nothing to delete';
    const words = 'value' in output ? [JSON.stringify(output.value)] : describeCreated(output.created);
    const revision = revisionOf({ output });
    const expiry = output.expiresAt === undefined || output.expiresAt === 0 ? [] : [`expires at ${output.expiresAt}`];
    const at = operation.at === undefined ? [] : [`observed at ${operation.at}`];
    return [
      ...words,
      ...(revision === undefined ? [] : [`revision ${revision}`]),
      ...expiry,
      ...(expiry.length === 0 ? [] : at),
    ].join(', ');
  }
}

function describeRequest({ op, input, condition, ttl }: Operation): string {
  const words = [input === null ? op : `${op} ${JSON.stringify(input)}`];
  if (ttl !== undefined) words.push(`with TTL ${ttl} ms`);
  if (condition?.revision === null) words.push('if absent');
  else if (condition !== undefined) words.push(`if revision ${condition.revision}`);
  return words.join(' ');
}

function describeCreated(created: boolean | undefined): string[] {
  if (created === undefined) return ['done'];
  return [created ? 'created' : 'replaced'];
}

/** Lists the key, the operations that no order explains, and those that preceded them. */
export function describeViolation({ key, reason, unplaced, linearized, pending }: Violation): string[] {
  const [culprit, ...contradicted] = unplaced.map(describeOperation);
  return [
    `key ${JSON.stringify(key)} is not linearizable: ${reason}`,
    `  ${culprit ?? ''}`,
    ...section('conflicts with:', contradicted),
    ...section('valid ordering up to this point:', linearized.map(describeOperation)),
    ...section('pending or never applied:', pending.map(describeOperation)),
  ];
}

function section(title: string, lines: readonly string[]): string[] {
  if (lines.length === 0) return [];
  const left = lines.length - linesMax;
  return [
    title,
    ...(left > 0 ? [`  (${left} earlier operations omitted)`] : []),
    ...lines.slice(-linesMax).map((line) => `  ${line}`),
  ];
}
