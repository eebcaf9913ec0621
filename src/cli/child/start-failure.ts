/** Explains why a user's command cannot be started, and chooses the exit code that a shell would. */
import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { delimiter, resolve } from 'node:path';
import { isWindows } from '../../base/platform.ts';
import { printNotice } from '../session/session.ts';

export type StartProblem = 'not_found' | 'not_executable' | 'batch_file';

export interface ProgramSearch {
  readonly isWindows: boolean;
  /** The value of PATH. */
  readonly path: string | undefined;
}

const reasons: Readonly<Record<StartProblem, string>> = {
  not_found: 'command not found',
  not_executable: 'permission denied',
  batch_file:
    'it is a batch file, which Windows can run only through a shell. ' +
    'Name the program that it starts, as in "node script.js", or put "cmd /c" before it',
};

/** Looks for `file` without running it. If it is certain not to start, says why and returns the exit code. */
export function maybeReportUnstartable(file: string): number | undefined {
  if (file === '') return report(file, 'the command is empty', 126);
  const problem = findStartProblem(file, ownSearch());
  return problem === undefined ? undefined : reportProblem(file, problem);
}

/** Says why `spawn` failed, and returns the exit code. */
export function reportSpawnError(file: string, { code, message }: NodeJS.ErrnoException): number {
  if (file === '') return report(file, 'the command is empty', 126);
  // On Windows, Node.js does not find "npm", and calls "npm.cmd" an invalid argument.
  const problem = findStartProblem(file, ownSearch());
  if (problem === 'batch_file') return reportProblem(file, problem);
  if (code === 'EFTYPE') return report(file, 'it is not a program. Name its interpreter, as in "node script.js"', 126);
  if (code === 'E2BIG') return report(file, 'its arguments and variables are too large for this system', 126);
  if (code === 'ENOENT' && problem === undefined && existsSync(file)) {
    return report(
      file,
      'the interpreter in its first line was not found. Check that line, and that it ends with LF',
      127,
    );
  }
  if (code === 'ENOENT') return reportProblem(file, 'not_found');
  return code === 'EACCES' ? reportProblem(file, 'not_executable') : report(file, message, 126);
}

/** Follows the search of `spawn`. Returns undefined if the program may start. */
export function findStartProblem(file: string, search: ProgramSearch): StartProblem | undefined {
  const { path } = search;
  const hasDirectory = (search.isWindows ? /[/\\:]/ : /\//).test(file);
  // Without PATH, the directories depend on the system.
  if (!hasDirectory && path === undefined) return undefined;
  const directories = hasDirectory ? ['.'] : (path ?? '').split(delimiter);
  return search.isWindows ? findOnWindows(file, directories) : findOnPosix(file, directories);
}

function findOnPosix(file: string, directories: readonly string[]): StartProblem | undefined {
  // Not normalized, because ".." after a symbolic link leads to the parent of its target.
  const candidates = file.startsWith('/') ? [file] : directories.map((directory) => `${directory || '.'}/${file}`);
  if (candidates.some(isExecutable)) return undefined;
  return candidates.some((candidate) => existsSync(candidate)) ? 'not_executable' : 'not_found';
}

/** Windows also searches the current directory. A name without an extension, like the script "npm", never matches. */
function findOnWindows(file: string, directories: readonly string[]): StartProblem | undefined {
  const unquoted = ['.', ...directories].map((directory) => directory.replaceAll(/^["']|["']$/g, ''));
  const exists = (name: string): boolean => unquoted.some((directory) => existsSync(resolve(directory, name)));
  if (/\.(bat|cmd)$/i.test(file)) return exists(file) ? 'batch_file' : 'not_found';
  const hasExtension = /\.[^./\\]+$/.test(file);
  if ((hasExtension && exists(file)) || exists(`${file}.com`) || exists(`${file}.exe`)) return undefined;
  return exists(`${file}.cmd`) || exists(`${file}.bat`) ? 'batch_file' : 'not_found';
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function ownSearch(): ProgramSearch {
  return { isWindows, path: process.env['PATH'] };
}

function reportProblem(file: string, problem: StartProblem): number {
  return report(file, reasons[problem], problem === 'not_found' ? 127 : 126);
}

function report(file: string, reason: string, exitCode: number): number {
  const shell = isWindows ? 'cmd /c' : 'sh -c';
  const advice = /\s/.test(file) ? ` It runs without a shell, so pass separate words or use ${shell}.` : '';
  printNotice(`cannot run ${JSON.stringify(file)}: ${reason}.${advice}`);
  return exitCode;
}
