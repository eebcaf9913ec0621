/** Starts a drain, waits for it, or cancels it. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Store } from '../../client/connect.ts';
import { exitCodes, printLines, printNotice, withStore } from '../session/session.ts';
import { Poller, pollMs } from './poller.ts';
import { printPlan, type ChangeFlags } from './run.ts';
import { WaitingReporter } from './waiting.ts';

export interface DrainFlags extends ChangeFlags {
  readonly wait?: boolean;
  readonly cancel?: boolean;
}

/** The responding node may not have learned of the drain yet, so only a state that lasts this long shows a cancel. */
const staleStatusMsMax = 5000;

export async function runNodeDrain(nodeId: string, flags: DrainFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const options = { dryRun: flags.dryRun === true };
    if (flags.cancel === true) {
      await printPlan(await store.cluster.cancelDrain(nodeId, options), flags, `${nodeId} stays in the cluster.`);
      return;
    }
    const plan = await store.cluster.removeNode(nodeId, options);
    await printPlan(plan, flags, `${nodeId} is draining and will leave the cluster once it holds no replicas.`);
    if (flags.wait !== true) return;
    if ((await awaitDrain(store, nodeId)) === 'cancelled') {
      printNotice(`The drain of ${nodeId} was cancelled.`);
      process.exitCode = exitCodes.conflict;
    } else if (flags.json !== true) {
      await printLines(flags, plan, [`${nodeId} was removed. Stop it, and delete its data directory.`]);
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
