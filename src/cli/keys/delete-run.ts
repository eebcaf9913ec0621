/** `flotilla del`. */
import { quoteKey } from '../../base/quote-key.ts';
import { FlotillaError, type DeleteResult, type Store } from '../../client/connect.ts';
import { emptyKey } from '../../client/calls/request-parts.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { definedOnly, notFound } from './run.ts';
import { exitCodes, line, print, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isConfirmed, whoIsAsked } from '../terminal/confirmation.ts';

export interface DelFlags extends ClientFlags {
  readonly ifMatch?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

/** A call's timeout includes its time in the client's queue. */
const keysAtOnce = 256;

/** Not atomic. Like `rm`, it continues after a missing key. After any other error it starts no further deletes. */
export async function runDel(given: readonly string[], flags: DelFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const { ifMatch, dryRun, json } = flags;
    if (given.includes('')) throw emptyKey();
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
    if (json !== true && (count > 0 || given.length > 1)) {
      await print(given.length === 1 && dryRun !== true ? 'deleted\n' : `${summary(count, flags)}\n`);
    }
    // A delete that may have been applied matters more than one that was not.
    if (errors.length > 0) throw errors.find((error) => (error as FlotillaError).outcome === 'unknown') ?? errors[0];
  });
}

export async function runDelPrefix(prefix: string, flags: DelFlags): Promise<void> {
  await withStore(flags, async (store) => {
    if (prefix === '') throw invalidArgument('The prefix is empty. Pass a prefix of at least one byte.');
    if (flags.dryRun === true) {
      const count = await store.count(prefix);
      return printLines(flags, { prefix, count, dryRun: true }, [summary(count, flags)]);
    }
    const asked = flags.yes === true ? undefined : whoIsAsked();
    const question = asked && (await questionAbout(store, prefix));
    if (asked && question !== undefined && !(await isConfirmed(asked, { question, action: 'Deleting' }))) {
      process.exitCode = exitCodes.other;
      return printNotice('nothing was deleted');
    }
    const { deleted } = asked && question === undefined ? { deleted: 0 } : await store.deletePrefix(prefix);
    return printLines(flags, { prefix, deleted }, [summary(deleted, flags)]);
  });
}

/** Undefined if no key has the prefix. The first and last key show whether it is wider than intended. */
async function questionAbout(store: Store, prefix: string): Promise<string | undefined> {
  const quoted = quoteKey(Buffer.from(prefix));
  const outermost = async (reverse: boolean): Promise<string | undefined> => {
    for await (const { key } of store.scan(prefix, { keysOnly: true, limit: 1, reverse })) {
      return quoteKey(Buffer.from(key));
    }
    return undefined;
  };
  try {
    const [count, first, last] = await Promise.all([store.count(prefix), outermost(false), outermost(true)]);
    if (first === undefined || last === undefined) return undefined;
    return `Delete ${keyCount(count)} with the prefix ${quoted} (${first === last ? first : `${first} to ${last}`})?`;
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== 'forbidden') throw error;
    return `This token cannot list the keys. Delete all with the prefix ${quoted}?`;
  }
}

function summary(count: number, { dryRun }: DelFlags): string {
  return `${dryRun === true ? 'would delete' : 'deleted'} ${keyCount(count)}`;
}

function keyCount(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`;
}
