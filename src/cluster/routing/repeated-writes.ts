/** What the router may do with a forwarded write whose leader has been replaced without responding. */
import { decodeCommand } from '../../core/kv/command.ts';
import type { CommandResult } from '../../core/kv/types.ts';
import type { KvOutcome } from './requests.ts';

/**
 * - `repeat`: send it to the new leader at once.
 * - `give_up`: report an unknown outcome soon. The service that sent it recovers from that by itself.
 * - `wait`: only the old leader's response can spare the client an unknown outcome.
 */
export type Failover = 'repeat' | 'give_up' | 'wait';

/**
 * Safety: a write is repeated only if each of its operations has an idempotency key. Whichever attempt comes first in
 * the log then takes effect, and the other replays its record. `recordsLast` says that a record outlasts the request's
 * deadline, after which no attempt starts.
 */
export function failoverOf(body: Buffer, recordsLast: boolean): Failover {
  const { command, dedup } = decodeCommand(body);
  if (command.type === 'lease') return 'give_up';
  // The coordinator has rules of its own for a decision that was delivered twice.
  if (command.type === 'two_phase') return command.step === 'prepare' ? 'give_up' : 'wait';
  const hasKeys =
    command.type === 'batch' ? command.items.every((item) => item.dedup !== undefined) : dedup !== undefined;
  return hasKeys && recordsLast ? 'repeat' : 'wait';
}

/**
 * The outcome of a write that was sent twice. `first` resolves with undefined if that attempt's response is lost.
 *
 * Safety: only a recorded result holds for both attempts. Any other outcome of the repetition says nothing about the
 * first attempt, and so counts only once that is known to have had no effect.
 */
export async function outcomeOfBoth(
  first: Promise<KvOutcome | 'never_ran' | undefined>,
  repetition: KvOutcome,
): Promise<KvOutcome | undefined> {
  if (isRecorded(repetition)) return repetition;
  const outcome = await first;
  if (outcome === 'never_ran') return repetition;
  if (outcome === undefined) return undefined;
  if (outcome.type === 'done') return isRecorded(outcome) ? outcome : undefined;
  return outcome.type === 'unknown' || outcome.type === 'in_progress' ? outcome : repetition;
}

function isRecorded(outcome: KvOutcome): boolean {
  return outcome.type === 'done' && isRecordedResult(outcome.result);
}

/** See `runOnce`. */
function isRecordedResult(result: CommandResult): boolean {
  if (result.type === 'batch') return result.results.every(isRecordedResult);
  return result.type !== 'session_expired' && result.type !== 'result_too_large';
}
