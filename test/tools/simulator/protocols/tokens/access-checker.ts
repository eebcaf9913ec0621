/**
 * Checks a node's decisions about tokens:
 * - It refuses a secret that was revoked or rotated away, and a prefix that a role has lost, once it must know of the
 *   change (`policy-deadlines.ts`). Having refused one, it never accepts it again, whatever happens to the node.
 * - It refuses a secret that has expired by its wall clock.
 * - It does not call a valid secret invalid once it must know of it or has accepted it, and does not forbid a prefix that
 *   the role has. It may always respond with `auth_unavailable`.
 * - While it does so, it still serves status requests for the unexpired tokens that it last knew, also after a restart.
 */
import type { Refusal } from '../../../../../src/server/service/refusal.ts';
import type { Simulation } from '../../simulation-parts.ts';
import { Violation } from '../../violation.ts';
import type { SimNode } from '../../world/sim-node.ts';
import type { Claim, IssuedSecret, SentChange } from './credentials.ts';
import type { PolicyDeadlines } from './policy-deadlines.ts';

export class AccessChecker {
  readonly counts = { tokensAccepted: 0, tokensRefused: 0, stalePolicies: 0 };
  readonly #simulation: Simulation;
  readonly #deadlines: PolicyDeadlines;

  constructor(simulation: Simulation, deadlines: PolicyDeadlines) {
    this.#simulation = simulation;
    this.#deadlines = deadlines;
  }

  /** Why the node must refuse the claim now. Undefined if it may accept it. */
  whyInvalid(node: SimNode, { secret, grant }: Claim): string | undefined {
    if (node.services()?.access.required !== true) return undefined;
    return this.#whyEnded(node, secret) ?? (grant && this.#whyWithdrawn(node, grant));
  }

  /** Judges a decision that the node has made just now. */
  decided(node: SimNode, claim: Claim, refused: Refusal | undefined): void {
    if (refused !== undefined) return this.refused(node, claim, refused);
    this.served(node, claim, this.whyInvalid(node, claim));
    if (node.services()?.access.required === true) claim.secret.acceptedBy.add(node.nodeId);
  }

  /** A request that has begun may complete, so `whyInvalid` is that of its beginning. */
  served(node: SimNode, claim: Claim, whyInvalid: string | undefined): void {
    this.counts.tokensAccepted += 1;
    if (whyInvalid !== undefined) fail(node, claim, `accepts it, although ${whyInvalid}`);
  }

  /** Judges the refusal of a request, or the end of a stream. */
  refused(node: SimNode, claim: Claim, { code, detail }: Refusal): void {
    const { secret, grant } = claim;
    if (code === 'auth_unavailable') this.counts.stalePolicies += 1;
    if (code !== 'forbidden' && code !== 'unauthenticated') return;
    this.counts.tokensRefused += 1;
    if (code === 'forbidden') {
      if (grant === undefined || grant.withdrawals.length === 0) fail(node, claim, `forbids it: ${detail}`);
      grant.refusedBy.add(node.nodeId);
      return;
    }
    const isKnown = secret.acceptedBy.has(node.nodeId) || this.#deadlines.whyKnown(node, secret.creation) !== undefined;
    if (!isKnown || this.#mayHaveExpired(secret)) return;
    if (secret.withdrawals.length === 0) fail(node, claim, `calls it invalid: ${detail}`);
    secret.refusedBy.add(node.nodeId);
  }

  /** Judges the decision about a status request that a node has made while it cannot confirm its policy. */
  decidedInOutage(node: SimNode, secret: IssuedSecret, refused: Refusal | undefined): void {
    if (refused === undefined) {
      const hasExpired = secret.expiries.some((one) => one.change === secret.creation && one.latestMs <= node.wallMs());
      if (!hasExpired && !secret.refusedBy.has(node.nodeId)) return;
      fail(
        node,
        { secret },
        `accepts it for status, although it ${hasExpired ? 'has expired' : 'knew it to be revoked'}`,
      );
    }
    if (secret.withdrawals.length > 0 || this.#mayHaveExpired(secret)) return;
    if (refused.code === 'auth_unavailable' && !secret.acceptedBy.has(node.nodeId)) return;
    fail(node, { secret }, `refuses it for status: ${refused.detail}`);
  }

  #whyEnded(node: SimNode, secret: IssuedSecret): string | undefined {
    // A node that does not know of the creation refuses the secret anyway.
    const isKnown = (change: SentChange): boolean =>
      change === secret.creation || this.#deadlines.whyKnown(node, change) !== undefined;
    const expiry = secret.expiries.find(({ change, latestMs }) => latestMs <= node.wallMs() && isKnown(change));
    if (expiry === undefined) return this.#whyWithdrawn(node, secret);
    return `it expired ${Math.round(node.wallMs() - expiry.latestMs)} ms ago`;
  }

  #whyWithdrawn(node: SimNode, given: Pick<IssuedSecret, 'withdrawals' | 'refusedBy'>): string | undefined {
    if (given.refusedBy.has(node.nodeId)) return 'it has refused it before';
    return given.withdrawals.map((change) => this.#deadlines.whyKnown(node, change)).find((why) => why !== undefined);
  }

  /** Any node's clock counts, because the metadata leader drops the tokens that have expired by its own. */
  #mayHaveExpired({ expiries }: IssuedSecret): boolean {
    const { nodes, injector } = this.#simulation;
    return expiries.some(
      ({ earliestMs }) => injector.counts.has('clock jump') || nodes.some((node) => earliestMs <= node.wallMs()),
    );
  }
}

export function describeClaim({ secret, grant }: Claim): string {
  return `the token ${secret.name}${grant === undefined ? '' : ` for ${grant.prefix}`}`;
}

function fail({ nodeId }: SimNode, claim: Claim, what: string): never {
  throw new Violation('tokens', `${describeClaim(claim)}: ${nodeId} ${what}`);
}
