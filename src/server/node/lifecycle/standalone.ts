/**
 * A standalone node has no peers and opens no peer port. It runs an embedded store.
 *
 * Safety: it cannot fork a cluster's data. It keeps its identity and Raft state, so it is like a member whose network is
 * down, and commits only in groups of which it is the sole voter. It refuses a member's directory all the same, because
 * its calls would hang, and it never bootstraps in a directory that has waited to join.
 */
import { lowestServedLevel } from '../../../core/feature-levels.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import { quarantinedDirectories, rebuildNote } from '../../../storage/directory/quarantine-directory.ts';
import { requestFailure } from '../../../network/transport/requests.ts';
import type { NodeTransport } from '../parts.ts';
import { otherMembers } from './stale-copy.ts';

export class NotStandalone extends Error {
  override readonly name = 'NotStandalone';
}

/** Call it with the directory locked, before storage opens. */
export function checkStandalone(directory: string, identity: IdentityStore): void {
  const others = otherMembers(identity).map(({ nodeId }) => nodeId);
  const isRejoining =
    identity.identity().formation.phase !== 'formed' &&
    (rebuildNote(directory) !== undefined || quarantinedDirectories(directory).length > 0);
  if (others.length === 0 && !isRejoining) return checkLevel(directory, identity);
  const state = others.length > 0 ? `belongs to a cluster with ${others.join(', ')}` : 'is waiting to join a cluster';
  throw new NotStandalone(`data directory ${directory} ${state}. Run it with "flotilla start", and use connect()`);
}

/** A command leaves the level as it is, and the directory of a single server may be older than any embedded store. */
function checkLevel(directory: string, identity: IdentityStore): void {
  const { active } = identity.levels();
  if (active >= lowestServedLevel || identity.identity().formation.phase !== 'formed') return;
  throw new NotStandalone(
    `data directory ${directory} is at feature level ${active}, which a command does not raise. Open it once with ` +
      'this version of Flotilla, as with "flotilla start"',
  );
}

export const noPeers: NodeTransport = {
  send: () => undefined,
  flush: () => undefined,
  request: () => Promise.reject(requestFailure({ sent: false, reason: 'an embedded store has no peers' })),
  connected: () => false,
  linked: () => false,
  roundTripMs: () => undefined,
  setClusterId: () => undefined,
  setPeers: () => undefined,
  close: () => Promise.resolve(),
};
