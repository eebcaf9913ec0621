/** Shows the cluster changes that wait, in `ops` and while a command waits for one. */
import { describeWaiting } from '../../api/texts/waiting-text.ts';
import { ClusterCalls } from '../../client/admin/cluster.ts';
import type { Store, WaitingChange } from '../../client/connect.ts';
import { FlotillaError } from '../../client/flotilla-error.ts';
import { printNotice } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';

const checkEveryMs = 2000;

export function waitingLines(waiting: readonly WaitingChange[]): string[] {
  return waiting.flatMap((change) => [escapeField(describeWaiting(change)), `  ${escapeField(change.remedy)}`]);
}

/** Prints once each reason for which a required move waits. Splits and balancing hold up no drain or repair. */
export class WaitingReporter {
  readonly #store: Store;
  readonly #reported = new Set<string>();
  #checkAtMs = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Call it at every poll. A failure is ignored, because the caller's own poll reports an outage. */
  async update(): Promise<void> {
    if (performance.now() < this.#checkAtMs) return;
    const progress = await ClusterCalls.progressOf(this.#store.cluster, { timeoutMs: checkEveryMs }).catch(
      (error: unknown) => {
        if (!(error instanceof FlotillaError)) throw error;
      },
    );
    this.#checkAtMs = performance.now() + checkEveryMs;
    for (const change of progress?.waiting ?? []) {
      if (change.type === 'split' || change.type === 'move') continue;
      const key = JSON.stringify([change.subject, change.cause, change.remedy]);
      if (this.#reported.has(key)) continue;
      this.#reported.add(key);
      printNotice(`${describeWaiting(change)}. ${change.remedy}`);
    }
  }
}
