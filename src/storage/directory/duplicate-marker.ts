/** Remembers that a data directory belongs to a duplicate cluster, so that no restart serves it while the original is down. */
import path from 'node:path';
import { duplicateReason } from './duplicate-cluster.ts';
import { fieldsOf } from '../../base/shapes.ts';
import { readChecked, writeChecked } from './checked-file.ts';
import { exists } from './data-directory.ts';

const markerName = 'duplicate.json';

/** `original` is the member of the original cluster that gave the proof. */
export function markDuplicate(
  dataDir: string,
  clusterId: string,
  original: { readonly nodeId: string; readonly clusterId: string },
): void {
  writeChecked(path.join(dataDir, markerName), { clusterId, original });
}

/** The marker names its cluster, so one that was left behind in an emptied directory has no effect. */
export function isMarkedDuplicate(dataDir: string, clusterId: string): boolean {
  const file = path.join(dataDir, markerName);
  return exists(file) && fieldsOf(readChecked(file))['clusterId'] === clusterId;
}

export function duplicateAdvice(dataDir: string): string {
  return (
    `${duplicateReason}, but the original cluster still lists it. ` +
    `To rejoin the original, stop the node, move ${path.resolve(dataDir)} away, and start it again. To export ` +
    'the keys that were written here first, start it with --serve-duplicate. ' +
    'See docs/operations/recovery.md#two-clusters-have-formed'
  );
}
