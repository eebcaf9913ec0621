/** Remembers that a data directory belongs to a duplicate cluster, so that no restart serves it while the original is down. */
import path from 'node:path';
import { fieldsOf } from '../../../base/shapes.ts';
import type { IdentityStore } from '../../../core/ports/identity.ts';
import { readChecked, writeChecked } from '../../../storage/directory/checked-file.ts';
import { exists } from '../../../storage/directory/data-directory.ts';
import { clusterIdOf } from './exclusions.ts';
import type { OtherMember } from './other-clusters.ts';

const markerName = 'duplicate.json';

type Identity = Pick<IdentityStore, 'identity'>;

export function markDuplicate(dataDir: string, identity: Identity, original: OtherMember): void {
  writeChecked(path.join(dataDir, markerName), { clusterId: clusterIdOf(identity), original });
}

/** The marker names its cluster, so one that was left behind in an emptied directory has no effect. */
export function isMarkedDuplicate(dataDir: string, identity: Identity): boolean {
  const file = path.join(dataDir, markerName);
  return exists(file) && fieldsOf(readChecked(file))['clusterId'] === clusterIdOf(identity);
}

export function duplicateAdvice(dataDir: string): string {
  return (
    'not serving: this node started without its data and created a second cluster, but the original cluster still ' +
    `lists it. To rejoin the original, stop the node, move ${path.resolve(dataDir)} away, and start it again. To export ` +
    'the keys that were written here first, start it with --serve-duplicate. ' +
    'See docs/operations/recovery.md#two-clusters-have-formed'
  );
}
