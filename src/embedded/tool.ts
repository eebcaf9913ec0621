/** Opens a directory for a `flotilla` command, whether its application runs or not. */
import fs from 'node:fs';
import type { Agent } from 'node:http';
import { join, resolve } from 'node:path';
import { invalidArgument } from '../client/flotilla-error.ts';
import type { ConnectOptions } from '../client/options.ts';
import type { Store } from '../client/store.ts';
import { waitingAgentOn } from './agent.ts';
import { EmbeddedLink } from './link.ts';
import { openLink, temporaryOpening } from './open-link.ts';
import { guardName } from './rendezvous.ts';

export interface ToolOptions extends ConnectOptions {
  /** The command fills a store, so it may create one in an empty directory. */
  readonly mayCreate: boolean;
  /** The command writes nothing, so a temporary store stands in for the one that it would create. */
  readonly isDryRun?: boolean | undefined;
  /** See `Opening`. */
  readonly needsOneHost: boolean;
}

/** A command that is interrupted before it has created the store leaves these. */
const namesOfEmpty = new Set(['lost+found', guardName, 'lock', 'anchor', 'identity.json.new']);

/** `agent` sends HTTP requests to the store's node. Creates no directory. Rejects with a FlotillaError. */
export async function openForTool(path: string, options: ToolOptions): Promise<{ store: Store; agent: Agent }> {
  const directory = resolve(path);
  const isEmpty = checkDirectory(directory, options) === 'empty';
  const link = new EmbeddedLink(
    isEmpty && options.isDryRun === true
      ? await temporaryOpening()
      : { directory, role: 'tool', needsOneHost: options.needsOneHost },
  );
  return { store: await openLink(link, options), agent: waitingAgentOn(link) };
}

function checkDirectory(directory: string, { mayCreate }: ToolOptions): 'empty' | 'store' {
  let owner: number | undefined;
  try {
    const names = fs.readdirSync(directory);
    if (mayCreate && names.every((name) => namesOfEmpty.has(name))) return 'empty';
    if (names.includes('identity.json')) owner = fs.statSync(join(directory, 'identity.json')).uid;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'ENOENT') throw invalidArgument(`--data ${directory} cannot be read: ${message}.`);
  }
  if (owner === undefined) {
    const advice = mayCreate ? ' For a new store, create an empty directory first.' : '';
    throw invalidArgument(`There is no store in ${directory}. Pass the directory that the application opens.${advice}`);
  }
  // Only root can give the files that it creates to the owner.
  const user = process.geteuid?.() ?? owner;
  if (user !== owner && user !== 0) {
    throw invalidArgument(`The store in ${directory} belongs to user ${owner}. Run the command as that user.`);
  }
  return 'store';
}
