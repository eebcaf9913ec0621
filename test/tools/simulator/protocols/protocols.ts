import { Random } from '../random.ts';
import type { Swarm } from '../swarm.ts';
import { diagnosis } from './diagnosis/diagnosis.ts';
import { listings } from './listings/listings.ts';
import { lostDisks } from './lost-disks/lost-disks.ts';
import { operator } from './operator/operator.ts';
import type { Protocol } from './protocol.ts';
import { restore } from './restore/restore.ts';
import { snapshots } from './snapshots/snapshots.ts';
import { staleReads } from './stale-reads/stale-reads.ts';
import { stops } from './stops/stops.ts';
import { tokens } from './tokens/tokens.ts';
import { upgrade } from './upgrade/upgrade.ts';

/** A protocol's name selects its random streams, so a new one changes nothing about the seeds that do not run it. */
export const protocols: Readonly<Record<string, Protocol>> = {
  diagnosis,
  listings,
  operator,
  restore,
  snapshots,
  'stale-reads': staleReads,
  stops,
  tokens,
  upgrade,
  // Last, because its epilogue may destroy the cluster.
  'lost-disks': lostDisks,
};

export function drawProtocols(seed: number, swarm: Swarm): readonly string[] {
  if (swarm.isBasic === true) return [];
  return Object.entries(protocols)
    .filter(([name, { seedShare }]) => new Random(seed, `selects ${name}`).chance(seedShare))
    .filter(([, protocol]) => protocol.suits?.(swarm) ?? true)
    .map(([name]) => name);
}

export function selectedProtocols(swarm: Swarm): readonly (readonly [name: string, protocol: Protocol])[] {
  return Object.entries(protocols).filter(([name]) => swarm.protocols.includes(name));
}
