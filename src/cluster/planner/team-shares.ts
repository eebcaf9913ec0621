/**
 * Divides planned loads among teams, one team at a time, so that the rest can always be placed.
 *
 * Every node, host and zone is a domain. One that has L replicas left for P partitions gives each team L / P members,
 * rounded down or up. No placement with these loads is more even, so teams share no more zones or hosts than the draft
 * did, and break no limit that it kept.
 */
import type { Draft, NodeIndex } from './draft.ts';

interface Domain {
  /** The replicas that belong to no team yet. */
  left: number;
}

export type Members = readonly NodeIndex[];

export class TeamShares {
  readonly #draft: Draft;
  readonly #loads: number[];
  /** For each node: itself, its host and its zone. */
  readonly #domainsOf: readonly (readonly Domain[])[];
  readonly #domains: readonly Domain[];
  readonly #favoured: Members;
  #partitionsLeft: number;

  /** The quotas of the `favoured` nodes are the first to be rounded up. */
  constructor(draft: Draft, favoured: Members) {
    const byName = new Map<string, Domain>();
    this.#draft = draft;
    this.#loads = draft.nodes.map((_, node) => draft.load(node));
    this.#partitionsLeft = draft.partitions.length;
    this.#domainsOf = draft.nodes.map(({ labels }, node) =>
      [node, labels['host'] ?? node, labels['zone'] ?? node].map((label, level) => {
        const name = JSON.stringify([level, label]);
        const domain = byName.getOrInsertComputed(name, () => ({ left: 0 }));
        domain.left += draft.load(node);
        return domain;
      }),
    );
    this.#domains = [...byName.values()];
    this.#favoured = favoured;
    this.#roundUp(favoured);
  }

  get partitionsLeft(): number {
    return this.#partitionsLeft;
  }

  left(node: NodeIndex): number {
    return this.#of(node)[0]?.left ?? 0;
  }

  /** The most partitions that this team can take. */
  capacity(members: Members): number {
    const used = members.flatMap((node) => this.#of(node));
    let most = this.#partitionsLeft;
    for (const domain of used) most = Math.min(most, this.#limit(domain, this.#countIn(domain, members)));
    for (const domain of this.#domains) {
      if (this.#limit(domain, 0) < most && !used.includes(domain)) most = this.#limit(domain, 0);
    }
    return most;
  }

  mayJoin(members: Members, node: NodeIndex): boolean {
    return this.#of(node).every((domain) => this.#countIn(domain, members) * this.#partitionsLeft < domain.left);
  }

  /** How many of the node's domains need another member for the team to take `count` partitions. */
  need(members: Members, node: NodeIndex, count: number): number {
    return this.#of(node).filter((domain) => this.#limit(domain, this.#countIn(domain, members)) < count).length;
  }

  /** Gives the team all the partitions that it can take, and returns their number. */
  take(members: Members): number {
    this.#roundAlike(members);
    const count = this.capacity(members);
    for (const domain of members.flatMap((node) => this.#of(node))) domain.left -= count;
    this.#partitionsLeft -= count;
    return count;
  }

  /** Rounds all members' quotas up, or else down. A member with one replica more would need a second team for it. */
  #roundAlike(members: Members): void {
    const others = this.#draft.takers.filter((node) => !members.includes(node));
    this.#roundUp(members);
    const count = this.capacity(members);
    for (const from of members) {
      if (this.left(from) > count) others.some((to) => this.#maybeSwapLoads(members, from, to));
    }
  }

  #roundUp(members: Members): void {
    const sources = this.#draft.takers.filter((node) => !members.includes(node) && !this.#favoured.includes(node));
    for (const to of members) sources.some((from) => this.#maybeSwapLoads(members, from, to));
  }

  /** Swaps two loads that are one apart, if that harms neither the balance, nor the separation, nor the team. */
  #maybeSwapLoads(members: Members, from: NodeIndex, to: NodeIndex): boolean {
    if (this.#loads[from] !== (this.#loads[to] ?? 0) + 1) return false;
    if (this.#draft.quotaOf(from).quota !== this.#draft.quotaOf(to).quota) return false;
    const keepsSeparation = this.#of(from).every((source, level) => {
      const destination = this.#of(to)[level] as Domain;
      if (source === destination) return true;
      const shares = [source, destination].map(({ left }) => left / this.#partitionsLeft);
      return !shares.some(Number.isInteger) && new Set(shares.map(Math.floor)).size === 1;
    });
    if (!keepsSeparation) return false;
    const capacity = this.capacity(members);
    this.#shift(from, to);
    if (this.capacity(members) >= capacity) return true;
    this.#shift(to, from);
    return false;
  }

  #shift(from: NodeIndex, to: NodeIndex): void {
    this.#loads[from] = (this.#loads[from] ?? 0) - 1;
    this.#loads[to] = (this.#loads[to] ?? 0) + 1;
    for (const domain of this.#of(from)) domain.left -= 1;
    for (const domain of this.#of(to)) domain.left += 1;
  }

  /** How many of the remaining partitions have exactly `count` replicas in the domain. */
  #limit({ left }: Domain, count: number): number {
    return Math.max(0, this.#partitionsLeft - Math.abs(left - count * this.#partitionsLeft));
  }

  #countIn(domain: Domain, members: Members): number {
    return members.filter((node) => this.#of(node).includes(domain)).length;
  }

  #of(node: NodeIndex): readonly Domain[] {
    return this.#domainsOf[node] ?? [];
  }
}
