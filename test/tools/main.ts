/**
 * The entry point of `npm run sim`, `mutants`, `chaos` and `check-history`. Node.js runs these tools from their sources.
 * They may import anything in `src/`, which imports nothing from them.
 */
import { enableCompileCache } from 'node:module';
import { fileURLToPath } from 'node:url';
import { CommanderError } from 'commander';
import { usageExitCode } from '../../src/cli/terminal/report.ts';
import { checkStandardStreams, exitForWriteFailure, isWriteFailure } from '../../src/cli/terminal/write-failure.ts';
import { buildProgram } from './program.ts';

// Stripping the types of the whole node takes seconds. Worker threads find the cache through the variable.
const cache = fileURLToPath(new URL('../../node_modules/.cache/flotilla-tools', import.meta.url));
enableCompileCache((process.env['NODE_COMPILE_CACHE'] ??= cache));

// npm runs a script in the package's root, but the user's paths are relative to the directory of the shell.
const { npm_lifecycle_event: script, INIT_CWD: shellDirectory } = process.env;
if (script === process.argv[2] && shellDirectory !== undefined) process.chdir(shellDirectory);

checkStandardStreams();
try {
  await buildProgram().parseAsync();
} catch (error) {
  if (isWriteFailure(error)) exitForWriteFailure(error);
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode === 0 ? 0 : usageExitCode;
}
