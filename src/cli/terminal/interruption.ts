/** Turns Ctrl-C and other requests to stop into an `AbortSignal`, so that a command can clean up before it exits. */
import { once } from 'node:events';
import { constants } from 'node:os';
import { interruptSignals } from './hang-up.ts';

export class Interruption {
  readonly #controller = new AbortController();
  /** 128 plus the number of the first signal. */
  exitCode = 0;

  constructor() {
    for (const name of interruptSignals) {
      process.on(name, () => {
        this.exitCode ||= 128 + constants.signals[name];
        this.#controller.abort();
      });
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Resolves when the process is interrupted. Rejects with the reason if `held` aborts first. */
  async orLoss(held: AbortSignal): Promise<void> {
    if (!held.aborted && !this.signal.aborted) await Promise.race([once(held, 'abort'), once(this.signal, 'abort')]);
    if (!this.signal.aborted) held.throwIfAborted();
  }
}
