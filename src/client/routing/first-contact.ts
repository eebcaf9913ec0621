/**
 * A new store knows no distances, and the address that it tries first may be a far one. If that is slow to identify
 * itself, the other configured addresses are asked too, and may take over the calls that wait for it.
 *
 * A first call does not wait for the partition map, but asks its node to forward it. A first `set` thus takes three
 * round trips if the node leads: the identity check, the request and the replication. Forwarding adds a fourth.
 * Handshakes are extra, and the check and the call each open a connection.
 *
 * Safety: the calls that wait have not been sent. Others take over only for the pinned cluster, or for one that has
 * more than half of the configured addresses and so wins the vote in any order. A near address of another cluster gains
 * nothing.
 */
import { setImmediate, setTimeout } from '../../base/real-timers.ts';
import { failureOf, type HttpFailure } from '../http/exchange.ts';
import { clientLimits } from '../limits.ts';
import type { Identity } from './cluster-identity.ts';

interface FirstContactParts {
  readonly named: readonly string[];
  /** The id that the application gave. */
  readonly clusterId: string | undefined;
  readonly identify: (node: string) => Promise<Identity>;
  readonly pin: (clusterId: string) => void;
}

interface AwaitedCheck<Result> {
  readonly result: Promise<Result>;
  /** The address has neither responded nor failed yet. */
  readonly isPending: boolean;
}

export class FirstContact {
  readonly #parts: FirstContactParts;
  /** For each waiting request, a function that reroutes it. */
  readonly #waiting = new Set<() => void>();
  #isMade = false;

  constructor(parts: FirstContactParts) {
    this.#parts = parts;
  }

  /** The result of the identity check of `node`, unless the store reaches its cluster much sooner elsewhere. */
  unlessOvertaken<Result>(node: string, check: AwaitedCheck<Result>): Promise<Result | HttpFailure> {
    if (this.#isMade || this.#parts.named.length === 1) return check.result;
    if (this.#waiting.size === 0) {
      afterHeadStart(() => {
        if (check.isPending && !this.#isMade) this.#askOthers(node);
      });
    }
    return new Promise((resolve) => {
      const reroute = (): void => {
        if (!check.isPending) return;
        resolve({ ...failureOf('other nodes responded first'), neverSent: true, blameless: true, overtaken: true });
      };
      this.#waiting.add(reroute);
      void check.result.finally(() => this.#waiting.delete(reroute)).then(resolve);
    });
  }

  /** An address has passed its check. Concurrent first calls may still be waiting for others. */
  made(): void {
    if (!this.#isMade && this.#waiting.size > 1) afterHeadStart(() => this.#reroute());
    this.#isMade = true;
  }

  #askOthers(first: string): void {
    const { named, clusterId: given, identify, pin } = this.#parts;
    const others = named.filter((node) => node !== first);
    const needed = given === undefined ? Math.floor(named.length / 2) + 1 : 1;
    if (others.length < needed) return;
    const votes: string[] = [];
    const count = (identity: Identity): void => {
      if (identity.type !== 'node' || identity.clusterId === '') return;
      const { clusterId } = identity;
      if (given !== undefined && clusterId !== given) return;
      votes.push(clusterId);
      if (votes.filter((vote) => vote === clusterId).length < needed) return;
      pin(clusterId);
      this.#reroute();
    };
    for (const node of others) void identify(node).then(count);
  }

  #reroute(): void {
    this.#isMade = true;
    for (const reroute of this.#waiting) reroute();
  }
}

/** Pending input is read first: this process may be the one that was slow. */
function afterHeadStart(run: () => void): void {
  setTimeout(() => setImmediate(run), clientLimits.farMs).unref();
}
