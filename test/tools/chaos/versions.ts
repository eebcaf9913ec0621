/**
 * Checks that a history of versioned writes and reads is linearizable and durable.
 *
 * Each key has one writer, which writes versions 1, 2, 3 and so on in sequence, and moves to a new key after an unknown
 * outcome. A version that is read therefore identifies its write and all earlier ones.
 */
import type { Operation } from '../history/types.ts';

/** `unknown`: it may have been applied, or may be later, or never. */
export type WriteOutcome = 'acknowledged' | 'not_applied' | 'unknown';

export interface Write {
  readonly key: string;
  /** Starts at 1. A write that was not applied still uses up its version. */
  readonly version: number;
  /** Milliseconds on one monotonic clock, taken before the request was sent and after the response was read. */
  readonly startedAt: number;
  readonly endedAt: number;
  readonly outcome: WriteOutcome;
  /** Describes the response, for debugging. */
  readonly response?: string;
}

export interface Read {
  readonly key: string;
  /** 0 if the key was absent. */
  readonly version: number;
  readonly startedAt: number;
  readonly endedAt: number;
}

/** A write without a response is recorded as `unknown`. A read without one is omitted. */
export interface History {
  readonly writes: readonly Write[];
  readonly reads: readonly Read[];
}

export function operationsOf({ writes, reads }: History): Operation[] {
  return [...writes.map(putOf), ...reads.map(getOf)];
}

/** Versions increase with each write, so they are checked as revisions. */
function putOf({ key, version, startedAt, endedAt, outcome, response }: Write): Operation {
  const request = { process: `writer${response === undefined ? '' : ` (${response})`}`, op: 'put', key } as const;
  const times = { input: String(version), call: startedAt, return: endedAt };
  if (outcome === 'acknowledged') return { ...request, ...times, output: { revision: version }, outcome: 'ok' };
  return { ...request, ...times, output: null, outcome: outcome === 'not_applied' ? 'failed' : 'unknown' };
}

function getOf({ key, version, startedAt, endedAt }: Read): Operation {
  const output = version === 0 ? null : { value: String(version), revision: version };
  return { process: 'reader', op: 'get', key, input: null, output, call: startedAt, return: endedAt, outcome: 'ok' };
}
