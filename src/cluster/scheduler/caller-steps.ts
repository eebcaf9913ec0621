/** Counts the steps that each caller has waiting or in flight. It keeps nothing about a caller that has none. */
import type { Account } from './account.ts';

interface OwnerSteps {
  total: number;
  readonly byClient: Map<string, number>;
}

export class CallerSteps {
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

  /** The steps of all clients of the caller's owner. */
  ofOwner({ owner }: Account): number {
    return this.#byOwner.get(owner)?.total ?? 0;
  }

  /** Whether the caller has at least an equal share of the steps. A sole caller has, and so does the heaviest. */
  isHeavy(account: Account): boolean {
    return this.isOwnerHeavy(account) && this.isClientHeavy(account);
  }

  /** Whether the caller's owner has at least an equal share among the owners. */
  isOwnerHeavy(account: Account): boolean {
    return this.total > 0 && this.ofOwner(account) * this.#byOwner.size >= this.total;
  }

  /** The same among the owner's clients. One without steps counts with its first, or a new name would never be heavy. */
  isClientHeavy(account: Account): boolean {
    const steps = this.#byOwner.get(account.owner);
    return steps !== undefined && Math.max(1, this.of(account)) * steps.byClient.size >= steps.total;
  }

  /** For a refusal. `steps` is a plural noun. */
  describe(account: Account, steps: string): string {
    const own = this.of(account);
    const together = this.ofOwner(account);
    const ofOwner = together > own ? `, and its token or address has ${together}` : '';
    const counts = `has ${own} of this node's ${this.total} ${steps}${ofOwner}`;
    return this.isHeavy(account) ? `this caller has used its share: it ${counts}` : `this caller ${counts}`;
  }
}
