/** The question of `flotilla import --prune`. */
import { quoteKey } from '../../api/quote-key.ts';
import type { Key } from '../../client/connect.ts';
import type { Surplus } from '../../libraries/import-export/prune.ts';
import { printNotice } from '../session/session.ts';
import { canAsk, confirm } from '../terminal/confirmation.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';

export interface PrunePlan {
  readonly prefix: string;
  readonly records: number;
  readonly surplus: Surplus;
}

/** Shows the counts, and resolves with whether to go on. Unlike `del --prefix`, it never goes on without an answer. */
export async function confirmPrune({ prefix, records, surplus }: PrunePlan, isAnswered: boolean): Promise<boolean> {
  const { keys, leased, first = '', last = '' } = surplus;
  const quote = (key: Key): string => quoteKey(Buffer.from(key));
  const range = keys === 0 ? '' : ` (${keys === 1 ? quote(first) : `${quote(first)} to ${quote(last)}`})`;
  const spared = leased === 0 ? '' : `, and spares ${countOf(leased, 'leased key')}`;
  const plan = `takes ${countOf(records, 'key')} from the input, deletes ${countOf(keys, 'other key')}${range}${spared}`;
  const summary = `Under ${quote(prefix)}, this ${plan}.`;
  if (!isAnswered) return askToPrune(summary);
  printNotice(summary);
  return true;
}

/** Shows the summary, and resolves with whether the user agrees. Without a terminal, it refuses. */
export async function askToPrune(summary: string): Promise<boolean> {
  printNotice(summary);
  if (!canAsk()) {
    process.exitCode = usageExitCode;
    printNotice('Nothing was changed. Pass --yes to go on without a terminal.');
    return false;
  }
  return confirm(process.stderr.isTTY ? 'Go on?' : `${summary} Go on?`);
}
