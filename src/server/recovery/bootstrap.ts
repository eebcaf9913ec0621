/** `flotilla bootstrap`: permits the running node of a data directory to create its cluster, and waits until it has. */
import path from 'node:path';
import { sleep, type Clock } from '../../base/clock.ts';
import type { NodeIdentity } from '../../core/ports/identity.ts';
import { hasPermit, removePermit, writePermit } from '../../storage/directory/bootstrap-permit.ts';
import { readChecked } from '../../storage/directory/checked-file.ts';
import { exists } from '../../storage/directory/data-directory.ts';
import { duplicateAdvice, isMarkedDuplicate } from '../../storage/directory/duplicate-marker.ts';
import { identityName } from '../../storage/directory/layout.ts';
import { rebuildNote } from '../../storage/directory/quarantine-directory.ts';

export type BootstrapOutcome =
  /** `isNew` is false if the node was a member already, and nothing was changed. */
  | { readonly type: 'formed'; readonly identity: NodeIdentity; readonly isNew: boolean }
  | { readonly type: 'failed'; readonly reason: string };

/** A supervisor may have only just launched the node. */
const startWaitMs = 30_000;
const formationWaitMs = 120_000;
const pollMs = 100;

export async function permitBootstrap(
  directory: string,
  clock: Pick<Clock, 'after' | 'monotonicMs'>,
): Promise<BootstrapOutcome> {
  const startedAtMs = clock.monotonicMs();
  let hasPermitted = false;
  try {
    for (; ; await sleep(clock, pollMs)) {
      const identity = readIdentity(directory);
      if (identity?.formation.phase === 'formed') {
        return isMarkedDuplicate(directory, identity.formation.clusterId)
          ? { type: 'failed', reason: `${identity.nodeId} is ${duplicateAdvice(directory)}` }
          : { type: 'formed', identity, isNew: hasPermitted };
      }
      const reason = reasonToGiveUp(directory, identity, clock.monotonicMs() - startedAtMs);
      if (reason !== undefined) return { type: 'failed', reason };
      if (identity === undefined || hasPermit(directory, identity.nonce)) continue;
      writePermit(directory, identity.nonce);
      hasPermitted = true;
    }
  } finally {
    if (hasPermitted) removePermit(directory);
  }
}

/** The running node holds the lock, but it replaces the file atomically. */
function readIdentity(directory: string): NodeIdentity | undefined {
  const file = path.join(directory, identityName);
  return exists(file) ? (readChecked(file) as NodeIdentity | undefined) : undefined;
}

function reasonToGiveUp(directory: string, identity: NodeIdentity | undefined, waitedMs: number): string | undefined {
  if (identity === undefined) {
    if (waitedMs < startWaitMs) return undefined;
    return `no node has started with the data directory ${directory}. Start the nodes first, and check --data`;
  }
  if (rebuildNote(directory) !== undefined) {
    return (
      `${identity.nodeId} is waiting to join an existing cluster, and creates no new one. ` +
      'See docs/operations/recovery.md#nodes-have-lost-their-data'
    );
  }
  if (waitedMs < formationWaitMs) return undefined;
  return (
    `the cluster has not formed within ${formationWaitMs / 1000} s. Check that all initial members are running: ` +
    `the log of ${identity.nodeId} says what it waits for. Then run this command again`
  );
}
