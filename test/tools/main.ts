/**
 * The entry point of `npm run sim`, `mutants`, `chaos` and `check-history`. Node.js runs these tools from their sources.
 * They may import anything in `src/`, which imports nothing from them.
 */
import { enableCompileCache } from 'node:module';
import { fileURLToPath } from 'node:url';
import { CommanderError, type Command } from 'commander';
import { usageExitCode } from '../../src/cli/terminal/report.ts';
import { checkStandardStreams, exitForWriteFailure, isWriteFailure } from '../../src/cli/terminal/write-failure.ts';
import { buildProgram } from './program.ts';

// Stripping the types of the whole node takes seconds. Worker threads find the cache through the variable.
const cache = fileURLToPath(new URL('../../node_modules/.cache/flotilla-tools', import.meta.url));
enableCompileCache((process.env['NODE_COMPILE_CACHE'] ??= cache));

const program = buildProgram();
const { npm_lifecycle_event: script, INIT_CWD: shellDirectory } = process.env;
const commandOfNpm = program.commands.find((command) => command.name() === script && script === process.argv[2]);
// npm runs a script in the package's root, but the user's paths are relative to the directory of the shell.
if (commandOfNpm !== undefined && shellDirectory !== undefined) process.chdir(shellDirectory);

checkStandardStreams();
try {
  if (commandOfNpm !== undefined) refuseFlagsTakenByNpm(commandOfNpm);
  await program.parseAsync();
} catch (error) {
  if (isWriteFailure(error)) exitForWriteFailure(error);
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode === 0 ? 0 : usageExitCode;
}

/** npm turns a flag before the `--` into a variable, so the tool would run without it. */
function refuseFlagsTakenByNpm(command: Command): void {
  const taken = command.options.find((option) => `npm_config_${option.name().replaceAll('-', '_')}` in process.env);
  if (taken === undefined) return;
  const flag = `--${taken.name()}`;
  command.error(
    `flotilla: npm took ${flag} for its own. Put -- before it, as in: npm run ${command.name()} -- ${flag}`,
  );
}
