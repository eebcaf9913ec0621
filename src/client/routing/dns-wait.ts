/** Waits for a node's host name to resolve, but gives up early if another node already has an address. */
import { performance } from 'node:perf_hooks';
import { hostNames } from '../../base/host-names.ts';
import { hostOf } from './addresses.ts';
import { failureOf, type HttpFailure } from '../http/exchange.ts';
import { clientLimits } from '../limits.ts';
import type { Nodes } from './nodes.ts';

/** Resolves with undefined once `node` has an address. After a failure, the lookup continues for a later attempt. */
export async function waitForAddress(
  node: string,
  nodes: Nodes,
  { timeoutMs, isCanceled }: { readonly timeoutMs: number; readonly isCanceled: () => boolean },
): Promise<HttpFailure | undefined> {
  const host = hostOf(node);
  const deadlineAtMs = performance.now() + timeoutMs;
  hostNames.refresh(host);
  for (;;) {
    await hostNames.settled(host, Math.min(clientLimits.nameWaitMs, deadlineAtMs - performance.now()));
    if (hostNames.hasAddress(host)) return undefined;
    if (!hostNames.isPending(host) || nodes.hasResolved() || isCanceled() || performance.now() >= deadlineAtMs) {
      return { ...failureOf(hostNames.problem(host) ?? 'DNS lookup failed'), neverSent: true };
    }
    // Slow names are then looked up concurrently, so that their delays do not add up.
    nodes.resolveNames();
  }
}
