/** What the responses in a history say about one key. */
import type { Operation, RefusedOutput } from './types.ts';

/** What an answered operation asks of the state it meets, and does to it. */
export const Kind = {
  /** A get that found nothing, a delete that deleted nothing, a condition that failed as there was nothing. */
  seesAbsence: 0,
  seesValue: 1,
  writes: 2,
  removes: 3,
  /** A condition that failed: its answer names the revision that was there, and not the value. */
  seesRevision: 4,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

/** What a put's `created`, and a condition that held, say of the state before it. */
export const Before = { any: 0, absent: 1, present: 2 } as const;
export type Before = (typeof Before)[keyof typeof Before];

/** An answered operation. */
export interface Known {
  readonly operation: Operation;
  readonly call: number;
  readonly return: number;
  readonly kind: Kind;
  readonly before: Before;
  /** A number for each value ever put, or `none`. */
  value: number;
  readonly revision: number | undefined;
  /** The rank of the revision that must have been there, or `none`: then `before` says all. */
  requires: number;
  /** The log's time when it was answered, the greatest number where that is not known: what is due by then may be gone. */
  readonly at: number;
  /** The position of its revision among all that were answered, or `none`. */
  rank: number;
}

/** The puts of one value. */
export interface Puts {
  /** The value's number. */
  readonly value: number;
  count: number;
  /** The first by call, and the first whose revision nobody was told. */
  readonly first: Operation;
  firstWithoutRevision: Operation | undefined;
  /** When the last one returned, Infinity while one may still take effect. */
  returned: number;
}

export function isRefused(output: Operation['output']): output is RefusedOutput {
  return output !== null && 'refused' in output;
}
