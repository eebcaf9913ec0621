/**
 * A protocol that some seeds run beside the ordinary clients, with the checks of its guarantee. Each is one file or
 * folder, and one row in `protocols.ts`.
 */
import type { Simulation } from '../build-world.ts';
import type { Random } from '../random.ts';
import type { Happened } from '../report.ts';
import type { SimConfig } from '../sim-config.ts';
import type { Swarm } from '../swarm.ts';
import type { StorageObserver } from '../world/world.ts';

export interface Protocol {
  /** The share of the suitable seeds that run it. */
  readonly seedShare: number;
  /** Whether it can run with a seed's other parameters. By default it can. */
  suits?(swarm: Swarm): boolean;
  /** Returns the settings of a run with this protocol. */
  configure?(config: SimConfig): SimConfig;
  /** Called once per run, before any node starts. `random` is the protocol's own stream. */
  create(simulation: Simulation, random: Random): ProtocolHooks;
}

/** A hook reports a broken guarantee by throwing a `Violation`, or by passing it to `world.violated`. */
export interface ProtocolHooks extends StorageObserver {
  /** Runs in the new cluster before any fault or prologue. It advances time as it needs. */
  prepare?(): Promise<void>;
  /** Runs in the new, empty cluster, under the seed's faults, before any client starts. It advances time as it needs. */
  prologue?(): Promise<void>;
  /** Called when the clients start. The faults then last for `swarm.seconds`. */
  start?(): void;
  /** Called when the faults end. The protocol's clients begin no further call. */
  stop?(): void;
  /** Called once the cluster has recovered and settled. It advances time as it needs. */
  check?(): Promise<void> | void;
  /** Like `check`, but after the checks of all other clients, so it may change their keys or stop nodes. */
  epilogue?(): Promise<void> | void;
  /** Added to the report. */
  counters?(): Partial<Happened>;
}
