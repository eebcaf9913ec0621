import { operationsOf, type History } from '../tools/chaos/versions.ts';
import { checkHistory } from '../tools/history/check.ts';
import { describeViolation } from '../tools/history/describe.ts';

/** Describes a response that a linearizable, durable store could not have given. Empty if there is none. */
export function violations(history: History): string[] {
  const result = checkHistory(operationsOf(history));
  switch (result.type) {
    case 'linearizable':
      return [];
    case 'violation':
      return describeViolation(result);
    case 'undecided':
      throw new Error(`the history of ${result.keys.join(', ')} could not be checked`);
  }
}
