/** Starts drains, waits for them, or cancels them. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Plan, Store } from '../../client/connect.ts';
import { exitCodes, print, printNotice, withStore } from '../session/session.ts';
import { Poller, pollMs, staleStatusMsMax } from './poller.ts';
import { printPlan, type ChangeFlags } from './run.ts';
import { WaitingReporter } from './waiting.ts';

export interface DrainFlags extends ChangeFlags {
  readonly wait?: boolean;
  readonly cancel?: boolean;
}

/** All drains start before the wait, so that few replicas move to a node that is about to leave. */
export async function runNodeDrain(nodeIds: ReadonlySet<string>, flags: DrainFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const isCancel = flags.cancel === true;
    const change = (nodeId: string, dryRun: boolean): Promise<Plan> =>
      isCancel ? store.cluster.cancelDrain(nodeId, { dryRun }) : store.cluster.removeNode(nodeId, { dryRun });
    // A misspelled id is refused before anything has changed.
    for (const nodeId of [...nodeIds].slice(1)) await change(nodeId, true);
    const effect = isCancel
      ? 'stays in the cluster'
      : 'is draining and will leave the cluster once it holds no replicas';
    for (const nodeId of nodeIds)
      await printPlan(await change(nodeId, flags.dryRun === true), flags, `${nodeId} ${effect}.`);
    if (flags.wait !== true) return;
    for (const nodeId of nodeIds) {
      if ((await awaitDrain(store, nodeId)) === 'cancelled') {
        printNotice(`The drain of ${nodeId} was cancelled.`);
        process.exitCode = exitCodes.conflict;
      } else if (flags.json !== true) {
        await print(`${nodeId} was removed. Stop it, and delete its data directory.\n`);
      }
    }
  });
}

async function awaitDrain(store: Store, nodeId: string): Promise<'removed' | 'cancelled'> {
  const poller = new Poller({ hasResponse: true, report: printNotice });
  const reporter = new WaitingReporter(store);
  for (let drainingAtMs = performance.now(); ; await sleep(pollMs)) {
    const { nodes } = await poller.read(() => store.status());
    const state = nodes.find((node) => node.nodeId === nodeId)?.state;
    if (state === 'removed') return 'removed';
    if (state === 'draining') drainingAtMs = performance.now();
    if (performance.now() - drainingAtMs > staleStatusMsMax) return 'cancelled';
    await reporter.update();
  }
}
