/**
 * Removes the `load` entries of a split from the child's log. They are a second copy of its rows and produce no watch
 * events, and a quiet child would retain them indefinitely.
 *
 * A watch that passes `narrow` reads the child's log after `ChildRecord.start`, so the later entries stay. Only the
 * parent records that position. A child on a node without its parent therefore keeps the usual retention.
 */
import type { ChangePoint } from '../replica/change-log.ts';
import type { Replica } from '../replica/replica.ts';

type LoadedReplica = Pick<Replica, 'partition' | 'range' | 'machineState' | 'discardLog'>;
type LoadsEnd = Parameters<LoadedReplica['discardLog']>[0];

/** Loads stay for at least one round after they are spent, so that a new leader still has them for its followers. */
const ticksPerRound = 100;

export class SpentLoads {
  readonly #replicas: () => Iterable<LoadedReplica>;
  #ticks = 0;
  #previous = new Map<LoadedReplica, LoadsEnd>();

  constructor(replicas: () => Iterable<LoadedReplica>) {
    this.#replicas = replicas;
  }

  /** May throw a StorageCorruption. */
  tick(): void {
    this.#ticks += 1;
    if (this.#ticks % ticksPerRound !== 0) return;
    const ends = endsOfLoads([...this.#replicas()]);
    for (const [replica, end] of ends) if (this.#previous.get(replica)?.index === end.index) replica.discardLog(end);
    this.#previous = ends;
  }
}

function endsOfLoads(replicas: readonly LoadedReplica[]): Map<LoadedReplica, LoadsEnd> {
  const starts = new Map<number, ChangePoint>();
  for (const parent of replicas)
    for (const { partition, start } of parent.range().children) starts.set(partition, start);
  const ends = new Map<LoadedReplica, LoadsEnd>();
  for (const replica of replicas) {
    const start = starts.get(replica.partition);
    const { keys, appliedIndex } = replica.machineState();
    // A closed child without keys has been emptied. Its next copy begins with new loads.
    const isEmptied = keys === 0 && !replica.range().isOpen;
    if (start !== undefined) ends.set(replica, start);
    else if (isEmptied) ends.set(replica, { index: appliedIndex });
  }
  return ends;
}
