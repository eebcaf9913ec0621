/** Counts the steps that each caller has waiting or in flight. It keeps nothing about a caller that has none. */
import type { Account } from './account.ts';

interface OwnerSteps {
  total: number;
  readonly byClient: Map<string, number>;
}

export class Shares {
  total = 0;
  readonly #byOwner = new Map<string, OwnerSteps>();

  of({ owner, client }: Account): number {
    return this.#byOwner.get(owner)?.byClient.get(client) ?? 0;
  }

  add({ owner, client }: Account, change: 1 | -1): void {
    let steps = this.#byOwner.get(owner);
    if (steps === undefined) this.#byOwner.set(owner, (steps = { total: 0, byClient: new Map() }));
    this.total += change;
    steps.total += change;
    if (steps.total === 0) return void this.#byOwner.delete(owner);
    const count = (steps.byClient.get(client) ?? 0) + change;
    if (count === 0) steps.byClient.delete(client);
    else steps.byClient.set(client, count);
  }

  /** Whether the caller's steps and one more would cost no more than `costMax`, if all were like that one. */
  isLight(account: Account, cost: number, costMax: number): boolean {
    return cost * (this.of(account) + 1) <= costMax;
  }

  /** Whether the caller has at least an equal share of the steps. A sole caller has, and so does the heaviest. */
  isHeavy(account: Account): boolean {
    const steps = this.#byOwner.get(account.owner);
    if (steps === undefined) return false;
    return steps.total * this.#byOwner.size >= this.total && this.of(account) * steps.byClient.size >= steps.total;
  }

  /** For a refusal. `steps` is a plural noun. */
  describe(account: Account, steps: string): string {
    const counts = `has ${this.of(account)} of this node's ${this.total} ${steps}`;
    return this.isHeavy(account) ? `this caller has used its share: it ${counts}` : `this caller ${counts}`;
  }
}
