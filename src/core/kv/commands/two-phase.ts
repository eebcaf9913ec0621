/**
 * The steps of a transaction that spans partitions (`server/service/transactions/coordinator.ts`). An intent locks its
 * keys: until it is gone, `machine.ts` applies no other command that names one of them.
 *
 * Safety: finishing runs the chosen branch again, with the version and log time of the prepare. Its keys cannot have
 * changed, so it does exactly what the prepare reported. `two-phase-codec.ts` has the encoding.
 */
import { assert } from '../../../base/assert.ts';
import { ByteReader } from '../byte-reader.ts';
import type { EntryEffects } from '../entry-effects.ts';
import { earlierResult, runOnce } from '../idempotency.ts';
import type { Decision, Intent, TransactionId } from '../intents.ts';
import { lockName } from '../transaction-table.ts';
import type { CommandResult, Dedup, OperationResult, Trial } from '../types.ts';
import type { CommandSpec } from './spec.ts';
import type { Operation } from './table.ts';
import type { TransactionCommand } from './transaction.ts';
import { encodeShare, twoPhaseCodec } from './two-phase-codec.ts';

export type TwoPhaseCommand = { readonly type: 'two_phase' } & TwoPhaseStep;

export type TwoPhaseStep =
  | Prepare
  /** At the home. Commits if the intent is still there, and returns `result`, which is recorded for retries. */
  | { readonly step: 'decide'; readonly id: TransactionId; readonly decision: Decision; readonly result: Trial }
  /** Removes the intent unless the transaction has committed, which only the home knows. */
  | { readonly step: 'abort'; readonly id: TransactionId }
  | Finish
  /** At the home, once every participant has finished. */
  | { readonly step: 'forget'; readonly ids: readonly TransactionId[] };

export interface Prepare {
  readonly step: 'prepare';
  /** At the home, `revision` is 0, and the entry's revision takes its place. */
  readonly id: TransactionId;
  readonly timeoutMs: number;
  /** The limit on the values that the gets of both branches return. */
  readonly readBytesMax: number;
  /** Whether the leader waits for locked keys. The state machine ignores it. */
  readonly waits: boolean;
  /** No share has an `otherwise`. If a comparison fails, the prepare then locks nothing, and reports revision 0. */
  readonly failsEarly: boolean;
  /** At the home: if this request has a result already, the prepare returns it and does nothing. */
  readonly request: Dedup | undefined;
  readonly share: TransactionCommand;
}

/** At a participant. */
export interface Finish {
  readonly step: 'finish';
  readonly id: TransactionId;
  /** The revision of the intent that the decision names. */
  readonly revision: number;
  readonly branch: Decision['branch'];
}

type Shares = CommandSpec<TransactionCommand>;

export function twoPhaseOf(shares: Shares): CommandSpec<TwoPhaseCommand> {
  const keys = (command: TwoPhaseCommand): readonly Uint8Array[] =>
    command.step === 'prepare' ? shares.keys(command.share) : [];
  return {
    ...twoPhaseCodec(shares),
    keys,
    // Safety: a full disk refuses no later step, because locks would block the deletes that free space.
    grows: (command) => command.step === 'prepare' && shares.grows(command.share),
    // The values are not in the finishing entry, so they go into its change record.
    implies: () => [],
    apply: (entry, command) =>
      command.step === 'prepare' ? prepare(shares, entry, command) : settle(shares, entry, command),
  };
}

function prepare(shares: Shares, entry: EntryEffects, command: Prepare): CommandResult {
  const { request, timeoutMs, share } = command;
  const earlier = request && earlierResult(entry, request);
  if (earlier !== undefined) return earlier;
  const { revision, incarnation, logTime: at, transactions } = entry;
  const id = command.id.revision === 0 ? { home: command.id.home, revision } : command.id;
  const slot = transactions.freeSlot();
  if (slot === undefined) return { type: 'rejected', reason: 'too_many_transactions' };

  const attempt = (parts: Partial<TransactionCommand>): CommandResult =>
    shares.apply(entry.fork(), { ...nothing, ...parts });
  const compared = attempt({ compare: share.compare });
  const holds = compared.type === 'transaction' && compared.succeeded;
  if (!holds && command.failsEarly) {
    // Safety: the failure is recorded, or a delayed attempt of the same request could still succeed.
    if (request !== undefined) runOnce(entry, request, () => failed);
    return { type: 'prepared', revision: 0, holds, then: failed, otherwise: failed };
  }
  const then = attempt({ then: holds ? share.then : [] });
  const otherwise = attempt({ then: share.otherwise });
  if (!isTrial(then) || !isTrial(otherwise) || readBytesOf(then) + readBytesOf(otherwise) > command.readBytesMax) {
    return { type: 'result_too_large' };
  }

  const keys = [...new Map(shares.keys(share).map((key) => [lockName(key), key])).values()];
  // Removes the expired keys now. The others count as present until they are unlocked.
  for (const key of keys) entry.header(key);
  const encoded = encodeShare(shares, { ...share, compare: [] });
  entry.setTransaction(slot, { type: 'intent', id, at, timeoutMs, revision, incarnation, keys, share: encoded });
  return { type: 'prepared', revision, holds, then, otherwise };
}

function settle(shares: Shares, entry: EntryEffects, command: Exclude<TwoPhaseStep, Prepare>): CommandResult {
  if (command.step === 'forget') {
    for (const found of command.ids.map((id) => entry.transactions.find(id))) {
      if (found?.record.type === 'commit') entry.setTransaction(found.slot, undefined);
    }
    return absent;
  }
  // Safety: without its intent a transaction cannot commit, even one that only reads. Its locks may have been released.
  const { slot, record } = entry.transactions.find(command.id) ?? {};
  if (slot === undefined || record === undefined) return absent;
  if (record.type === 'commit') return { type: 'settled', state: 'committed', decision: record.decision };
  if (command.step === 'decide') {
    const { id, decision, result } = command;
    entry.setTransaction(slot, { type: 'commit', id, at: entry.logTime, timeoutMs: record.timeoutMs, decision });
    runBranch(shares, entry, record, decision.branch);
    return result;
  }
  entry.setTransaction(slot, undefined);
  // Safety: a prepare that was delivered again has another revision, and must not write a second time.
  if (command.step === 'finish' && command.revision === record.revision)
    runBranch(shares, entry, record, command.branch);
  return { type: 'settled', state: 'released' };
}

/**
 * A lease that has ended since the prepare cannot fail the transaction any more. Its cleanup may already be over, so
 * the keys that the branch attaches to it are deleted at once.
 */
function runBranch(shares: Shares, entry: EntryEffects, intent: Intent, branch: Decision['branch']): void {
  if (branch === 'neither') return;
  const orphans = new Map<string, Uint8Array>();
  const operations = shares.read(new ByteReader(intent.share, 1))[branch].flatMap((operation): Operation[] => {
    if (operation.type === 'get') return [];
    const keepsLease = operation.type === 'touch' || (operation.type === 'put' && operation.keepLease === true);
    if (!keepsLease) orphans.delete(lockName(operation.key));
    if (operation.type !== 'put' || operation.lease === undefined) return [operation];
    const { lease, ...unleased } = operation;
    if (entry.leases.get(lease)?.state === 'active') return [operation];
    orphans.set(lockName(operation.key), operation.key);
    return [unleased];
  });
  entry.asOf(intent, () => {
    const result = shares.apply(entry, { ...nothing, then: operations });
    assert(result.type === 'transaction', 'a branch that succeeded when it was prepared succeeds again');
    for (const key of orphans.values()) entry.delete(key);
  });
}

export function readBytesOf(trial: Trial): number {
  const results: readonly OperationResult[] = trial.type === 'transaction' ? trial.results : [];
  return results.reduce((bytes, result) => bytes + (result.type === 'value' ? result.record.value.length : 0), 0);
}

function isTrial(result: CommandResult): result is Trial {
  return result.type === 'transaction' || result.type === 'aborted';
}

const nothing: TransactionCommand = { type: 'transaction', compare: [], then: [], otherwise: [] };
const failed: Trial = { type: 'transaction', succeeded: false, results: [] };
const absent: CommandResult = { type: 'settled', state: 'absent' };
