/** Deletes the rows that a parent has handed over. It does so through its log, so its replicas stay equal. */
import { successor } from '../../base/bytes.ts';
import { containsKey } from '../../core/kv/range-record.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { ValuePage } from '../../core/ports/storage.ts';
import type { GroupView } from '../admin/group-members.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import type { Parent } from './parent.ts';
import { bytesOfRow, rowsPerEntryMax } from './rows.ts';

const voterPollMs = 200;

/**
 * Waits until every voter of the child has its log up to `index`.
 *
 * Safety: a forced recovery may have to continue the child from any of them. Until it has the rows, the parent's are
 * needed to fill it again.
 */
export async function awaitVoters(parent: Parent, child: PartitionId, index: number): Promise<void> {
  for (;;) {
    const view = await parent.ports.members.view(child, parent.deadline());
    parent.leadership.check();
    const lagging = isUnanswered(view) ? 'a leader' : laggingVoter(view, index);
    parent.status.blockedBy = lagging && `the moved rows are kept until ${lagging} has them in partition ${child}`;
    if (lagging === undefined) return;
    await parent.wait(voterPollMs);
  }
}

function laggingVoter({ configuration, progress }: GroupView, index: number): string | undefined {
  const { voters, votersOutgoing, hosts } = configuration;
  const isVoter = new Set([...voters, ...votersOutgoing]);
  const lagging = progress.find(({ replicaId, matchIndex }) => isVoter.has(replicaId) && matchIndex < index);
  return lagging && hosts.get(lagging.replicaId);
}

/** The leader's lease timers drop the attachments of these keys, like those of any deleted key. */
export async function dropMovedRows(parent: Parent): Promise<void> {
  const { partition, replica, storage, check } = parent.leadership;
  const total = replica.range().moved?.keys ?? 0;
  const page = { to: undefined, reverse: false, keysOnly: false, limit: rowsPerEntryMax, expiredBy: 0, expiredMax: 1 };
  for (let from: Uint8Array | undefined = Buffer.alloc(0); from !== undefined;) {
    const { values, moreAfter }: ValuePage = await storage.values(partition, {
      ...page,
      from,
      bytesMax: parent.ports.limits.pageBytes,
    });
    check();
    const keys = values.flatMap(({ key }) => (containsKey(replica.range(), key) ? [] : key));
    if (keys.length > 0) await parent.propose({ step: 'drop', keys });
    parent.status.progress = 1 - (replica.range().moved?.keys ?? 0) / Math.max(1, total);
    await parent.pace(values.reduce((bytes, value) => bytes + bytesOfRow({ table: 'value', ...value }), 0));
    from = moreAfter && successor(moreAfter);
  }
}
