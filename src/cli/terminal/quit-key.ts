/** Lets `q` end a command that keeps a screen up to date. */
import { isWindows } from '../../base/platform.ts';
import { canAsk } from './confirmation.ts';

/** In raw mode the terminal sends no signals, so Ctrl-C, Ctrl-\ and Ctrl-Z arrive as these bytes. */
const signalKeys = Object.entries({ '\x03': 'SIGINT', '\x1c': 'SIGQUIT', '\x1a': 'SIGTSTP' });

/** Returns the function that restores the terminal. Without a keyboard, as in a background job, it does nothing. */
export function onQuitKey(quit: () => void): () => void {
  const { stdin } = process;
  if (!canAsk()) return () => undefined;
  const onKeys = (keys: Buffer): void => {
    if (keys.includes('q') || keys.includes('Q')) return quit();
    const [, signal] = signalKeys.find(([key]) => keys.includes(key)) ?? [];
    if (signal === undefined) return;
    if (isWindows) return quit();
    stdin.setRawMode(false);
    // Like the terminal, this signals the whole job. A suspended one continues here after `fg`.
    process.kill(0, signal);
    stdin.setRawMode(true);
  };
  // A terminal that has closed fails every call, and SIGHUP ends the command.
  stdin.on('error', () => undefined);
  stdin.setRawMode(true).on('data', onKeys);
  return () => void stdin.off('data', onKeys).setRawMode(false).pause();
}
