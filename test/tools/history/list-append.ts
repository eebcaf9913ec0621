/**
 * Checks that a history of transactions on lists is strictly serializable, following Kingsbury and Alvaro, "Elle:
 * Inferring Isolation Anomalies from Experimental Observations" (2020).
 *
 * Each element is appended to its key once. A read therefore shows which transactions wrote the key and in what order,
 * so dependencies are inferred without a search. The time is near-linear in the size of the history, provided that few
 * acknowledged appends to a key remain unread.
 *
 * A scan reads every key with its prefix. Those that it did not return were read as empty, so a phantom forms a cycle.
 */
import { DependencyGraph, type Dependency, type DependencyKind } from './dependency-graph.ts';

export type ListStep = KeyStep | { readonly op: 'scan'; readonly prefix: string; readonly lists: readonly KeyList[] };

interface KeyList {
  readonly key: string;
  readonly list: readonly number[];
}

type KeyStep =
  | { readonly op: 'append'; readonly key: string; readonly element: number }
  | ({ readonly op: 'read' } & KeyList);

export interface ListTransaction {
  readonly process: string;
  /** From one monotonic clock. */
  readonly call: number;
  readonly return: number;
  /**
   * `failed` was certainly not applied. `unknown` may take effect at any later time: it counts as committed once one of
   * its elements is read, and lists only the reads that must hold if it committed.
   */
  readonly outcome: 'ok' | 'failed' | 'unknown';
  readonly steps: readonly ListStep[];
}

export interface Anomaly {
  readonly type:
    | 'aborted read'
    | 'intermediate read'
    | 'garbage read'
    | 'duplicate element'
    | 'incompatible order'
    | 'internal inconsistency'
    | 'cycle';
  /** A sentence, followed by the transactions that it names. */
  readonly lines: readonly string[];
}

interface Append {
  readonly by: ListTransaction;
  /** The same transaction's previous append to the key. */
  readonly previous: number | undefined;
  isLast: boolean;
}

interface Read {
  readonly by: ListTransaction;
  readonly list: readonly number[];
}

interface KeyHistory {
  readonly appends: Map<number, Append>;
  /** What committed transactions read, without their own appends. */
  readonly reads: Read[];
  /** The longest list that was read. Every other read must be a prefix of it. */
  longest: Read | undefined;
}

const reasons: Readonly<Record<DependencyKind, string>> = {
  'write-write': 'whose append follows its append to',
  'write-read': 'which read its append to',
  'read-write': 'whose append it did not see in',
  'real-time': 'which began after it had ended',
};

/** Returns the first anomaly, or undefined if there is none. Throws if an element is appended to a key twice. */
export function findAnomaly(history: readonly ListTransaction[]): Anomaly | undefined {
  return new Analysis(history).run();
}

class Analysis {
  readonly #history: readonly ListTransaction[];
  readonly #keys = new Map<string, KeyHistory>();
  /** Filled once all appends are indexed. */
  readonly #keysByPrefix = new Map<string, readonly string[]>();
  readonly #committed: Set<ListTransaction>;

  constructor(history: readonly ListTransaction[]) {
    this.#history = history;
    this.#committed = new Set(history.filter(({ outcome }) => outcome === 'ok'));
  }

  run(): Anomaly | undefined {
    for (const transaction of this.#history) this.#indexAppends(transaction);
    // The set grows during the iteration, as reads show that transactions with an unknown outcome committed.
    for (const transaction of this.#committed) {
      const anomaly = this.#checkReads(transaction);
      if (anomaly !== undefined) return anomaly;
    }
    const graph = new DependencyGraph<ListTransaction>();
    for (const key of this.#keys.keys()) this.#addDependencies(graph, key);
    graph.addRealTime(this.#committed, (one) => ({
      call: one.call,
      end: one.outcome === 'ok' ? one.return : Infinity,
    }));
    const cycle = graph.findCycle();
    return cycle && this.#explain(cycle);
  }

  #indexAppends(by: ListTransaction): void {
    const last = new Map<string, number>();
    for (const step of by.steps) {
      if (step.op !== 'append') continue;
      const { key, element } = step;
      const { appends } = this.#key(key);
      if (appends.has(element)) throw new Error(`${element} is appended to ${key} twice; elements must be unique`);
      const previous = last.get(key);
      const earlier = previous === undefined ? undefined : appends.get(previous);
      if (earlier !== undefined) earlier.isLast = false;
      appends.set(element, { by, previous, isLast: true });
      last.set(key, element);
    }
  }

  #checkReads(by: ListTransaction): Anomaly | undefined {
    const appended = new Map<string, readonly number[]>();
    for (const step of by.steps.flatMap((one) => (one.op === 'scan' ? this.#readsOf(one) : one))) {
      const { key } = step;
      const own = appended.get(key) ?? [];
      if (step.op === 'append') {
        appended.set(key, [...own, step.element]);
        continue;
      }
      const anomaly = this.#checkOrder(key, { by, list: step.list });
      if (anomaly !== undefined) return anomaly;
      const { appends, reads } = this.#key(key);
      const list = step.list.slice(0, Math.max(0, step.list.length - own.length));
      const latest = appends.get(list.at(-1) ?? NaN);
      if (own.some((element, at) => step.list[list.length + at] !== element) || latest?.by === by) {
        return this.#anomaly('internal inconsistency', `a read of ${key} contradicts its transaction's appends`, by);
      }
      if (latest?.isLast === false) {
        return this.#anomaly(
          'intermediate read',
          `${key} was read between two appends of a transaction`,
          by,
          latest.by,
        );
      }
      reads.push({ by, list });
    }
    return undefined;
  }

  #readsOf({ prefix, lists }: Extract<ListStep, { op: 'scan' }>): KeyStep[] {
    let keys = this.#keysByPrefix.get(prefix);
    if (keys === undefined) {
      keys = [...this.#keys.keys()].filter((key) => key.startsWith(prefix));
      this.#keysByPrefix.set(prefix, keys);
    }
    const returned = new Set(lists.map(({ key }) => key));
    const absent = keys.flatMap((key) => (returned.has(key) ? [] : { key, list: [] }));
    return [...lists, ...absent].map((read) => ({ op: 'read', ...read }));
  }

  /** Compares a read with the longest one so far, and checks the elements that it is the first to show. */
  #checkOrder(key: string, read: Read): Anomaly | undefined {
    const history = this.#key(key);
    const { by, list } = read;
    const { by: other = by, list: known = [] } = history.longest ?? {};
    if (list.some((element, at) => at < known.length && known[at] !== element)) {
      return this.#anomaly('incompatible order', `neither read of ${key} is a prefix of the other`, other, by);
    }
    if (list.length <= known.length) return undefined;
    history.longest = read;
    if (new Set(list).size < list.length) return this.#anomaly('duplicate element', `${key} repeats an element`, by);
    for (const [at, element] of list.entries()) {
      if (at < known.length) continue;
      const append = history.appends.get(element);
      if (append === undefined) return this.#anomaly('garbage read', `${element} was never appended to ${key}`, by);
      if (append.by.outcome === 'failed') {
        return this.#anomaly('aborted read', `${key} holds ${element}, whose transaction failed`, by, append.by);
      }
      if (append.previous !== undefined && append.previous !== list[at - 1]) {
        return this.#anomaly('incompatible order', `${key} separates the appends of a transaction`, by, append.by);
      }
      this.#committed.add(append.by);
    }
    return undefined;
  }

  #addDependencies(graph: DependencyGraph<ListTransaction>, key: string): void {
    const { appends, reads, longest } = this.#key(key);
    const order = longest?.list ?? [];
    const writers = order.map((element) => appends.get(element)?.by);
    const seen = new Set(order);
    // These follow the longest read, in an unknown order.
    const unread = [...appends].flatMap(([element, { by }]) =>
      this.#committed.has(by) && !seen.has(element) ? by : [],
    );
    const writersAt = (at: number): readonly (ListTransaction | undefined)[] =>
      at < writers.length ? [writers[at]] : unread;
    const add = (from: ListTransaction | undefined, to: ListTransaction | undefined, kind: DependencyKind): void => {
      if (from !== undefined && to !== undefined) graph.add({ from, to, kind, key });
    };
    for (const [at, writer] of writers.entries()) {
      for (const next of writersAt(at + 1)) add(writer, next, 'write-write');
    }
    for (const { by, list } of reads) {
      add(writers[list.length - 1], by, 'write-read');
      for (const next of writersAt(list.length)) add(by, next, 'read-write');
    }
  }

  #explain(cycle: readonly Dependency<ListTransaction>[]): Anomaly {
    const edges = cycle.map(({ from, to, kind, key }) => {
      const reason = key === undefined ? reasons[kind] : `${reasons[kind]} ${key}`;
      return `${this.#name(from)} precedes ${this.#name(to)}, ${reason} (${kind})`;
    });
    return this.#anomaly('cycle', edges.join('; '), ...cycle.map(({ from }) => from));
  }

  #anomaly(type: Anomaly['type'], sentence: string, ...involved: readonly ListTransaction[]): Anomaly {
    const lines = involved.map((one) => {
      const times = `${Number(one.call.toFixed(3))} to ${Number(one.return.toFixed(3))}`;
      return `  ${this.#name(one)} (${one.process}, ${times}, ${one.outcome}): ${one.steps.map(describeStep).join(', ')}`;
    });
    return { type, lines: [`${type}: ${sentence}`, ...lines] };
  }

  #name(transaction: ListTransaction): string {
    return `T${this.#history.indexOf(transaction) + 1}`;
  }

  #key(key: string): KeyHistory {
    let history = this.#keys.get(key);
    if (history === undefined) this.#keys.set(key, (history = { appends: new Map(), reads: [], longest: undefined }));
    return history;
  }
}

function describeStep(step: ListStep): string {
  if (step.op === 'scan') {
    return `scan ${step.prefix} {${step.lists.map(({ key, list }) => `${key} [${list.join(' ')}]`).join(', ')}}`;
  }
  return step.op === 'append' ? `append ${step.element} to ${step.key}` : `read ${step.key} [${step.list.join(' ')}]`;
}
