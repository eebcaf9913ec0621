/** What the responses in a history say about one key. */
import type { Operation, RefusedOutput } from './types.ts';

/** What a completed operation requires of the key's state, and how it changes that state. */
export const Kind = {
  /** A get, delete or failed condition that found the key absent. */
  seesAbsence: 0,
  seesValue: 1,
  writes: 2,
  removes: 3,
  /** A failed condition. Its response reports the current revision, but not the value. */
  seesRevision: 4,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

/** The state before a put, as implied by `created` or by a condition that held. */
export const Before = { any: 0, absent: 1, present: 2 } as const;
export type Before = (typeof Before)[keyof typeof Before];

/** A completed operation: one whose outcome is `ok`. */
export interface Completed {
  readonly operation: Operation;
  readonly call: number;
  readonly return: number;
  readonly kind: Kind;
  readonly before: Before;
  /** The number of the value that it wrote or saw, or `none`. */
  value: number;
  readonly revision: number | undefined;
  /** The rank of the revision that its condition required. With `none`, only `before` applies. */
  requires: number;
  /** The log time of the response, or the largest number if unknown. Values that expire by then may be absent. */
  readonly at: number;
  /** The position of its revision among all reported revisions, or `none`. */
  rank: number;
}

/** The puts of one value. */
export interface Puts {
  /** The value's number. */
  readonly value: number;
  count: number;
  /** The first put by call time. `firstWithoutRevision` is the first whose revision was not reported. */
  readonly first: Operation;
  firstWithoutRevision: Operation | undefined;
  /** When the last one returned, Infinity while one may still take effect. */
  returned: number;
}

export function isRefused(output: Operation['output']): output is RefusedOutput {
  return output !== null && 'refused' in output;
}
