/**
 * The steps of a transaction that spans partitions (`server/service/transactions/coordinator.ts`). An intent locks its
 * keys: until it is gone, `machine.ts` applies no other command that names one of them.
 *
 * Safety: finishing runs the chosen branch again, with the version and log time of the prepare. Its keys cannot have
 * changed, so it does exactly what the prepare reported. `two-phase-codec.ts` has the steps and their encoding.
 */
import { assert } from '../../../base/assert.ts';
import { ByteReader } from '../byte-reader.ts';
import type { EntryEffects } from '../entry-effects.ts';
import { earlierResult, runOnce } from '../idempotency.ts';
import type { Decision, Intent, TransactionId } from '../intents.ts';
import { lockName } from '../transaction-table.ts';
import type { CommandResult, Trial } from '../types.ts';
import { commit, type CommitStep } from './commit.ts';
import type { Operation } from './operation.ts';
import type { CommandSpec } from './spec.ts';
import type { TransactionCommand } from './transaction.ts';
import { isTrial, noResults, readBytesOf, runOperations } from './trials.ts';
import {
  encodeTransactionShare,
  twoPhaseCodec,
  type Prepare,
  type TwoPhaseCommand,
  type TwoPhaseStep,
} from './two-phase-codec.ts';

type ShareCommandSpec = CommandSpec<TransactionCommand>;

export function twoPhaseOf(shares: ShareCommandSpec): CommandSpec<TwoPhaseCommand> {
  return {
    ...twoPhaseCodec(shares),
    keys: (command) => ('share' in command ? shares.keys(command.share) : []),
    // Safety: a full disk refuses no later step, because locks would block the deletes that free space.
    grows: (command) => 'share' in command && shares.grows(command.share),
    // The values are not in a deciding or finishing entry, so they go into its change record.
    implies: (command) => (command.step === 'commit' ? shares.implies(command.share) : []),
    apply(entry, command) {
      if (command.step === 'prepare') return prepare(shares, entry, command);
      return command.step === 'commit' ? commit(shares, entry, command) : settle(shares, entry, command);
    },
  };
}

function prepare(shares: ShareCommandSpec, entry: EntryEffects, command: Prepare): CommandResult {
  const { request, timeoutMs, share } = command;
  const earlier = request && earlierResult(entry, request);
  if (earlier !== undefined) return earlier;
  const { revision, generation, logTime: at, transactions } = entry;
  const id = command.id.revision === 0 ? { home: command.id.home, revision } : command.id;
  const slot = transactions.freeSlot(entry.limitFactor);
  if (slot === undefined) return { type: 'rejected', reason: 'too_many_transactions' };

  const tried = shares.apply(entry.fork(), { ...share, otherwise: [] });
  const holds = tried.type !== 'transaction' || tried.succeeded;
  if (!holds && command.failsEarly) {
    // Safety: the failure is recorded, or a delayed attempt of the same request could still succeed.
    if (request !== undefined) runOnce(entry, request, () => failed);
    return { type: 'prepared', revision: 0, holds, then: failed, otherwise: failed };
  }
  const then = holds ? tried : noResults;
  const otherwise = runOperations(shares, entry.fork(), share.otherwise);
  if (!isTrial(then) || !isTrial(otherwise) || readBytesOf(then) + readBytesOf(otherwise) > command.readBytesMax) {
    return { type: 'result_too_large' };
  }

  const keys = [...new Map(shares.keys(share).map((key) => [lockName(key), key])).values()];
  // Removes the expired keys now. The others count as present until they are unlocked.
  for (const key of keys) entry.header(key);
  const encoded = encodeTransactionShare(shares, { ...share, compare: [] });
  entry.setTransaction(slot, { type: 'intent', id, at, timeoutMs, revision, generation, keys, share: encoded });
  return { type: 'prepared', revision, holds, then, otherwise };
}

type SettlementStep = Exclude<TwoPhaseStep, Prepare | CommitStep>;

function settle(shares: ShareCommandSpec, entry: EntryEffects, command: SettlementStep): CommandResult {
  if (command.step === 'forget') return forget(entry, command.ids);
  // Safety: without its intent a transaction cannot commit, even one that only reads. Its locks may have been released.
  const { slot, record } = entry.transactions.find(command.id) ?? {};
  if (slot === undefined || record === undefined) return command.step === 'fence' ? fence(entry, command.id) : absent;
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
  return released;
}

/** A transaction above the horizon and without a record has never committed. One at or below it may have. */
function fence(entry: EntryEffects, id: TransactionId): CommandResult {
  return entry.maybeRaiseCommitHorizon(id.revision) ? released : absent;
}

function forget(entry: EntryEffects, ids: readonly TransactionId[]): CommandResult {
  let horizon = 0;
  for (const id of ids) {
    const found = entry.transactions.find(id);
    if (found?.record.type !== 'commit') continue;
    entry.setTransaction(found.slot, undefined);
    if (id.serial !== undefined) horizon = Math.max(horizon, id.revision);
  }
  entry.maybeRaiseCommitHorizon(horizon);
  return absent;
}

/**
 * A lease that has ended since the prepare cannot fail the transaction any more. Its cleanup may already be over, so
 * the keys that the branch attaches to it are deleted at once.
 */
function runBranch(shares: ShareCommandSpec, entry: EntryEffects, intent: Intent, branch: Decision['branch']): void {
  if (branch === 'neither') return;
  const orphans = new Map<string, Uint8Array>();
  const operations = shares.read(new ByteReader(intent.share, 1))[branch].flatMap((operation): Operation[] => {
    if (operation.type === 'get') return [];
    const keepsLease = operation.type === 'touch' || (operation.type !== 'delete' && operation.keepLease === true);
    if (!keepsLease) orphans.delete(lockName(operation.key));
    if (operation.type !== 'put' || operation.lease === undefined) return [operation];
    const { lease, ...unleased } = operation;
    if (entry.leases.get(lease)?.state === 'active') return [operation];
    orphans.set(lockName(operation.key), operation.key);
    return [unleased];
  });
  entry.asOf(intent, () => {
    const result = runOperations(shares, entry, operations);
    assert(result.type === 'transaction', 'a branch that succeeded when it was prepared succeeds again');
    for (const key of orphans.values()) entry.delete(key);
  });
}

const failed: Trial = { type: 'transaction', succeeded: false, results: [] };
const released: CommandResult = { type: 'settled', state: 'released' };
const absent: CommandResult = { type: 'settled', state: 'absent' };
