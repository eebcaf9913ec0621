/** `flotilla env`. It prints or passes on all the variables of one moment, or none. */
import type { Store } from '../../client/connect.ts';
import { forwardSignals } from '../child/forward-signals.ts';
import { runGuarded } from '../child/guarded-command.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isDetached } from '../terminal/hang-up.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';
import { readFolder } from './read-folder.ts';
import { folderOf, shellScript, toVariables, type Variables } from './variables.ts';

export interface EnvFlags extends ClientFlags, LiteralFlags {
  readonly allow?: readonly string[];
  readonly allowEmpty?: boolean;
}

const shownProblemsMax = 20;

export async function runEnv(prefix: string, command: readonly string[], flags: EnvFlags): Promise<void> {
  let variables: Variables | undefined;
  await withStore(flags, async (store) => {
    await refusePattern(store, prefix, flags);
    variables = await readVariables(store, folderOf(prefix), flags);
  });
  if (variables === undefined) return;
  // The store is closed by now, so this process does not stay the host of an embedded store that the command opens.
  if (command.length > 0) process.exitCode = await runCommand(command, variables);
  else await print(flags.json === true ? line(Object.fromEntries(variables)) : shellScript(variables));
}

/** If the keys are refused, says why, sets the exit code and returns undefined. */
async function readVariables(store: Store, folder: string, flags: EnvFlags): Promise<Variables | undefined> {
  const stored = await readFolder(store, folder);
  // JSON sets no variable, so no name in it is dangerous.
  const result = toVariables(stored, { folder, allowed: flags.json === true ? 'all' : (flags.allow ?? []) });
  if (result.type === 'bad') {
    for (const problem of result.problems.slice(0, shownProblemsMax)) printNotice(problem);
    const hidden = result.problems.length - shownProblemsMax;
    if (hidden > 0) printNotice(`and ${countOf(hidden, 'more problem')}`);
    process.exitCode = usageExitCode;
    return undefined;
  }
  // After a typo in the prefix, a program would otherwise start with its defaults.
  if (result.variables.size > 0 || flags.allowEmpty === true) return result.variables;
  printNotice(`There is no key in ${JSON.stringify(folder)}. Check the prefix, or pass --allow-empty.`);
  process.exitCode = exitCodes.notFound;
  return undefined;
}

function runCommand(command: readonly string[], variables: Variables): Promise<number> {
  // On a terminal, the command may be a shell or ask for a password.
  const sharesTerminal = !isDetached;
  return runGuarded({
    command,
    environment: Object.fromEntries(variables),
    sharesTerminal,
    onStarting: (send) => forwardSignals(send, { sharesTerminal }),
  });
}
