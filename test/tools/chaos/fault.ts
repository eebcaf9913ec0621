/** A fault of a chaos run begins, lasts for a while, and ends. */
import type { Random } from '../simulator/random.ts';
import type { Rig } from './rig.ts';

export interface Fault {
  readonly description: string;
  /** The time between `begin` and `end`. */
  readonly lastsMs: number;
  begin(): Promise<void>;
  /** Resolves when the fault is undone. */
  end(): Promise<void>;
}

/** May query the cluster for its leaders. */
export type FaultMaker = (rig: Rig, random: Random) => Promise<Fault>;
