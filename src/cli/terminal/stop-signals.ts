/** Detects a request to stop: a signal, a message from the parent process, or the parent's exit. */
import { constants } from 'node:os';
import { performance } from 'node:perf_hooks';
import { printsToTerminal } from './hang-up.ts';

/** npm forwards Ctrl-C to a child that has already received it, so signals within this time count as one. */
const sameKeystrokeMs = 500;

/** The message that a parent process sends over the IPC channel. */
const stopMessage = 'stop';

export interface StopHandlers {
  /** Called once. It should finish the work in flight, then exit. */
  stop(reason: string): void;
  /** Called on a second signal. It should exit at once with `exitCode`, which is 128 plus the signal's number. */
  stopAtOnce(exitCode: number): void;
}

export function onStopRequest(handlers: StopHandlers): void {
  let requestedAtMs: number | undefined;
  const stop = (reason: string): void => {
    if (requestedAtMs !== undefined) return;
    requestedAtMs = performance.now();
    handlers.stop(reason);
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      // A server that logs elsewhere outlives its terminal, and log rotation sends this signal too.
      if (signal === 'SIGHUP' && !printsToTerminal) return;
      if (requestedAtMs === undefined) stop(signal);
      else if (performance.now() - requestedAtMs > sameKeystrokeMs)
        handlers.stopAtOnce(128 + constants.signals[signal]);
    });
  }
  if (!process.connected) return;
  process.on('message', (message) => {
    if (message === stopMessage) stop('requested by the parent process');
  });
  // The kernel closes the channel however the parent ended, SIGKILL included.
  process.on('disconnect', () => stop('the parent process exited'));
}
