/**
 * Decides which steps are light, and so may pass a queue. A step is light if its client has little in flight, even
 * beside a heavy client of the same owner.
 *
 * Clients choose their names, so an owner could make all its steps light by spreading them over many. While a node
 * serves several owners, the light clients of a busy owner therefore share one allowance. Their further steps wait in
 * the queue, where the owner has one share however many clients it has.
 */
import type { Account } from './account.ts';
import type { Pace } from './pace.ts';
import type { CallerSteps } from './caller-steps.ts';

export interface LightStepsOptions {
  readonly callerSteps: CallerSteps;
  readonly pace: Pick<Pace, 'hasSeveralOwners'>;
  /** A caller is light if its steps and one more would cost no more than this, if all were like that one. */
  readonly costMax: number;
  /** The allowance of a busy owner. The last step may exceed it. */
  readonly ownerCostMax: number;
}

/** Returns a light step's cost to its owner's allowance. Call it at most once. */
export type EndLightStep = () => void;

const uncounted: EndLightStep = () => undefined;

export class LightSteps {
  readonly #options: LightStepsOptions;
  readonly #costByOwner = new Map<string, number>();

  constructor(options: LightStepsOptions) {
    this.#options = options;
  }

  /** Returns undefined if the step is not light. */
  maybeBegin(account: Account, cost: number): EndLightStep | undefined {
    const { callerSteps, pace, costMax, ownerCostMax } = this.#options;
    if (cost * (callerSteps.of(account) + 1) > costMax) return undefined;
    if (!pace.hasSeveralOwners || cost * (callerSteps.ofOwner(account) + 1) <= costMax) return uncounted;
    const { owner } = account;
    if ((this.#costByOwner.get(owner) ?? 0) >= ownerCostMax) return undefined;
    this.#add(owner, cost);
    return () => this.#add(owner, -cost);
  }

  /** Ends all steps, for a queue whose steps hold nothing once their turn is over. */
  endAll(): void {
    this.#costByOwner.clear();
  }

  #add(owner: string, change: number): void {
    const cost = (this.#costByOwner.get(owner) ?? 0) + change;
    if (cost > 0) this.#costByOwner.set(owner, cost);
    else this.#costByOwner.delete(owner);
  }
}
