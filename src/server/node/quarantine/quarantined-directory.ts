/**
 * Quarantine of a corrupt or stale data directory.
 *
 * Safety: the node may have forgotten votes and acknowledged entries, so its replicas must not take part again. The
 * directory is moved away durably, each group removes the node by a majority of the others, and only then does the
 * node rejoin with new replica ids (`cluster/controller/members/joins.ts`). Copying the leader's log and voting on would be
 * unsafe, because a forgotten vote may have elected another leader.
 *
 * The whole directory is quarantined because one log batch or table block holds records of many groups.
 */
import { initialFactor } from '../../../topology/replication.ts';
import type { Config } from '../../../config/config.ts';
import { parseBootstrapList } from '../../../cluster/map/bootstrap-list.ts';
import { onlyCopiesOn } from '../../../cluster/map/partition-map.ts';
import { storedMap } from '../../../cluster/map/stored-map.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import type { NodeId } from '../../../core/ports/ids.ts';
import { StorageCorruption } from '../../../storage/corruption.ts';
import type { QuarantineMarker } from '../../../storage/directory/quarantine-directory.ts';
import { otherMembers } from '../lifecycle/stale-copy.ts';

/** The directory must be quarantined. It is closed by the time `startOn` throws this. */
export class DirectoryQuarantined extends Error {
  override readonly name = 'DirectoryQuarantined';
  readonly marker: QuarantineMarker;
  /** HTTP addresses of the members that can rebuild the node. May be empty. */
  readonly joinAt: readonly string[];

  constructor(marker: QuarantineMarker, joinAt: readonly string[]) {
    super(marker.reason);
    this.marker = marker;
    this.joinAt = joinAt;
  }
}

/** The error message for a directory that no peer can rebuild, and that is therefore left in place. */
export function irreplaceable(directory: string, { reason }: QuarantineMarker): string {
  return `${reason}; data directory ${directory} was left in place because no other node can rebuild it: restore a backup, or move it elsewhere and try "flotilla unquarantine --data ${directory} --from <new path>"`;
}

export interface Known {
  readonly config: Pick<Config, 'bootstrap' | 'join' | 'nodeId'>;
  /** Undefined if it could not be read. */
  readonly identity: Pick<IdentityStore, 'identity' | 'map'> | undefined;
  readonly joinAt: readonly string[] | undefined;
}

/**
 * The URLs of the members that can rebuild this node. Empty if it may hold the only copy of a partition, which must
 * never be quarantined.
 */
export function rebuildSources(known: Known): readonly string[] {
  return mayHoldOnlyCopy(known) ? [] : addressesOfOthers(known);
}

/**
 * Safety: this counts actual replicas, because a group still has one while the factor grows from 1. A target of 1
 * counts too, because the stored map lags behind the groups as they shrink.
 */
function mayHoldOnlyCopy({ config, identity }: Known): boolean {
  const map = identity && unlessCorrupt(() => storedMap(identity));
  if (map === undefined) {
    const bootstrap = bootstrapOf({ config, identity });
    return bootstrap !== undefined && initialFactor(bootstrap) === 1;
  }
  return map.replicationFactor === 1 || onlyCopiesOn(map, config.nodeId as NodeId).length > 0;
}

/** The URLs of the other members, from the stored map and from the configuration. */
export function addressesOfOthers({ config, identity, joinAt }: Known): readonly string[] {
  const members = (identity && unlessCorrupt(() => otherMembers(identity))) ?? [];
  const initial = (bootstrapOf({ config, identity })?.nodes ?? []).filter(({ nodeId }) => nodeId !== config.nodeId);
  const named = [...(joinAt ?? []), ...(config.join ?? []), ...initial.map(({ http }) => http)];
  return [...new Set([...members.map(({ http }) => http), ...named])];
}

function bootstrapOf({ config, identity }: Omit<Known, 'joinAt'>): Config['bootstrap'] {
  const formation = identity?.identity().formation;
  const parsed =
    formation === undefined || formation.phase === 'unformed' ? undefined : parseBootstrapList(formation.founding);
  return parsed?.type === 'founding' ? parsed.bootstrap : config.bootstrap;
}

/** The stored map may be the corrupt file. */
function unlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof StorageCorruption) return undefined;
    throw error;
  }
}
