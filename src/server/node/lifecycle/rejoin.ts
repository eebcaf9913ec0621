/**
 * Decides whether a node without a cluster bootstraps or joins.
 *
 * Safety: a node with any trace of earlier membership never bootstraps. If all initial members did, they would form a
 * new, empty cluster under the old addresses. Bootstrapping needs every initial member, so one refusal prevents it.
 */
import path from 'node:path';
import type { Config } from '../../../config/config.ts';
import type { Logger } from '../../../base/logger.ts';
import { shellQuote } from '../../../base/platform.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import { writeChecked } from '../../../storage/directory/checked-file.ts';
import { ownerOf } from '../../../storage/directory/identity.ts';
import { noteName, supersededName } from '../../../storage/directory/layout.ts';
import { quarantinedDirectories, rebuildNote } from '../../../storage/directory/quarantine-directory.ts';
import { addressesOfOthers } from '../quarantine/quarantined-directory.ts';

export interface JoinPlan {
  readonly addresses: readonly string[];
  /** Set for a former member: why it waits, and what the operator can do. */
  readonly advice: string | undefined;
  readonly isQuarantined: boolean;
}

/** Undefined if the node is a member or may bootstrap. */
export function planJoin(options: {
  readonly config: Config;
  readonly identity: IdentityStore;
  readonly joinAt: readonly string[] | undefined;
}): JoinPlan | undefined {
  const { config, identity, joinAt } = options;
  const { phase } = identity.identity().formation;
  if (phase === 'formed') return undefined;
  const note = rebuildNote(config.dataDir);
  // A crash can come between the quarantine and its note, so the directories count as well.
  const quarantined = quarantinedDirectories(config.dataDir);
  const isNoted = note !== undefined && (note.kind !== 'empty' || note.joinAt !== undefined);
  const hasMetCluster = config.bootstrap !== undefined && joinAt !== undefined;
  if (quarantined.length === 0 && !isNoted && !hasMetCluster) {
    return joinAt !== undefined && phase === 'unformed'
      ? { addresses: joinAt, advice: undefined, isQuarantined: false }
      : undefined;
  }
  const known = [...(joinAt ?? []), ...(note?.joinAt ?? [])];
  const remedy =
    quarantined.length > 0
      ? `Its data is quarantined in ${quarantined.join(', ')}. If a majority of the nodes is in this state, stop them ` +
        `and run "${unquarantineCommand(config.dataDir)}" on each, with that node's data directory. ` +
        'See docs/operations/recovery.md#restore-a-quarantined-majority'
      : 'If a majority of the nodes has lost its data, restore a backup or run "flotilla recover" on the others. ' +
        'See docs/operations/recovery.md#recover-from-a-lost-majority. To create a new cluster instead, stop all old ' +
        'and new nodes, and delete the data directories of the new ones';
  return {
    addresses: [...new Set([...known, ...addressesOfOthers({ config, identity, joinAt })])],
    advice: `waiting to rejoin the cluster: this node was a member and will not bootstrap a new one. ${remedy}`,
    isQuarantined: quarantined.length > 0,
  };
}

/** Stores where a former member can rejoin. After a forced recovery the survivors no longer dial it. */
export function noteMembers(dataDir: string, joinAt: readonly string[]): void {
  const note = rebuildNote(dataDir);
  if (note !== undefined) writeChecked(path.join(dataDir, noteName), { ...note, joinAt });
}

/** An empty `join` list makes any node without data wait for an operator. An initial member waits for a permit. */
export function needsBootstrapPermit({ bootstrap, join }: Config): boolean {
  return bootstrap !== undefined && join !== undefined;
}

export function bootstrapAdvice(dataDir: string): string {
  return (
    'no initial member has any data. If the cluster has run before, restart the nodes with their volumes. To create a ' +
    `new cluster, run "flotilla bootstrap --data ${shellQuote(path.resolve(dataDir))}" on this node's machine`
  );
}

export function unquarantineCommand(dataDir: string): string {
  return `flotilla unquarantine --data ${path.resolve(dataDir)}`;
}

/**
 * Runs at each start of a member. Quarantined data of its own cluster is stale from now on, and is marked so that it is
 * not restored by mistake. Data of another cluster gets a warning: earlier versions could bootstrap an empty cluster
 * after all nodes had quarantined the real one.
 */
export function reviewQuarantined(dataDir: string, identity: IdentityStore, logger: Logger): void {
  const { formation } = identity.identity();
  if (formation.phase !== 'formed') return;
  for (const directory of quarantinedDirectories(dataDir)) {
    const clusterId = clusterIdIn(directory);
    if (clusterId === formation.clusterId) markSuperseded(directory, logger);
    if (clusterId === undefined || clusterId === formation.clusterId || /\.replaced-[^/]*$/.test(directory)) continue;
    logger.warn(
      { directory, clusterId },
      'a quarantined directory holds the data of an earlier cluster. To return to that cluster, stop all nodes and ' +
        `run "${unquarantineCommand(dataDir)} --replace" on each`,
    );
  }
}

function markSuperseded(directory: string, logger: Logger): void {
  try {
    writeChecked(path.join(directory, supersededName), {});
  } catch (error) {
    logger.warn({ err: error, directory }, 'cannot mark a quarantined directory as stale; do not restore it');
  }
}

function clusterIdIn(directory: string): string | undefined {
  try {
    const formation = ownerOf(directory)?.formation;
    return formation?.phase === 'formed' ? formation.clusterId : undefined;
  } catch {
    // A quarantined directory may be unreadable in any way. That must not stop a healthy node.
    return undefined;
  }
}
