/** Checks that a watch or a wait for a lock ends once its node must refuse the token or the prefix. */
import { Violation } from '../../violation.ts';
import type { SimScheduler } from '../../world/scheduler.ts';
import type { SimNode } from '../../world/sim-node.ts';
import { describeClaim, type AccessChecker } from './access-checker.ts';
import type { Claim } from './credentials.ts';

export interface OpenStream {
  readonly kind: 'watch' | 'lock wait';
  readonly node: SimNode;
  readonly claim: Claim;
  /** How long the node may take to end it, in true time. */
  readonly endsWithinMs: number;
}

export class StreamChecker {
  readonly #scheduler: SimScheduler;
  readonly #access: AccessChecker;
  /** Since when each stream has been invalid while its node was running, or Infinity. */
  readonly #invalidSince = new Map<OpenStream, number>();

  constructor(scheduler: SimScheduler, access: AccessChecker) {
    this.#scheduler = scheduler;
    this.#access = access;
  }

  /** Returns the function to call when the stream ends. It also ends with its node's process. */
  opened(stream: OpenStream): () => void {
    this.#invalidSince.set(stream, Infinity);
    const ended = (): void => {
      forget();
      this.#invalidSince.delete(stream);
    };
    const forget = stream.node.onEnd(ended);
    return ended;
  }

  /** Whether a stream is still open that has to end. */
  isAnyInvalid(): boolean {
    return [...this.#invalidSince.keys()].some(({ node, claim }) => this.#access.whyInvalid(node, claim) !== undefined);
  }

  /** Call it several times a second. */
  sample(): void {
    const nowMs = this.#scheduler.now();
    for (const [stream, sinceMs] of this.#invalidSince) {
      const { kind, node, claim, endsWithinMs } = stream;
      const why = node.isPaused() ? undefined : this.#access.whyInvalid(node, claim);
      this.#invalidSince.set(stream, why === undefined ? Infinity : Math.min(sinceMs, nowMs));
      if (why === undefined || nowMs - sinceMs <= endsWithinMs) continue;
      const what = `${node.nodeId} has continued a ${kind} for ${Math.round(nowMs - sinceMs)} ms`;
      throw new Violation('tokens', `${describeClaim(claim)}: ${what}, although ${why}`);
    }
  }
}
