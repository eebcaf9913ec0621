/** `flotilla del`. */
import { quoteKey } from '../../api/quote-key.ts';
import {
  FlotillaError,
  type DeletePrefixResult,
  type DeleteResult,
  type Key,
  type Store,
} from '../../client/connect.ts';
import { deleteSurplus, findSurplus, type Pruned, type Surplus } from '../../libraries/import-export/prune.ts';
import { definedOnly, notFound } from './run.ts';
import { refusePattern, type LiteralFlags } from './pattern.ts';
import { exitCodes, line, print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { canAsk, confirm } from '../terminal/confirmation.ts';

export interface DelFlags extends ClientFlags, LiteralFlags {
  readonly ifMatch?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly keepChanged?: boolean;
}

/** A call's timeout includes its time in the client's queue. */
const keysAtOnce = 256;

/** Not atomic. Like `rm`, it continues after a missing key. After any other error it starts no further deletes. */
export async function runDel(given: readonly string[], flags: DelFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { ifMatch, dryRun, json } = flags;
    const remove = async (key: string): Promise<DeleteResult> =>
      dryRun === true
        ? { deleted: await store.has(key), revision: undefined }
        : store.delete(key, definedOnly({ ifMatch }));
    const waiting = [...new Set(given)];
    const errors: unknown[] = [];
    let count = 0;
    while (waiting.length > 0 && errors.length === 0) {
      const results = waiting.splice(0, keysAtOnce).map(async (key) => ({ key, ...(await remove(key)) }));
      for (const result of await Promise.allSettled(results)) {
        if (result.status === 'rejected') errors.push(result.reason);
        else if (!result.value.deleted) notFound(result.value.key);
        else {
          const { key, revision, deleted } = result.value;
          count += 1;
          if (json === true) await print(line(dryRun === true ? { key, dryRun } : { key, revision, deleted }));
        }
      }
    }
    const undecided = errors.find((error) => (error as FlotillaError).outcome === 'unknown');
    if (json !== true && (count > 0 || given.length > 1)) {
      const isOneKey = given.length === 1 && dryRun !== true;
      await print(isOneKey ? 'deleted\n' : `${summary(count, flags, undecided !== undefined)}\n`);
    }
    // A delete that may have been applied matters more than one that was not.
    if (errors.length > 0) throw undecided ?? errors[0];
  });
}

export async function runDelPrefix(prefix: string, flags: DelFlags): Promise<void> {
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    if (flags.dryRun === true) {
      // The delete has no single instant either, so its preview is not worth a pause of writes.
      const count = await store.count(prefix, { consistency: 'latest' });
      return printLines(flags, { prefix, count, dryRun: true }, [summary(count, flags)]);
    }
    const report = ({ deleted, kept, atLeast }: Pruned & DeletePrefixResult): Promise<boolean> =>
      printLines(flags, { prefix, deleted, atLeast, kept }, [summary(deleted, flags, atLeast)]);
    const asks = flags.yes !== true && canAsk();
    if (!asks && flags.keepChanged !== true) return report({ ...(await store.deletePrefix(prefix)), kept: 0 });
    const shown = await countKeys(store, prefix);
    if (shown.keys === 0) return report({ deleted: 0, kept: 0 });
    if (asks && !(await confirm(questionAbout(prefix, shown)))) return;
    const pruned = await deleteShown(store, shown);
    // With --keep-changed, that outcome is what was asked for.
    if (pruned.kept > 0 && flags.keepChanged !== true) process.exitCode = exitCodes.conflict;
    return report(pruned);
  });
}

/** Deletes no key but those that the user was told of. */
export async function deleteShown(store: Store, shown: Surplus): Promise<Pruned> {
  const { deleted, kept } = await deleteSurplus(store, shown).catch((error: unknown) => {
    printNotice('Some keys may have been deleted. Run the command again for the rest.');
    throw error;
  });
  if (kept > 0) {
    const cause = shown.scope.keepChanged === true ? 'that changed' : 'created';
    printNotice(`kept ${keyCount(kept)} ${cause} after the count. Stop the writers, and run this again.`);
  }
  return { deleted, kept };
}

/** Safety: an answer covers only the values that existed at the question, so a key that is written later stays. */
async function countKeys(store: Store, prefix: string): Promise<Surplus> {
  try {
    return await findSurplus(store, { prefix, keepChanged: true });
  } catch (error) {
    if (error instanceof FlotillaError && error.code === 'forbidden') {
      printNotice('The keys cannot be counted first. To delete them unseen, pass --yes without --keep-changed.');
    }
    throw error;
  }
}

/** The first and last key show whether the prefix is wider than intended. */
function questionAbout(prefix: string, shown: Surplus): string {
  const quote = (key: Key): string => quoteKey(Buffer.from(key));
  const { keys, first = '', last = '' } = shown;
  const range = keys === 1 ? quote(first) : `${quote(first)} to ${quote(last)}`;
  return `Delete ${keyCount(keys)} with the prefix ${quote(prefix)} (${range})?`;
}

function summary(count: number, { dryRun }: DelFlags, atLeast = false): string {
  return `${dryRun === true ? 'would delete' : 'deleted'} ${atLeast ? 'at least ' : ''}${keyCount(count)}`;
}

function keyCount(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`;
}
