import type { Operation } from '../tools/history/types.ts';

/** Includes the trailing newline. */
export function formatOperation({
  process,
  op,
  key,
  input,
  condition,
  ttl,
  output,
  at,
  call,
  return: returned,
  outcome,
}: Operation): string {
  const request = { process, op, key, input, condition, ttl };
  return `${JSON.stringify({ ...request, output, at, call, return: returned, outcome })}\n`;
}
