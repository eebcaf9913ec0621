/**
 * Decides what SIGHUP means. `nohup` tells a program to ignore it, but Node.js undoes that when it starts. The only
 * trace of `nohup` is that it has redirected the standard streams away from the terminal.
 */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import { isatty } from 'node:tty';

// These are read at the start, because a terminal that has closed no longer counts as one.
const terminals = [0, 1, 2].filter((descriptor) => isatty(descriptor));
/** None of the standard streams is a terminal. */
export const isDetached = terminals.length === 0;
export const printsToTerminal = isatty(1) && isatty(2);

/** The signals that end a command other than `start` and `dev`. */
export const interruptSignals: readonly NodeJS.Signals[] = isDetached
  ? ['SIGINT', 'SIGTERM']
  : ['SIGINT', 'SIGTERM', 'SIGHUP'];

/** A shell may send the signal just before its terminal closes. */
const terminalClosesWithinMs = 1000;

export function prepareForHangUp(): void {
  if (isDetached) process.on('SIGHUP', () => undefined);
  else process.once('exit', releaseClosedTerminals);
}

/** At its exit, Node.js restores the modes of the terminals that it still holds, and aborts if one has closed. */
function releaseClosedTerminals(): void {
  for (const descriptor of terminals.filter((one) => !isatty(one))) {
    closeSync(descriptor);
    // This takes the free number, so that late output cannot reach a file that is opened next.
    openSync(devNull, 'r+');
  }
}

/** Tells the end of the terminal in which `nohup` ran from any other SIGHUP, such as a supervisor's request to reload. */
export function onHangUp(handlers: Readonly<Record<'outlivedTerminal' | 'otherwise', () => void>>): void {
  let mayOutliveTerminal = isDetached && hasControllingTerminal();
  const decide = (): void => {
    mayOutliveTerminal = hasControllingTerminal();
    if (mayOutliveTerminal) handlers.otherwise();
    else handlers.outlivedTerminal();
  };
  process.on('SIGHUP', () => {
    if (mayOutliveTerminal) setTimeout(decide, terminalClosesWithinMs).unref();
    else handlers.otherwise();
  });
}

function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}
