/**
 * Caches the leader of each partition. Entries are only hints, and a wrong one costs a forwarded request or a
 * redirect.
 *
 * Ranges come from the partition map, which is fetched once a call has reached a node that is not its leader.
 * Leaders come from the map, from redirects and from every response.
 */
import { keyHash, throughTag } from '../../core/kv/key-hash.ts';
import type { PartitionStatus } from '../options.ts';

export interface LeaderHint {
  /** URL without a trailing slash. */
  readonly node: string;
  readonly term: number;
}

interface RoutedRange {
  readonly from: number;
  readonly partition: number;
}

const spreadGuessMax = 16;

export class Leaders {
  /** Sorted by `from`. Empty until the map is loaded. */
  #ranges: readonly RoutedRange[] = [];
  readonly #hints = new Map<number, LeaderHint>();
  #voters: ReadonlyMap<number, readonly string[]> = new Map();
  #nodeUrls: ReadonlyMap<string, string> = new Map();

  get hasMap(): boolean {
    return this.#ranges.length > 0;
  }

  get partitionCount(): number {
    return this.#ranges.length;
  }

  /** Undefined until the map is loaded. */
  partitionOf(key: Uint8Array): number | undefined {
    if (this.#ranges.length === 0) return undefined;
    const hash = keyHash(key);
    // The first range starts at 0, so some range always starts at or before the hash.
    let [low, high] = [0, this.#ranges.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if ((this.#ranges[middle] as RoutedRange).from <= hash) low = middle;
      else high = middle - 1;
    }
    return this.#ranges[low]?.partition;
  }

  /** How many partitions the keys belong to. Without the map, it assumes that they are well spread. */
  spreadOf(keys: readonly Uint8Array[]): number {
    return this.hasMap ? new Set(keys.map((key) => this.partitionOf(key))).size : Math.min(keys.length, spreadGuessMax);
  }

  leaderOf(partition: number): string | undefined {
    return this.#hints.get(partition)?.node;
  }

  /** The nodes that voted in the partition when the map was fetched, including its leader. */
  votersOf(partition: number): readonly string[] {
    return this.#voters.get(partition) ?? [];
  }

  leaderOfKey(key: Uint8Array): string | undefined {
    const partition = this.partitionOf(key);
    return partition === undefined ? undefined : this.leaderOf(partition);
  }

  /** The node that leads more than half of the partitions that can hold keys with this prefix, if one does. */
  leaderOfPrefix(prefix: Uint8Array): string | undefined {
    const tagged = throughTag(prefix);
    return tagged === undefined ? this.leaderOfMost() : this.leaderOfKey(tagged);
  }

  urlOf(nodeId: string): string | undefined {
    return this.#nodeUrls.get(nodeId);
  }

  /** The node that leads more than half of the partitions, if one does. */
  leaderOfMost(): string | undefined {
    if (!this.hasMap) return undefined;
    const counts = new Map<string, number>();
    for (const { node } of this.#hints.values()) {
      const count = (counts.get(node) ?? 0) + 1;
      if (2 * count > this.partitionCount) return node;
      counts.set(node, count);
    }
    return undefined;
  }

  /** `nodeUrls` is keyed by node id. */
  setMap(partitions: readonly PartitionStatus[], nodeUrls: ReadonlyMap<string, string>): void {
    this.#nodeUrls = nodeUrls;
    this.#ranges = partitions
      .map(({ id, range }) => ({ from: range[0], partition: id }))
      .toSorted((one, other) => one.from - other.from);
    this.#voters = new Map(partitions.map((partition) => [partition.id, voterUrls(partition, nodeUrls)]));
    const ids = new Set(partitions.map(({ id }) => id));
    for (const partition of this.#hints.keys()) if (!ids.has(partition)) this.#hints.delete(partition);
    for (const { id, leader, term } of partitions) {
      const node = leader === null ? undefined : nodeUrls.get(leader);
      if (node !== undefined) this.learn(id, { node, term });
    }
  }

  /** Ignores a hint whose term is older than the known one. */
  learn(partition: number, hint: LeaderHint): void {
    if (hint.term >= (this.#hints.get(partition)?.term ?? 0)) this.#hints.set(partition, hint);
  }

  /** The node has just served the partition. Returns false if the map does not have its address. */
  learnById(partition: number, nodeId: string): boolean {
    const node = this.#nodeUrls.get(nodeId);
    if (node !== undefined) this.learnByUrl(partition, node);
    return node !== undefined;
  }

  learnByUrl(partition: number, node: string): void {
    const known = this.#hints.get(partition);
    if (node !== known?.node) this.#hints.set(partition, { node, term: known?.term ?? 0 });
  }

  /** Forgets the hint if it names `node`, which is not the leader. */
  drop(partition: number, node: string): void {
    if (this.#hints.get(partition)?.node === node) this.#hints.delete(partition);
  }

  /** Forgets every hint that names `node`, which is unreachable. */
  dropNode(node: string): void {
    for (const partition of this.#hints.keys()) this.drop(partition, node);
  }
}

function voterUrls({ replicas = [] }: Partial<PartitionStatus>, nodeUrls: ReadonlyMap<string, string>): string[] {
  return replicas.flatMap(({ nodeId, role }) => (role === 'learner' ? [] : (nodeUrls.get(nodeId) ?? [])));
}
