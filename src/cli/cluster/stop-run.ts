/** Runs `flotilla node prepare-stop`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { layoutOf } from '../../base/status-layout.ts';
import { reasonNotToStop, refusalToStop } from '../../base/stop-check.ts';
import { FlotillaError, type StopDecision, type Store } from '../../client/connect.ts';
import { exitCodes, printLines, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';
import { statusWithMetadata } from './full-status.ts';
import { Poller } from './poller.ts';

export interface StopFlags extends ClientFlags {
  readonly allowShutdown?: boolean;
}

const retryMsMean = 1000;
/** A cluster that has served nothing for this long may need the restart. */
const outageMsMax = 60_000;

export async function runPrepareStop(nodeId: string, flags: StopFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const decision = await (flags.dryRun === true ? decide(store, nodeId, flags) : awaitStop(store, nodeId, flags));
    const isAllowed = allows(decision, flags);
    if (!isAllowed) process.exitCode = exitCodes.conflict;
    const permission = decision.mayStop ? 'may stop' : 'may stop, because all nodes are stopping';
    const verdict = isAllowed ? permission : `must not stop: ${decision.reason ?? ''}`;
    return printLines(flags, decision, [escapeField(`${nodeId} ${verdict}.`)]);
  });
}

async function awaitStop(store: Store, nodeId: string, flags: StopFlags): Promise<StopDecision> {
  // Even the first request is repeated, because a supervisor may stop the node when this command fails.
  const poller = new Poller({ hasResponse: true, outageMsMax, report: printNotice });
  let reported: string | undefined;
  for (;;) {
    const decision = await poller.read(() => decide(store, nodeId, flags));
    if (allows(decision, flags)) return decision;
    if (decision.reason !== reported) printNotice(`waiting: ${decision.reason ?? ''}`);
    reported = decision.reason;
    // Two nodes that ask at the same moment can both be told to wait, so the pause is random.
    await sleep(retryMsMean * (0.5 + Math.random()));
  }
}

function allows({ mayStop, allStopping }: StopDecision, { allowShutdown = false }: StopFlags): boolean {
  return mayStop || (allowShutdown && allStopping);
}

function decide(store: Store, nodeId: string, { dryRun = false }: StopFlags): Promise<StopDecision> {
  return store.cluster.prepareStop(nodeId, { dryRun }).catch((error: unknown) => {
    if (error instanceof FlotillaError && error.code === 'route_not_found') return decideByStatus(store, nodeId);
    throw error;
  });
}

/** For the first restart of an upgrade, when no node has the route. */
async function decideByStatus(store: Store, nodeId: string): Promise<StopDecision> {
  const status = await statusWithMetadata(store);
  const final = { outcome: 'not_applied', retryable: false } as const;
  if (!status.nodes.some((node) => node.nodeId === nodeId)) {
    throw new FlotillaError({
      code: 'not_found',
      detail: `There is no node named ${nodeId} in this cluster.`,
      ...final,
    });
  }
  const detail = refusalToStop(status.replication?.target);
  if (detail !== undefined) throw new FlotillaError({ code: 'change_refused', detail, ...final });
  const reason = reasonNotToStop(layoutOf(status), nodeId);
  return { mayStop: reason === undefined, allStopping: false, ...(reason !== undefined && { reason }) };
}
