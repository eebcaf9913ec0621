/** Assertions about the violations that a checker reports. */
import { expect } from 'vitest';
import { Violation } from '../../tools/simulator/violation.ts';
import { partition } from './raft-script.ts';

/** The rule and message of the Violation that `act` throws. */
function checked(act: () => void): { readonly rule: string; readonly message: string } {
  try {
    act();
  } catch (error) {
    if (!(error instanceof Violation)) throw error;
    expect(error.partition).toBe(partition);
    return { rule: error.rule, message: error.message };
  }
  throw new Error('nothing was found wrong');
}

/** `history` alone is valid, and `act` then breaks the given rule. */
export function expectViolation(rule: string, says: string, act: () => void): void {
  const violation = checked(act);
  expect(violation).toEqual({ rule, message: expect.stringContaining(says) as string });
}
