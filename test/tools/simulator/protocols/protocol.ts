/**
 * A protocol that some seeds run beside the ordinary clients, with the checks of its guarantee. Each is one file or
 * folder, and one row in `protocols.ts`.
 */
import type { Random } from '../random.ts';
import type { Simulation, ProtocolHooks } from '../simulation-parts.ts';
import type { Swarm } from '../swarm.ts';
import type { SimConfig } from '../world/world.ts';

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
