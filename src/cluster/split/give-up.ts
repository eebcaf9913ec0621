/** Returns the space of a copy before a node reaches its reserve. No step of this needs free space. */
import { featureLevels } from '../../base/feature-levels.ts';
import { hasChild } from '../../core/kv/range-record.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import { Copy, type CopyTarget } from './copy.ts';
import type { Parent } from './parent.ts';
import { spaceToSplit } from './space.ts';

const pollMs = 500;

/** Resolves when the split was abandoned, may copy again, or turns out to have narrowed the parent. */
export async function giveUp(parent: Parent, child: CopyTarget): Promise<void> {
  if (!canAbandon(parent)) await pause(parent, child);
  if (!canAbandon(parent)) return;
  const range = parent.ports.map.created(parent.leadership.partition) as PartitionDescriptor;
  await parent.propose({ step: 'abandon', range, child: child.partition, cause: 'disk' });
}

function canAbandon({ ports }: Parent): boolean {
  return ports.levels.active() >= featureLevels.splitCancel;
}

/** An older node could not apply `abandon`. So the child is emptied, and waits until a whole copy fits. */
async function pause(parent: Parent, child: CopyTarget): Promise<void> {
  const { replica } = parent.leadership;
  const attempt = await parent.begin();
  // Safety: an earlier `narrow` is applied by now, and a later one would need this attempt.
  if (hasChild(replica.range(), child.partition)) return;
  await new Copy(parent, child, attempt).empty();
  while (!canAbandon(parent)) {
    const nodeId = parent.shortNode(child.partition, spaceToSplit(replica.machineState(), parent.ports.config));
    if (nodeId === undefined) return;
    parent.status.setBlockReason(
      'step',
      `${nodeId} lacks the disk space for the copy: free some, or run "flotilla upgrade finalize" to abandon the split`,
    );
    await parent.wait(pollMs);
  }
}
