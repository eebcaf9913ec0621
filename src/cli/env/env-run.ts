/** `flotilla env`. It prints or passes on all the variables of one moment, or none. */
import { FlotillaError, type Store } from '../../client/connect.ts';
import { invalidArgument } from '../../client/flotilla-error.ts';
import { failureCauses, scanMoment } from '../../client/import-export/one-moment.ts';
import { flexibleSize } from '../../client/library-hooks.ts';
import { forwardSignals } from '../child/forward-signals.ts';
import { runGuarded } from '../child/guarded-command.ts';
import { refusePattern, type LiteralFlags } from '../keys/pattern.ts';
import { exitCodes, line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { isDetached } from '../terminal/hang-up.ts';
import { countOf, usageExitCode } from '../terminal/report.ts';
import { folderOf, shellScript, toVariables, type StoredValue, type Variables } from './variables.ts';

export interface EnvFlags extends ClientFlags, LiteralFlags {
  readonly allow?: readonly string[];
  readonly allowEmpty?: boolean;
}

/** All that macOS gives to the arguments and variables of a program, and half of what Linux usually does. */
const environmentBytesMax = 2 ** 20;
/** The `=`, the final NUL and a pointer. */
const variableOverheadBytes = 10;
const pageKeys = 1000;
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
  const stored = await readAtOneMoment(store, folder);
  const result = toVariables(stored, { folder, allowed: flags.allow ?? [] });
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

/** It never takes a cut, as an export may. That would omit leased keys, and pause all writes whenever a program starts. */
async function readAtOneMoment(store: Store, folder: string): Promise<StoredValue[]> {
  const { type, result } = await scanMoment(store, [folder], () => scanWithinLimit(store, folder));
  if (type === 'read') return result;
  const detail =
    `${failureCauses[type]}, so the variables would not show one moment. ` +
    `Try again, or move the keys that change often out of ${JSON.stringify(folder)}.`;
  throw new FlotillaError({ code: 'precondition_failed', detail, outcome: 'not_applied', retryable: true });
}

async function scanWithinLimit(store: Store, folder: string): Promise<StoredValue[]> {
  const stored: StoredValue[] = [];
  const folderBytes = Buffer.byteLength(folder);
  let bytes = 0;
  for await (const { key, value } of store.scan({ prefix: folder, pageSize: pageKeys, ...flexibleSize })) {
    stored.push({ key: Buffer.from(key), value });
    bytes += Buffer.byteLength(key) - folderBytes + value.length + variableOverheadBytes;
    if (bytes <= environmentBytesMax) continue;
    throw invalidArgument(
      `The keys in ${JSON.stringify(folder)} come to more than 1 MiB, which is too much for an environment. ` +
        'Use a longer prefix, or move the large values out of this one.',
    );
  }
  return stored;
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
