/** Tells a cluster that was replaced, as after a restore, from one that is down while an address of it is reused. */
import { FlotillaError } from '../flotilla-error.ts';
import type { HttpFailure, NodeResponse } from '../http/exchange.ts';
import type { Nodes } from './nodes.ts';

/**
 * Checks every known address now, because an earlier failure may be out of date. `check` resolves with undefined for a
 * node of the store's cluster, and one such node settles the question at once.
 *
 * Otherwise the cluster counts as replaced if most addresses belong to another. Not all need to, because the new cluster
 * may be smaller. Most of several configured addresses suffice too, because the advertised ones may be unreachable from
 * the client's network.
 */
export function detectReplacement(
  nodes: Nodes,
  check: (node: string) => Promise<NodeResponse | HttpFailure | undefined>,
): Promise<FlotillaError | undefined> {
  const { known, named } = nodes;
  const reasons = new Map<string, string>();
  const mostAreForeign = (urls: readonly string[]): boolean =>
    2 * urls.filter((url) => reasons.has(url)).length > urls.length;
  return new Promise((resolve) => {
    const checks = known.map(async (node) => {
      const result = await check(node);
      if (result?.type !== 'failure') resolve(undefined);
      else if (result.foreign === 'cluster') reasons.set(node, `${nodes.nameOf(node)} ${result.reason}`);
    });
    void Promise.all(checks).then(() => {
      const isReplaced = mostAreForeign(known) || (named.length > 1 && mostAreForeign(named));
      const [reason = ''] = reasons.values();
      resolve(isReplaced ? replacedError(reason) : undefined);
    });
  });
}

function replacedError(reason: string): FlotillaError {
  const detail =
    `Another cluster has taken over the addresses, as after a restore: ${reason}. ` +
    'To use it, connect again, and discard cursors, leases and cached values.';
  return new FlotillaError({ code: 'wrong_cluster', detail, outcome: 'not_applied', retryable: false });
}
