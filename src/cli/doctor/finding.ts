import type { Observation } from './observation.ts';

export type Finding =
  | { readonly level: 'ok'; readonly message: string; readonly advice?: string }
  | { readonly level: 'warn' | 'fail' | 'skip'; readonly message: string; readonly advice: string };

/** Returns at least one finding. */
export type Check = (observed: Observation) => Finding[];

export const ok = (message: string): Finding => ({ level: 'ok', message });
/** Advice for a healthy cluster. Its level is `ok`, so it does not fail `--strict`. */
export const note = (message: string, advice: string): Finding => ({ level: 'ok', message, advice });
export const warn = (message: string, advice: string): Finding => ({ level: 'warn', message, advice });
export const fail = (message: string, advice: string): Finding => ({ level: 'fail', message, advice });
export const skip = (message: string, advice: string): Finding => ({ level: 'skip', message, advice });

/** The findings that apply, or else an `ok` with this message. */
export function orOk(findings: readonly (Finding | false | undefined)[], message: string): Finding[] {
  const found = findings.filter((finding) => finding !== false && finding !== undefined);
  return found.length > 0 ? found : [ok(message)];
}
