/**
 * A bare number is a duration in seconds, but most libraries for locks and queues take milliseconds. Where a large
 * number is more often that mistake than meant, the call asks for the unit.
 */
import { invalidArgument } from '../flotilla-error.ts';

/** Throws `invalid_argument` for a number that may be meant as milliseconds, such as 30000, also if it is a text. */
export function checkSeconds(name: string, given: unknown): void {
  const value = typeof given === 'string' ? Number(given) : given;
  if (typeof value !== 'number' || !Number.isFinite(value) || value < 1000) return;
  // Whole minutes, such as 3600 and 86400, are plainly seconds, unless they are also a round number of milliseconds.
  if (value % 60 === 0 && value % 500 !== 0) return;
  throw invalidArgument(
    `${name} is ${value}, which may be meant as milliseconds, but a number is in seconds. Write "${value}ms" or "${value}s".`,
  );
}
