/**
 * Checks what the linearizability checker cannot, because it sees the operations of a batch as concurrent: over all
 * attempts, operations on one key take effect in request order, each write has its own revision, and a retry gets the
 * same results.
 */
import type { OperationResult } from '../../../../src/core/kv/types.ts';
import { outputOf } from '../workload/responses.ts';
import type { Part } from '../workload/requests.ts';
import { Violation } from '../violation.ts';

export class BatchChecker {
  /** The results known so far, by position. */
  readonly results: (OperationResult | undefined)[] = [];
  readonly #parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    this.#parts = parts;
  }

  /** Takes the response to one attempt, with undefined for each failed operation. Throws a Violation. */
  add(response: readonly (OperationResult | undefined)[]): void {
    for (const [position, part] of this.#parts.entries()) {
      // A get after the last write of its key is read again by each attempt.
      const isRecorded = this.#parts.slice(position).some(({ op, key }) => key === part.key && op !== 'get');
      const earlier = isRecorded ? this.results[position] : undefined;
      const result = response[position] ?? earlier;
      this.results[position] = result;
      if (earlier === undefined || result === undefined) continue;
      const [first, again] = [JSON.stringify(outputOf(part, earlier)), JSON.stringify(outputOf(part, result))];
      if (first === again) continue;
      throw new Violation('exactly once', `${part.op} ${part.key} in a batch returned ${first}, and ${again} on retry`);
    }
    this.#checkOrder();
  }

  #checkOrder(): void {
    const written = new Map<string, number>();
    const seen = new Map<string, number>();
    for (const [position, { op, key }] of this.#parts.entries()) {
      const revision = revisionOf(this.results[position]);
      if (revision === undefined) continue;
      // Consecutive gets run in parallel, so a get is compared with writes only.
      const least = op === 'get' ? (written.get(key) ?? 0) : (seen.get(key) ?? 0) + 1;
      if (revision < least) {
        throw new Violation('batch order', `${op} ${key} at ${position} has revision ${revision}, less than ${least}`);
      }
      if (op !== 'get') written.set(key, revision);
      seen.set(key, Math.max(revision, seen.get(key) ?? 0));
    }
  }
}

function revisionOf(result: OperationResult | undefined): number | undefined {
  if (result?.type === 'value') return result.record.revision;
  return result?.type === 'put' || result?.type === 'deleted' ? result.revision : undefined;
}
