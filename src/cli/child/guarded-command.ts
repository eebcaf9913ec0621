/**
 * Runs a user's command that must not outlive this process. By default it gets its own process group, so that signals
 * reach its children too. Node.js can create one only with a new session, which has no controlling terminal.
 */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { isWindows } from '../../base/platform.ts';
import { startWatchdog } from '../../base/watchdog.ts';
import { reportSpawnError } from './start-failure.ts';

export interface GuardedCommand {
  readonly command: readonly string[];
  /** Added to the environment of this process. `undefined` removes an inherited variable. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command's standard input, which it need not read. Default: the standard input of this process. */
  readonly input?: string | Uint8Array;
  /** Aborting it sends SIGTERM to the group, and SIGKILL after `killAfterMs`. */
  readonly stop?: AbortSignal;
  /** Default: 0. */
  readonly killAfterMs?: number;
  /** Keeps the command in the group of this process, and so on its terminal. Signals then reach only the command. */
  readonly sharesTerminal?: boolean;
  /**
   * Receives a function that signals the command's group. It is called just before the start, because the command may
   * cause a signal, or the end of the terminal, before this process runs again.
   */
  readonly onStarting?: (send: (signal: NodeJS.Signals) => void) => void;
}

export const hasGroups: boolean = !isWindows;
const pollMs = 10;

/** Returns false if no process is left to receive the signal. */
type Send = (signal: NodeJS.Signals | 0) => boolean;

/** Returns the exit code as a shell would: 128 + n after signal n, and 126 or 127 if the command cannot be started. */
export async function runGuarded(guarded: GuardedCommand): Promise<number> {
  const { command, environment, input, stop = new AbortController().signal, killAfterMs = 0, onStarting } = guarded;
  const ownsGroup = hasGroups && guarded.sharesTerminal !== true;
  const [file = '', ...args] = command;
  // Started first, so that the command is unguarded for as short a time as possible.
  const watchdog = startWatchdog();
  let child: ChildProcess;
  const send: Send = (signal) => maybeSignal(child, signal, ownsGroup);
  onStarting?.(send);
  try {
    child = spawn(file, args, {
      stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', 'inherit'],
      detached: ownsGroup,
      env: { ...process.env, ...environment },
    });
    if (child.pid === undefined) await once(child, 'spawn');
  } catch (error) {
    watchdog?.release();
    return reportSpawnError(file, error as NodeJS.ErrnoException);
  }
  watchdog?.guard((ownsGroup ? -1 : 1) * (child.pid as number));
  // The write fails if the command closes its input early. Only the exit code says whether the command failed.
  child.stdin?.on('error', () => undefined).end(input);
  const exited = once(child, 'exit') as Promise<[number | null, NodeJS.Signals]>;
  await settledOrAborted(exited, stop);
  if (stop.aborted) await stopGroup(send, killAfterMs);
  const [code, signal] = await exited;
  watchdog?.release();
  return code ?? 128 + constants.signals[signal];
}

/** Leaves no listener on `signal`, which may serve any number of commands. */
async function settledOrAborted(promise: Promise<unknown>, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  const listening = new AbortController();
  try {
    await Promise.race([promise, once(signal, 'abort', { signal: listening.signal })]);
  } finally {
    listening.abort();
  }
}

async function stopGroup(send: Send, killAfterMs: number): Promise<void> {
  const killAtMs = performance.now() + killAfterMs;
  send('SIGTERM');
  while (send(0)) {
    if (performance.now() >= killAtMs) return void send('SIGKILL');
    await delay(pollMs);
  }
}

function maybeSignal(child: ChildProcess, signal: NodeJS.Signals | 0, ownsGroup: boolean): boolean {
  try {
    return ownsGroup ? process.kill(-(child.pid as number), signal) : child.kill(signal);
  } catch {
    return false;
  }
}
