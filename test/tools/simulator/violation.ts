import { asError } from '../../../src/base/errors.ts';
import type { PartitionId } from '../../../src/core/ports/ids.ts';

/** A broken guarantee or invariant. It is always a bug, in the store or in the simulator. */
export class Violation extends Error {
  override readonly name = 'Violation';
  readonly rule: string;
  readonly partition: PartitionId | undefined;

  constructor(rule: string, message: string, partition?: PartitionId) {
    super(message);
    this.rule = rule;
    this.partition = partition;
  }

  /** Wraps any unexpected error from a node, so that its own assertions also act as checks. */
  static of(error: unknown): Violation {
    if (error instanceof Violation) return error;
    const { name, message, stack } = asError(error);
    const violation = new Violation(name === 'AssertionError' ? 'assertion' : name, message);
    if (stack !== undefined) violation.stack = stack;
    return violation;
  }
}
