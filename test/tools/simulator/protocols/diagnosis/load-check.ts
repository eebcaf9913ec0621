/**
 * A report of the load that is not sampled is exact. In total, for each caller and for each key, it counts once every
 * call of its period that a reporting node has received since its start, and no other call.
 */
import type { TopReport, TopRequest } from '../../../../../src/server/service/diagnosis/diagnosis.ts';
import { textOf } from '../../checkers/watch-checker.ts';
import { Violation } from '../../violation.ts';
import type { CountedCall } from './callers.ts';

export interface LoadQuestion extends Pick<TopRequest, 'lastMs' | 'caller'> {
  /** Each node evaluates the period at some true time between these two. */
  readonly sentAtMs: number;
  readonly receivedAtMs: number;
  /** Whether the node that counted a call must have contributed it to this report. */
  readonly isReported: (call: CountedCall) => boolean;
}

/** Covers the rounding of clocks that drift. */
const roundingMs = 0.001;

/** The report must be sorted by calls, with rows for all callers and keys. */
export function checkLoad(report: TopReport, calls: readonly CountedCall[], question: LoadQuestion): void {
  if (report.sampled) return;
  const { lastMs, caller, sentAtMs, receivedAtMs, isReported } = question;
  const ageMs = (call: CountedCall, atMs: number): number => (atMs - call.atMs) * call.node.clock.rate;
  const possible = calls
    .filter((call) => caller === undefined || call.caller.address === caller)
    .filter((call) => ageMs(call, sentAtMs) < lastMs + roundingMs);
  const certain = possible.filter((call) => ageMs(call, receivedAtMs) < lastMs - roundingMs && isReported(call));
  const check = (what: string, reported: number | undefined, selects: (call: CountedCall) => boolean): void => {
    const min = certain.filter(selects).length;
    const max = possible.filter(selects).length;
    if ((reported ?? 0) >= min && (reported ?? 0) <= max) return;
    throw new Violation('load', `${reported ?? 0} calls ${what} are reported for ${lastMs} ms, not ${min} to ${max}`);
  };
  check('in total', report.total.calls, () => true);
  for (const tokenId of new Set(calls.map((call) => call.caller.tokenId))) {
    const row = report.callers.find((one) => one.tokenId === tokenId);
    check(`of ${tokenId}`, row?.calls, (call) => call.caller.tokenId === tokenId);
  }
  for (const key of new Set(calls.map((call) => call.key))) {
    check(`on ${key}`, report.keys.find(({ name }) => textOf(name) === key)?.calls, (call) => call.key === key);
  }
}
