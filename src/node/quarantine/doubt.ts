/**
 * Quarantine of a corrupt or stale data directory.
 *
 * Safety: the node may have forgotten votes and acknowledged entries, so its replicas must not take part again. The
 * directory is moved away durably, each group removes the node by a majority of the others, and only then does the
 * node rejoin with new replica ids (`cluster/metadata/admission.ts`). Copying the leader's log and voting on would be
 * unsafe, because a forgotten vote may have elected another leader.
 *
 * The whole directory is quarantined because one log batch or table block holds records of many groups.
 */
import type { Config } from '../../config/config.ts';
import { parseFounding } from '../../cluster/bootstrap/founding.ts';
import type { IdentityStore } from '../../ports/identity.ts';
import { StorageDamage } from '../../storage/damage.ts';
import type { Doubt } from '../../storage/directory/set-aside.ts';
import { otherMembers } from '../lifecycle/old-copy.ts';

/** Nothing of it is open any more. */
export class DirectoryInDoubt extends Error {
  override readonly name = 'DirectoryInDoubt';
  readonly doubt: Doubt;
  /** HTTP addresses of those who may have what it has lost; empty: there are none. */
  readonly joinAt: readonly string[];

  constructor(doubt: Doubt, joinAt: readonly string[]) {
    super(doubt.reason);
    this.doubt = doubt;
    this.joinAt = joinAt;
  }
}

/** For whom there is nobody to ask: what is there is all that is left, and not touched. */
export function irreplaceable(directory: string, { reason }: Doubt): string {
  return `${reason}; data directory ${directory} was left in place because no other node can rebuild it: restore a backup, or move it elsewhere and try "flotilla unquarantine --data ${directory} --from <new path>"`;
}

export interface Known {
  readonly config: Pick<Config, 'bootstrap' | 'join' | 'nodeId'>;
  /** Undefined when it could not be read. */
  readonly identity: Pick<IdentityStore, 'identity' | 'map'> | undefined;
  readonly joinAt: readonly string[] | undefined;
}

/** Of members as far as the disk knows, and of those whom the configuration names. None where each partition has a single replica. */
export function addressesOfOthers({ config, identity, joinAt }: Known): readonly string[] {
  const formation = identity?.identity().formation;
  const parsed =
    formation === undefined || formation.phase === 'unformed' ? undefined : parseFounding(formation.founding);
  const bootstrap = parsed?.type === 'founding' ? parsed.bootstrap : config.bootstrap;
  if (bootstrap?.replicationFactor === 1) return [];
  const founders = (bootstrap?.nodes ?? []).filter((founder) => founder.nodeId !== config.nodeId);
  const named = [...(joinAt ?? []), ...(config.join ?? []), ...founders.map(({ http }) => http)];
  return [...new Set([...membersOn(identity), ...named])];
}

/** The map may be what is damaged. */
function membersOn(identity: Known['identity']): readonly string[] {
  if (identity === undefined) return [];
  try {
    return otherMembers(identity).map(({ http }) => http);
  } catch (error) {
    if (error instanceof StorageDamage) return [];
    throw error;
  }
}
