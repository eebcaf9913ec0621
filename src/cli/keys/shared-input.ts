/**
 * Finds out whether standard input belongs to a script, as in `while read`, and not to this command. It reads the files
 * of proc(5), so on systems other than Linux it finds nothing.
 */
import { fstatSync, readFileSync, readlinkSync, statSync, type BigIntStats } from 'node:fs';
import { basename, resolve } from 'node:path';

/** These apply a command's redirections to themselves while it runs, so they also hold its own here-document. */
const selfRedirectingShells = ['dash', 'ash', 'busybox'];
const shells = [...selfRedirectingShells, 'sh', 'bash', 'zsh', 'ksh', 'mksh', 'yash', 'fish'];

/** The descriptors on which dash and bash keep their script open. */
const scriptDescriptors = [10, 255];
const scriptBytesMax = 1024 * 1024;
const commentLines = /^\s*#.*/gm;
/** A call of `read`, or the inclusion of a file that may have one. */
const readCommand = /(^|[\s;&|('"`])read\s|(^|[;&|])\s*(\.|source)\s/m;

/** Call it only if standard input is not a terminal, which every command shares with its shell. */
export function isInputShared(): boolean {
  const input = fstatSync(0, { bigint: true });
  // A file's offset is exact, whichever shell holds it.
  if (input.isFile()) return Number(/^pos:\s*(\d+)/.exec(procText('self/fdinfo/0'))?.[1]) > 0;
  const holders = ancestors().filter((pid) => hasInput(pid, input));
  return holders.some((pid) => {
    const program = programOf(pid);
    if (!shells.includes(program)) return false;
    // The topmost holder is the one that the input was given to. A shell below it, as npx starts one, may only pass it on.
    const isReceiver = pid === holders.at(-1) && !selfRedirectingShells.includes(program);
    return isReceiver || mayRead(pid);
  });
}

/** The parent comes first. */
function ancestors(): number[] {
  const pids: number[] = [];
  for (let pid = process.ppid; pid > 0; pid = Number(/^PPid:\s*(\d+)/m.exec(procText(`${pid}/status`))?.[1])) {
    pids.push(pid);
  }
  return pids;
}

function hasInput(pid: number, { dev, ino }: BigIntStats): boolean {
  const other = ifReadable(() => statSync(`/proc/${pid}/fd/0`, { bigint: true }));
  return other?.dev === dev && other.ino === ino;
}

/** Omits a suffix, as in `ksh93`, `zsh-5.9`, and `bash (deleted)` after an upgrade. */
function programOf(pid: number): string {
  return basename(linkTarget(`${pid}/exe`)).replace(/(-?\d.*| \(deleted\))$/, '');
}

/** Safety: a shell whose script is unknown, such as an interactive one, may be in a loop. */
function mayRead(pid: number): boolean {
  const script = scriptOf(pid);
  return script === undefined || readCommand.test(script.replaceAll(commentLines, ''));
}

function scriptOf(pid: number): string | undefined {
  const words = procText(`${pid}/cmdline`).split('\0').slice(1, -1);
  const at = words.findIndex((word) => !word.startsWith('-'));
  const operand = words[at];
  if (operand === undefined) return undefined;
  if (words.slice(0, at).some((option) => /^-[a-z]*c/.test(option))) return words.slice(at).join('\n');
  // The script may have changed its directory. A subshell has closed the descriptor.
  const open = scriptDescriptors.map((descriptor) => linkTarget(`${pid}/fd/${descriptor}`));
  const path = open.find((each) => basename(each) === basename(operand)) ?? resolve(`/proc/${pid}/cwd`, operand);
  return ifReadable(() => {
    const stats = statSync(path);
    return stats.isFile() && stats.size <= scriptBytesMax ? readFileSync(path, 'latin1') : undefined;
  });
}

function procText(path: string): string {
  return ifReadable(() => readFileSync(`/proc/${path}`, 'utf8')) ?? '';
}

function linkTarget(path: string): string {
  return ifReadable(() => readlinkSync(`/proc/${path}`)) ?? '';
}

/** A process may have ended, or belong to another user. */
function ifReadable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
