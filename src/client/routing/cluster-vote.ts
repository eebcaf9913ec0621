/** Finds the cluster that most of a store's configured addresses belong to. */
import type { Identity } from './cluster-identity.ts';

type Identify = (node: string, timeoutMs: number) => Promise<Identity>;

export class ClusterVote {
  readonly #named: readonly string[];
  readonly #identify: Identify;
  /** By address: its request in flight, or the response that named its cluster. */
  readonly #ballots = new Map<string, Promise<Identity>>();
  #winner: Promise<string> | undefined;

  constructor(named: readonly string[], identify: Identify) {
    this.#named = named;
    this.#identify = identify;
  }

  /** Asks the other addresses while `first` identifies itself, so that the vote needs no round trip of its own. */
  askOthers(first: string, timeoutMs: number): void {
    // A single other address cannot outvote the first.
    if (this.#named.length <= 2 || this.#winner !== undefined) return;
    for (const node of this.#named) if (node !== first) void this.#ask(node, timeoutMs);
  }

  /** `first` has identified itself. There is only one vote, so later calls get the same result. */
  decide(first: { readonly node: string; readonly clusterId: string }, timeoutMs: number): Promise<string> {
    const others = this.#named.filter((node) => node !== first.node);
    const queries = others.map((node) => () => this.#ask(node, timeoutMs));
    return (this.#winner ??= mostCommonCluster(first.clusterId, queries));
  }

  /** Safety: a failure is forgotten, so that an address that was down before the vote still takes part in it. */
  #ask(node: string, timeoutMs: number): Promise<Identity> {
    const known = this.#ballots.get(node);
    if (known !== undefined) return known;
    const ballot = this.#identify(node, timeoutMs).then((identity) => {
      if (identity.type !== 'node' || identity.clusterId === '') this.#ballots.delete(node);
      return identity;
    });
    this.#ballots.set(node, ballot);
    return ballot;
  }
}

/**
 * The cluster that most addresses belong to, given the id that one reported and a way to ask each of the others. A tie
 * goes to `first`. Resolves as soon as one cannot lose, so one unresponsive address in three costs no time.
 */
function mostCommonCluster(first: string, others: readonly (() => Promise<Identity>)[]): Promise<string> {
  const votes = [first];
  const votesFor = (id: string): number => votes.filter((vote) => vote === id).length;
  const firstWins = (): boolean => 2 * votesFor(first) > others.length;
  if (firstWins()) return Promise.resolve(first);
  return new Promise((resolve) => {
    const counted = others.map(async (ask) => {
      const identity = await ask();
      if (identity.type === 'node' && identity.clusterId !== '') votes.push(identity.clusterId);
      const winner = firstWins() ? first : votes.find((id) => 2 * votesFor(id) > others.length + 1);
      if (winner !== undefined) resolve(winner);
    });
    void Promise.all(counted).then(() => {
      resolve(votes.reduce((best, id) => (votesFor(id) > votesFor(best) ? id : best)));
    });
  });
}
