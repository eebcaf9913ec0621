/** Passes the signals that this process gets on to a user's command, which decides whether they end it. */
import { printNotice } from '../session/session.ts';
import { isBackgroundJob } from '../terminal/background-job.ts';
import { onHangUp } from '../terminal/hang-up.ts';

const fromProcesses = ['SIGTERM', 'SIGUSR1', 'SIGUSR2'] as const;
/** A terminal sends these to every process of its foreground job. */
const fromTerminal = ['SIGINT', 'SIGQUIT', 'SIGWINCH'] as const;

/**
 * A command that shares the terminal gets Ctrl-C directly, and many programs take a second one as an order to skip
 * their cleanup. Node.js does not name a signal's sender, so in the foreground the terminal is assumed.
 */
export function forwardSignals(send: (signal: NodeJS.Signals) => void, { sharesTerminal = false } = {}): void {
  for (const signal of fromProcesses) process.on(signal, () => send(signal));
  for (const signal of fromTerminal) {
    process.on(signal, () => {
      if (!sharesTerminal || isBackgroundJob()) send(signal);
    });
  }
  onHangUp({
    outlivedTerminal: () => printNotice('the terminal has closed, and the command keeps running'),
    otherwise: () => send('SIGHUP'),
  });
}
