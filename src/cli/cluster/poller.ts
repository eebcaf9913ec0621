/** Polls the cluster for the flag `--wait`. The awaited work outlasts an election or a restart, so the wait does too. */
import { setTimeout as sleep } from 'node:timers/promises';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { exitCodeOf, exitCodes } from '../session/session.ts';

export interface PollerOptions {
  /** Whether a node has responded to this command. Until one has, an unreachable address is probably a wrong one. */
  readonly hasResponse: boolean;
  readonly outageMsMax?: number;
  /** Receives one message for each outage. */
  readonly report: (message: string) => void;
}

export const pollMs = 250;
/** The responding node may not have learned of a change yet, so only a state that lasts this long shows a cancel. */
export const staleStatusMsMax = 5000;
const outageMsDefault = 5 * 60_000;

export class Poller {
  readonly #report: PollerOptions['report'];
  readonly #outageMsMax: number;
  #hasResponse: boolean;

  constructor({ hasResponse, outageMsMax = outageMsDefault, report }: PollerOptions) {
    this.#hasResponse = hasResponse;
    this.#outageMsMax = outageMsMax;
    this.#report = report;
  }

  /** Repeats `call` while the cluster is unavailable. Rejects with its last error after `outageMsMax`. */
  async read<State>(call: () => Promise<State>): Promise<State> {
    const endsAtMs = performance.now() + this.#outageMsMax;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const state = await call();
        this.#hasResponse = true;
        return state;
      } catch (error) {
        if (!(error instanceof FlotillaError) || exitCodeOf(error) !== exitCodes.unavailable) throw error;
        this.#hasResponse ||= error.status !== undefined;
        if (!this.#hasResponse || performance.now() >= endsAtMs) throw error;
        if (attempt === 1) this.#report(`waiting: ${error.detail}`);
      }
      await sleep(pollMs);
    }
  }
}
