/**
 * A bare number is a duration in seconds, but most libraries for locks and queues take milliseconds. A round
 * number, such as 5000, is more often that mistake than meant, so the call asks for the unit. Other numbers are usually
 * computed, and pass.
 */
import { invalidArgument } from '../flotilla-error.ts';

/** Throws `invalid_argument` for a number that may be meant as milliseconds, such as 30000, also if it is a text. */
export function checkSeconds(name: string, given: unknown): void {
  const value = typeof given === 'string' ? Number(given) : given;
  if (typeof value !== 'number' || value < 1000 || value % 500 !== 0) return;
  // Whole days, such as 2592000, are plainly seconds, unless they are also whole minutes in milliseconds.
  if (value % 86_400 === 0 && value % 60_000 !== 0) return;
  throw invalidArgument(
    `${name} is ${value}, which may be meant as milliseconds, but a number is in seconds. Write "${value}ms" or "${value}s".`,
  );
}
