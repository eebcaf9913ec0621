/**
 * Checks that a history is linearizable: some order of its operations, in which each takes effect once between its call
 * and its return, explains every response. Keys are independent, so each is checked separately (Horn and Kroening,
 * "Faster linearizability checking via P-compositionality", 2015). `search.ts` has the algorithm.
 */
import { prepare } from './register.ts';
import { Search } from './search.ts';
import type { Operation } from './types.ts';

export interface CheckOptions {
  /** The limit on search steps per key. Default 2,000,000, a few seconds. It does not depend on the machine. */
  readonly stepsMax?: number;
  /** Gives up `msMax` milliseconds after the start. Default: no time limit. */
  readonly time?: { readonly nowMs: () => number; readonly msMax: number };
}

export type CheckResult =
  | { readonly type: 'linearizable'; readonly keys: number; readonly operations: number; readonly steps: number }
  | Violation
  /** The search ran out of steps or time. This is not a pass. */
  | { readonly type: 'undecided'; readonly keys: readonly string[]; readonly steps: number };

/** The first key that is not linearizable, and the shortest prefix of its history that shows it. */
export interface Violation {
  readonly type: 'violation';
  readonly key: string;
  readonly reason: string;
  /** The response that no order explains, followed by any that it contradicts directly. */
  readonly unplaced: readonly Operation[];
  /** A valid order of the operations before that response, with only the writes of unknown outcome that it needs. */
  readonly linearized: readonly Operation[];
  /** The other writes that were in flight or had an unknown outcome at that time. */
  readonly pending: readonly Operation[];
}

const stepsMaxDefault = 2_000_000;

/** `operations` may come in any order. The same operations give the same result, unless time runs out. */
export function checkHistory(operations: Iterable<Operation>, options: CheckOptions = {}): CheckResult {
  const budget = new Budget(options);
  const undecided: string[] = [];
  const byKey = Map.groupBy(operations, ({ key }) => key);
  let count = 0;
  for (const [key, ofKey] of byKey) {
    count += ofKey.length;
    const outcome = attempt(ofKey, budget);
    if (outcome.type === 'impossible') return violation(key, ofKey, outcome, budget);
    if (outcome.type === 'undecided') undecided.push(key);
  }
  const { steps } = budget;
  if (undecided.length > 0) return { type: 'undecided', keys: undecided, steps };
  return { type: 'linearizable', keys: byKey.size, operations: count, steps };
}

type Attempt =
  | { readonly type: 'linearizable'; readonly order: readonly Operation[] }
  | Impossible
  | { readonly type: 'undecided' };

interface Impossible {
  readonly type: 'impossible';
  readonly reason: string;
  readonly operations: readonly Operation[];
  /** The likely time of the first response that cannot be explained. The bisection starts there. */
  readonly at: number;
}

function attempt(operations: readonly Operation[], budget: Budget): Attempt {
  const prepared = prepare(operations);
  if (prepared.type === 'impossible') return prepared;
  const search = new Search(prepared.register);
  budget.beginKey();
  const verdict = search.run(() => budget.maySpend());
  if (verdict === 'linearizable') return { type: verdict, order: search.order() };
  if (verdict === 'undecided') return { type: verdict };
  return {
    type: verdict,
    reason: 'no ordering of the earlier operations explains this result',
    operations: [],
    at: search.reached(),
  };
}

/**
 * Finds the shortest prefix that is not linearizable by bisection, since every prefix of a linearizable history is
 * linearizable. An undecided prefix counts as linearizable, so the reported one may be longer than necessary.
 */
function violation(key: string, operations: readonly Operation[], failure: Impossible, budget: Budget): Violation {
  const completed = operations
    .filter(({ outcome }) => outcome === 'ok')
    .toSorted((one, other) => returned(one) - returned(other));
  let bad = { responses: completed.length, failure };
  let good: { readonly responses: number; readonly order: readonly Operation[] } = { responses: 0, order: [] };
  const likely = completed.findLastIndex((operation) => returned(operation) <= failure.at) + 1;
  const hints = [likely, likely - 1];
  while (good.responses + 1 < bad.responses) {
    const hint = hints.pop();
    const responses = hint ?? (good.responses + bad.responses) >> 1;
    if (responses <= good.responses || responses >= bad.responses) continue;
    const originals = prefix(operations, completed, responses);
    const outcome = attempt([...originals.keys()], budget);
    if (outcome.type === 'impossible') bad = { responses, failure: outcome };
    else if (outcome.type === 'undecided') good = { ...good, responses };
    else good = { responses, order: outcome.order.map((operation) => originals.get(operation) ?? operation) };
  }
  const culprits = completed.slice(bad.responses - 1, bad.responses);
  const unplaced = [...new Set([...culprits, ...bad.failure.operations])];
  const shown = new Set([...good.order, ...unplaced]);
  const pending = [...prefix(operations, completed, bad.responses).values()].filter(
    (operation) => operation.op !== 'get' && operation.outcome !== 'failed' && !shown.has(operation),
  );
  return { type: 'violation', key, reason: bad.failure.reason, unplaced, linearized: good.order, pending };
}

/** The history up to the given number of responses, mapped to its originals. Calls in flight become `unknown`. */
function prefix(
  operations: readonly Operation[],
  completed: readonly Operation[],
  responses: number,
): Map<Operation, Operation> {
  const known = new Set(completed.slice(0, responses));
  const end = Math.max(...completed.slice(responses - 1, responses).map(returned));
  const begun = operations.filter(({ call }) => call <= end);
  return new Map(
    begun.map((operation) => {
      if (operation.outcome !== 'ok' || known.has(operation)) return [operation, operation];
      return [{ ...operation, output: null, return: null, outcome: 'unknown' }, operation];
    }),
  );
}

function returned(operation: Operation): number {
  return operation.return ?? Infinity;
}

class Budget {
  steps = 0;
  readonly #stepsMax: number;
  readonly #isOver: () => boolean;
  #stepsOfKey = 0;

  constructor({ stepsMax = stepsMaxDefault, time }: CheckOptions) {
    this.#stepsMax = stepsMax;
    const endMs = time === undefined ? Infinity : time.nowMs() + time.msMax;
    this.#isOver = () => time !== undefined && time.nowMs() > endMs;
  }

  beginKey(): void {
    this.#stepsOfKey = 0;
  }

  /** Reads the clock at the first step of a key, and then every 512 steps. */
  maySpend(): boolean {
    if (this.#stepsOfKey >= this.#stepsMax || (this.#stepsOfKey % 512 === 0 && this.#isOver())) return false;
    this.#stepsOfKey += 1;
    this.steps += 1;
    return true;
  }
}
