/** The steps that `open` and the commands share. */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { FlotillaError } from '../client/flotilla-error.ts';
import type { ConnectOptions } from '../client/options.ts';
import type { Store } from '../client/store.ts';
import type { EmbeddedLink } from './link.ts';
import { failureOf, type Failure, type Opening } from './messages.ts';

/** Rejects with a FlotillaError, after closing the link. */
export async function openLink(link: EmbeddedLink, options: ConnectOptions): Promise<Store> {
  try {
    // The client loads while the thread starts.
    const [failure, { storeOn }] = await Promise.all([link.open(), import('./store.ts')]);
    if (failure !== undefined) throw openError(failure);
    return storeOn(link, options);
  } catch (error) {
    await link.close();
    throw error;
  }
}

/** Creates the directory. Rejects with a FlotillaError. */
export async function temporaryOpening(): Promise<Opening> {
  try {
    return { directory: await mkdtemp(join(tmpdir(), 'flotilla-')), role: 'temporary' };
  } catch (error) {
    throw openError(failureOf(error));
  }
}

function openError({ code, reason, cause }: Failure): FlotillaError {
  const detail = `The store cannot be opened: ${reason}.`;
  return new FlotillaError({ code, detail, cause, outcome: 'not_applied', retryable: code === 'directory_in_use' });
}
