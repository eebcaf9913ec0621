/** Writes that advance through scripted logs one step at a time, and the check of what a watch has made of them. */
import { expect } from 'vitest';
import type { Logs } from './logs.ts';

/** A key that starts with `_` is not watched. Writes of the same key in a partition conflict. */
export type Share = readonly [partition: number, key: string];

export interface Write {
  readonly shares: readonly Share[];
  /** Each runs one step, or returns false if its key is locked. Those of a stage can run in any order. */
  readonly stages: (() => boolean)[][];
  /** Where each share was applied. */
  readonly indexes: Map<number, number>;
  readonly beganAt: number;
  acknowledgedAt: number;
}

export class Writes {
  readonly all: Write[] = [];
  readonly #logs: Logs;
  #now = 0;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /** The first share is the home's. */
  begin(shares: readonly Share[], rounds: 2 | 3): Write {
    const [id, logs] = [`${this.all.length}`, this.#logs];
    const [home, ...others] = shares as [Share, ...Share[]];
    const write: Write = { shares, stages: [], indexes: new Map(), beganAt: this.#tick(), acknowledgedAt: Infinity };
    const unlessLocked =
      ([partition, key]: Share, run: () => unknown) =>
      () => {
        if (logs.of(partition).isLocked(key)) return false;
        run();
        return true;
      };
    const prepare = (share: Share) => unlessLocked(share, () => logs.of(share[0]).prepare(id, share[1]));
    const apply = (partition: number, run: () => void) => () => {
      run();
      write.indexes.set(partition, logs.of(partition).last);
      if (partition === home[0]) write.acknowledgedAt = this.#tick();
      return true;
    };
    const [at, key] = home;
    const finishes = others.map(([partition]) => apply(partition, () => logs.of(partition).finish(id)));
    if (others.length === 0)
      write.stages.push([
        unlessLocked(
          home,
          apply(at, () => logs.of(at).put(key)),
        ),
      ]);
    else if (rounds === 2) {
      const commit = unlessLocked(home, apply(at, logs.of(at).issue(id, [key], others.length)));
      write.stages.push(others.map(prepare), [commit], finishes);
    } else {
      const decide = apply(at, () => logs.of(at).decide(id, others.length));
      write.stages.push([prepare(home)], others.map(prepare), [decide], finishes);
    }
    this.all.push(write);
    return write;
  }

  /** Runs one step of the write's current stage. If its key is locked, the write ends without committing. */
  step(write: Write, choice: number): void {
    const stage = write.stages[0]!;
    const [run] = stage.splice(choice % stage.length, 1);
    if (stage.length === 0) write.stages.shift();
    if (run!()) return;
    write.stages.length = 0;
    const id = `${this.all.indexOf(write)}`;
    for (const [partition] of write.shares)
      if (this.#logs.of(partition).holds(id)) this.#logs.of(partition).release(id);
  }

  /** `events` has the entries of each event, as `entryName` gives them. */
  expectWholeAndInOrder(events: readonly (readonly string[])[]): void {
    const places = new Map(events.flatMap((names, place) => names.map((name) => [name, place] as const)));
    const applied = this.all.flatMap((write) =>
      write.shares
        .filter(([partition, key]) => write.indexes.has(partition) && !key.startsWith('_'))
        .map(([partition, key]) => {
          const index = write.indexes.get(partition)!;
          return { write, partition, key, index, name: entryName(partition, index) };
        }),
    );
    expect(events.flat().sort()).toEqual(applied.map(({ name }) => name).sort());
    const faults: string[] = [];
    for (const [, shares] of Map.groupBy(applied, ({ write }) => write)) {
      if (new Set(shares.map(({ name }) => places.get(name))).size > 1) faults.push(`${shares[0]!.name} is not whole`);
    }
    const sequence = new Map(events.flat().map((name, at) => [name, at]));
    for (const [, shares] of Map.groupBy(applied, ({ partition }) => partition)) {
      for (const one of shares) {
        for (const other of shares) {
          const isEarlier =
            one.write.acknowledgedAt < other.write.beganAt || (one.key === other.key && one.index < other.index);
          if (isEarlier && sequence.get(one.name)! > sequence.get(other.name)!)
            faults.push(`${other.name} has overtaken ${one.name}`);
        }
      }
    }
    expect(faults).toEqual([]);
  }

  /** The events must hold exactly the watched shares of the writes that were committed up to some instant. */
  expectRealState(events: readonly (readonly string[])[]): void {
    const committed = this.all
      .toSorted((one, other) => one.acknowledgedAt - other.acknowledgedAt)
      .map(({ shares, indexes }) =>
        shares
          .filter(([partition, key]) => indexes.has(partition) && !key.startsWith('_'))
          .map(([partition]) => entryName(partition, indexes.get(partition)!)),
      );
    const states = [
      [],
      ...committed.map((_, at) =>
        committed
          .slice(0, at + 1)
          .flat()
          .sort(),
      ),
    ];
    expect(states).toContainEqual(events.flat().sort());
  }

  #tick(): number {
    return (this.#now += 1);
  }
}

function entryName(partition: number, index: number): string {
  return `${partition}-${index}`;
}
