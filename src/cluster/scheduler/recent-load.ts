/**
 * The cost of each caller's recent steps, which tells the callers that cause a node's load from those that wait for it.
 * The steps in flight cannot tell: a heavy client has none between two of its batches.
 */
import type { Account } from './account.ts';

interface CostTally {
  cost: number;
}

interface OwnerTally extends CostTally {
  readonly clients: Map<string, CostTally>;
}

/** A caller is light below this fraction of an equal share. The members of a crowd differ by less. */
const lightShareMax = 1 / 4;

export class RecentLoad {
  total = 0;
  readonly #owners = new Map<string, OwnerTally>();

  /** Returns whether the caller is light. A sole caller is not, and neither is one among equals. */
  add(account: Account, cost: number): boolean {
    let owner = this.#owners.get(account.owner);
    if (owner === undefined) this.#owners.set(account.owner, (owner = { cost: 0, clients: new Map() }));
    let client = owner.clients.get(account.client);
    if (client === undefined) owner.clients.set(account.client, (client = { cost: 0 }));
    this.total += cost;
    owner.cost += cost;
    client.cost += cost;
    // Clients choose their names, so those of one owner must not hide the light callers of another.
    const isOwnerLight = owner.cost * this.#owners.size < lightShareMax * this.total;
    return isOwnerLight || client.cost * owner.clients.size < lightShareMax * owner.cost;
  }

  /** Halves all costs, and forgets the callers that are left with less than one step. */
  fade(): void {
    this.total = 0;
    for (const [ownerName, owner] of this.#owners) {
      owner.cost = 0;
      for (const [clientName, client] of owner.clients) {
        client.cost /= 2;
        if (client.cost < 1) owner.clients.delete(clientName);
        else owner.cost += client.cost;
      }
      if (owner.clients.size === 0) this.#owners.delete(ownerName);
      this.total += owner.cost;
    }
  }
}
