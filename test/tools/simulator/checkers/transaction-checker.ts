/**
 * Checks that multi-key commands are atomic, which single-key histories cannot show. Two keys that are always written
 * together with the same value are never seen to differ. A counter that is raised by compare-and-set ends at the number
 * of acknowledged increments, plus at most those of unknown outcome.
 */
import { countOf, type ClientRequest } from '../workload/requests.ts';
import type { PartOutcome } from '../workload/responses.ts';
import { Violation } from '../violation.ts';

interface Count {
  readonly acknowledged: Set<number>;
  unknown: number;
}

export class TransactionChecker {
  readonly #counts = new Map<string, Count>();

  settled({ what }: ClientRequest, outcomes: readonly PartOutcome[]): void {
    if (what === 'pair') checkPair(outcomes);
    if (what === 'count') for (const one of outcomes) this.#count(one);
  }

  /** Checks the final value of a counter. */
  ended(key: string, value: string | undefined): void {
    const count = this.#counts.get(key);
    if (count === undefined) return;
    const [is, least] = [countOf(value), count.acknowledged.size];
    if (is >= least && is <= least + count.unknown) return;
    const bounds = `${least} were acknowledged and ${count.unknown} may have been done`;
    throw new Violation('transactions', `${key} was counted up to ${is}, but ${bounds}`);
  }

  #count({ part, outcome }: PartOutcome): void {
    if (part.op !== 'put' || outcome === 'failed') return;
    let count = this.#counts.get(part.key);
    if (count === undefined) this.#counts.set(part.key, (count = { acknowledged: new Set(), unknown: 0 }));
    if (outcome === 'unknown') {
      count.unknown += 1;
      return;
    }
    const number = countOf(part.input ?? undefined);
    if (count.acknowledged.has(number)) throw new Violation('transactions', `${part.key} became ${number} twice`);
    count.acknowledged.add(number);
  }
}

function checkPair(outcomes: readonly PartOutcome[]): void {
  const [left, right] = outcomes.map(({ output, outcome }) => (outcome === 'ok' ? JSON.stringify(output) : outcome));
  if (left === right) return;
  const keys = outcomes.map(({ part }) => part.key).join(' and ');
  throw new Violation('transactions', `${keys} were read with different values: ${left} and ${right}`);
}
