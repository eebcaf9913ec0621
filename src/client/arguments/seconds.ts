/**
 * A bare number is a duration in seconds, but most libraries for locks and queues take milliseconds. Where a large
 * number is more often that mistake than meant, the call asks for the unit.
 */
import { invalidArgument } from '../flotilla-error.ts';

/** Throws `invalid_argument` for a number that may be meant as milliseconds, such as 30000. Any other value passes. */
export function checkSeconds(name: string, value: unknown): void {
  if (typeof value !== 'number' || value < 1000) return;
  // Whole minutes, such as 3600 and 86400, are plainly seconds, unless they are also a round number of milliseconds.
  if (value % 60 === 0 && value % 500 !== 0) return;
  throw invalidArgument(
    `${name} is ${value}, which may be meant as milliseconds, but a number is in seconds. Write "${value}ms" or "${value}s".`,
  );
}
