/** Deletes the rows that a parent has handed over. It does so through its log, so its replicas stay equal. */
import { containsKey } from '../../core/kv/range-record.ts';
import type { SplitRow } from '../../core/kv/split-rows.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { GroupView, MemberProgress } from '../admin/group-members.ts';
import { StallDetector, type Marks } from '../admin/stall-detector.ts';
import { isUnanswered } from '../routing/leader-calls.ts';
import { OldRows, ratePollMs } from './old-rows.ts';
import type { Parent } from './parent.ts';
import { inEntries, removalOf } from './rows.ts';

const voterPollMs = 200;

/** Long enough for a voter that is up. */
const tightDiskWaitMs = 2000;
/** Long enough for a voter that restarts. */
const stalledWaitMs = 60_000;

/**
 * Waits until every voter of the child has its log up to `index`.
 *
 * Safety: a forced recovery may have to continue the child from any of them. Until it has the rows, the parent's are
 * needed to fill it again. The wait ends early only if a disk is about to refuse writes, or if the voters that lag have
 * stopped catching up. The rows are then on a majority, like every other write.
 */
export async function awaitVoters(parent: Parent, child: PartitionId, index: number): Promise<void> {
  const { clock } = parent.ports;
  const mayEndAt = clock.monotonicMs() + tightDiskWaitMs;
  let stallDetector = new StallDetector(clock);
  for (;;) {
    const view = await parent.ports.members.view(child, parent.deadline());
    parent.leadership.check();
    const voters = isUnanswered(view) ? [] : laggingVoters(view, index);
    const lagging = isUnanswered(view) ? 'a leader' : voters[0] && view.configuration.hosts.get(voters[0].replicaId);
    // No voter can catch up without a leader.
    if (isUnanswered(view)) stallDetector = new StallDetector(clock);
    for (const voter of voters) stallDetector.observe(marksOf(voter));
    parent.status.setBlockReason(
      'step',
      lagging && `the moved rows are kept until ${lagging} has them in partition ${child}`,
    );
    if (lagging === undefined || stallDetector.idleMs >= stalledWaitMs) return;
    if (parent.shortNode(parent.leadership.partition) !== undefined && clock.monotonicMs() >= mayEndAt) return;
    await parent.wait(voterPollMs);
  }
}

function laggingVoters({ configuration, progress }: GroupView, index: number): readonly MemberProgress[] {
  const isVoter = new Set([...configuration.voters, ...configuration.votersOutgoing]);
  return progress.filter(({ replicaId, matchIndex }) => isVoter.has(replicaId) && matchIndex < index);
}

function marksOf({ replicaId, matchIndex, snapshot }: MemberProgress): Marks {
  return { [`log of ${replicaId}`]: matchIndex, [`bytes of ${replicaId}`]: snapshot?.sentBytes ?? 0 };
}

/** The leader's lease timers drop the attachments of these keys, like those of any deleted key. */
export async function dropMovedRows(parent: Parent): Promise<void> {
  const { replica } = parent.leadership;
  const total = replica.range().moved?.keys ?? 0;
  for (const scan = new OldRows(parent); scan.hasMoreValues;) {
    while (!scan.isDue) await parent.wait(ratePollMs);
    const moved = (await scan.read()).filter((row) => row.table === 'value' && !containsKey(replica.range(), row.key));
    const entries = inEntries(moved.map(removalOf), parent.ports.limits.entryBytes);
    await Promise.all(entries.map((rows) => parent.propose({ step: 'drop', keys: keysOf(rows) })));
    parent.status.progress = 1 - (replica.range().moved?.keys ?? 0) / Math.max(1, total);
  }
}

function keysOf(rows: readonly SplitRow[]): readonly Uint8Array[] {
  return rows.flatMap((row) => (row.table === 'value' ? row.key : []));
}
