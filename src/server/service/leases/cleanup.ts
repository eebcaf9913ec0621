/**
 * Deletes the keys of leases that have ended. A lease's record stays until its last key is gone, so if the node that
 * does this fails, the leader of the lease's home starts again. Several nodes may do it at once.
 */
import type { LeaseId, LeaseRecord } from '../../../core/kv/leases.ts';
import { isRefusal, rejections, type Refusal } from '../refusal.ts';
import { byPartition, type LeasePartitions } from './partitions.ts';

/** Safety: the leases have ended, so their stub lists are final. An unavailable partition delays only its own keys. */
export async function cleanUp(
  partitions: LeasePartitions,
  home: number,
  ended: readonly LeaseRecord[],
): Promise<Refusal | undefined> {
  const ids = ended.map(({ id }) => id);
  const remote = byPartition(ended, ({ stubs }) => stubs);
  if (remote.length === 0) return deleteKeys(partitions, home, { ids, forget: ids });
  const unfinished = new Set<LeaseRecord>();
  const failures = await Promise.all([
    deleteKeys(partitions, home, { ids, forget: [] }),
    ...remote.map(async ([partition, leases]) => {
      const failure = await closeStubs(partitions, partition, leases);
      if (failure !== undefined) for (const lease of leases) unfinished.add(lease);
      return failure;
    }),
  ]);
  const forget = ended.filter((lease) => !unfinished.has(lease)).map(({ id }) => id);
  // If this step fails, only the records are left, and the home's leader removes them.
  if (failures[0] === undefined && forget.length > 0)
    await partitions.write(home, { step: 'detach', keys: [], forget });
  return failures.find(isRefusal);
}

/** Safety: a stub is closed before its keys are listed, so no key can be attached after the listing. */
export async function closeStubs(
  partitions: LeasePartitions,
  partition: number,
  leases: readonly { readonly id: LeaseId }[],
): Promise<Refusal | undefined> {
  // After a forced recovery, a lease may list a child whose split was abandoned.
  const isUnknown = partitions.maySplit && !partitions.exists(partition);
  if (isUnknown && (await partitions.unknownHome(partition)) === rejections.lease_not_found) return undefined;
  const ids = leases.map(({ id }) => id);
  const closed = await partitions.write(partition, { step: 'end', ids, owner: undefined });
  if (isRefusal(closed)) return closed;
  // A stub lists the children that have inherited it.
  return closed.records.length === 0 ? undefined : cleanUp(partitions, partition, closed.records);
}

async function deleteKeys(
  partitions: LeasePartitions,
  partition: number,
  { ids, forget }: { readonly ids: readonly LeaseId[]; readonly forget: readonly LeaseId[] },
): Promise<Refusal | undefined> {
  for (;;) {
    const page = await partitions.keys(partition, ids, true);
    if (isRefusal(page)) return page;
    if (page.keys.length + forget.length === 0) return undefined;
    const step = { step: 'detach', keys: page.keys, forget: page.more ? [] : forget } as const;
    const detached = await partitions.write(partition, step);
    if (isRefusal(detached)) return detached;
    if (!page.more) return undefined;
  }
}
