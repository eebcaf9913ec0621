import { setTimeout as sleep } from 'node:timers/promises';
import type { ReplicationStatus, Store, StoreStatus } from '../../client/connect.ts';
import { exitCodes, printLines, printNotice, withStore } from '../session/session.ts';
import { Poller, pollMs } from './poller.ts';
import { replicationLine, singleCopyWarning } from './status-lines.ts';
import { explainOldNode, oldNodeAdvice, printPlan, type ChangeFlags } from './run.ts';
import { WaitingReporter } from './waiting.ts';
import { usageExitCode } from '../terminal/report.ts';

export interface ReplicasFlags extends ChangeFlags {
  readonly wait?: boolean;
}

export async function runReplicas(factor: number | undefined, flags: ReplicasFlags): Promise<void> {
  if (factor === undefined && flags.dryRun === true) {
    return fail('--dry-run needs a factor, as in: flotilla replicas 3 --dry-run', usageExitCode);
  }
  await withStore(flags, (store) => (factor === undefined ? show(store, flags) : change(store, factor, flags)));
}

async function show(store: Store, flags: ReplicasFlags): Promise<void> {
  const status = await (flags.wait === true ? awaitFactor(store, undefined, () => undefined) : store.status());
  const { replication } = status;
  if (replication === undefined) return fail(oldNodeAdvice, exitCodes.other);
  await printLines(flags, replication, [replicationLine(replication), ...singleCopyWarning(status)]);
}

async function change(store: Store, factor: number, flags: ReplicasFlags): Promise<void> {
  const plan = await store.cluster.setReplicas(factor, { dryRun: flags.dryRun === true }).catch(explainOldNode);
  await printPlan(plan, flags, `The target is replication factor ${factor}.`);
  if (flags.wait !== true) return;
  const { replication: last } = await awaitFactor(store, factor, (replication) => {
    if (flags.json !== true) void printLines(flags, replication, [replicationLine(replication)]);
  });
  if (last?.target !== factor) fail('The replication factor was changed again while waiting.', exitCodes.conflict);
}

/** Polls until no partition is pending or the node is too old to say, and reports each change. */
async function awaitFactor(
  store: Store,
  factor: number | undefined,
  onProgress: (replication: ReplicationStatus) => void,
): Promise<StoreStatus> {
  const poller = new Poller({ hasResponse: factor !== undefined, report: printNotice });
  const reporter = new WaitingReporter(store);
  let previous: ReplicationStatus | undefined;
  for (; ; await sleep(pollMs)) {
    const status = await poller.read(() => store.status());
    const { replication } = status;
    if (replication === undefined) return status;
    // The responding node may not have learned of the change yet.
    if (factor !== undefined && previous === undefined && replication.target !== factor) continue;
    if (replication.pending !== previous?.pending) onProgress(replication);
    if (replication.pending === 0) return status;
    previous = replication;
    await reporter.update();
  }
}

function fail(message: string, exitCode: number): void {
  printNotice(message);
  process.exitCode = exitCode;
}
