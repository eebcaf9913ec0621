/**
 * Runs a command that must not outlive a lock. It gets its own process group, so that signals reach its children too.
 * Node.js can create one only with a new session, which leaves the command without a controlling terminal.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { printNotice } from '../session/session.ts';
import { onHangUp } from '../terminal/hang-up.ts';

export interface GuardedCommand {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Aborting it sends SIGTERM to the group, and SIGKILL after `killAfterMs`. */
  readonly stop: AbortSignal;
  readonly killAfterMs: number;
}

const hasGroups = process.platform !== 'win32';
const forwarded = ['SIGINT', 'SIGTERM', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH'] as const;
const pollMs = 10;

/** Returns the exit code as a shell would: 128 + n after signal n, and 126 or 127 if the command cannot be started. */
export async function runGuarded({ command, environment, stop, killAfterMs }: GuardedCommand): Promise<number> {
  const [file = '', ...args] = command;
  // Started first, so that the command is unguarded for as short a time as possible.
  const watchdog = startWatchdog();
  let child: ChildProcess;
  try {
    child = spawn(file, args, { stdio: 'inherit', detached: hasGroups, env: { ...process.env, ...environment } });
    if (child.pid === undefined) await once(child, 'spawn');
  } catch (error) {
    watchdog?.stdin?.end();
    return cannotRun(file, error as NodeJS.ErrnoException);
  }
  watchdog?.stdin?.write(`${child.pid}\n`);
  for (const signal of forwarded) process.on(signal, () => signalGroup(child, signal));
  onHangUp({
    outlivedTerminal: () => printNotice('the terminal has closed, and the command keeps running'),
    otherwise: () => signalGroup(child, 'SIGHUP'),
  });
  // Ctrl-Z would stop the renewals, but not the command.
  if (hasGroups) process.on('SIGTSTP', () => printNotice('cannot be suspended while it holds a lock'));
  const exited = once(child, 'exit') as Promise<[number | null, NodeJS.Signals]>;
  if (!stop.aborted) await Promise.race([exited, once(stop, 'abort')]);
  if (stop.aborted) await stopGroup(child, killAfterMs);
  const [code, signal] = await exited;
  watchdog?.stdin?.end('finished\n');
  return code ?? 128 + constants.signals[signal];
}

async function stopGroup(child: ChildProcess, killAfterMs: number): Promise<void> {
  const killAtMs = performance.now() + killAfterMs;
  signalGroup(child, 'SIGTERM');
  while (signalGroup(child, 0)) {
    if (performance.now() >= killAtMs) return void signalGroup(child, 'SIGKILL');
    await delay(pollMs);
  }
}

/** Returns false if no process is left to receive it. */
function signalGroup(child: ChildProcess, signal: NodeJS.Signals | 0): boolean {
  try {
    return hasGroups ? process.kill(-(child.pid as number), signal) : child.kill(signal);
  } catch {
    return false;
  }
}

/**
 * Kills the group if this process dies without a chance to do so, as by SIGKILL. The watchdog reads the group's id, and
 * then either a second line or the end of the pipe. Without /bin/sh there is no watchdog.
 */
function startWatchdog(): ChildProcess | undefined {
  if (!hasGroups) return undefined;
  const script = 'read group && { read finished || kill -s KILL -- "-$group"; }';
  const watchdog = spawn('/bin/sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env: {} });
  watchdog.on('error', () => undefined);
  watchdog.stdin.on('error', () => undefined);
  return watchdog;
}

function cannotRun(file: string, { code, message }: NodeJS.ErrnoException): number {
  const advice = /\s/.test(file) ? ' It runs without a shell, so pass separate words or use sh -c.' : '';
  const reason = { ENOENT: 'command not found', EACCES: 'permission denied' }[code ?? ''] ?? message;
  printNotice(`cannot run ${JSON.stringify(file)}: ${file === '' ? 'the command is empty' : reason}.${advice}`);
  return code === 'ENOENT' ? 127 : 126;
}
