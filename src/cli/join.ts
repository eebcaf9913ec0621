/** A node that is to join asks the cluster to let it in, as anybody could with `flotilla node add`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseServers } from '../client/addresses.ts';
import { FlotillaError } from '../client/flotilla-error.ts';
import { clientLimits } from '../client/limits.ts';
import { Store } from '../client/store.ts';
import type { Config } from '../config/config.ts';
import { createHttpAgent } from '../net/dial.ts';

export interface JoinOptions {
  readonly config: Pick<Config, 'nodeId' | 'http' | 'peer' | 'labels' | 'placement'>;
  /** HTTP addresses of any members. */
  readonly addresses: readonly string[];
  /** For people: what it waits for. */
  readonly onWaiting: (reason: string) => void;
}

/** So long between two attempts at a cluster that does not answer, or has no leader. */
const retryMs = 1000;

/** Resolves once the cluster has taken it on. Rejects with the reason when it never will. */
export async function askToJoin({ config, addresses, onWaiting }: JoinOptions): Promise<void> {
  const { nodeId, http, peer, labels, placement } = config;
  const node = { nodeId, http: http.advertise, peer: peer.advertise, labels, weight: placement.weight };
  if (addresses.length === 0) {
    // A label may hold a quote, which would end the shell's.
    const body = JSON.stringify(node).replaceAll("'", '\\u0027');
    const type = 'Content-Type: application/json';
    onWaiting(
      `waiting to join; add this node with: curl -X POST <any member>/v1/cluster/nodes -H '${type}' -d '${body}'`,
    );
    return;
  }
  const store = new Store({
    servers: parseServers(addresses),
    agent: createHttpAgent(),
    connectionsPerNode: clientLimits.connectionsPerNodeDefault,
    timeoutMs: clientLimits.timeoutMsDefault,
    failFast: false,
  });
  let said = '';
  try {
    for (;;) {
      try {
        await store.cluster.addNode(node);
        return;
      } catch (error) {
        if (!(error instanceof FlotillaError) || isFinal(error)) throw error;
        if (error.message !== said) onWaiting(`waiting to join: ${error.message}`);
        said = error.message;
      }
      await sleep(retryMs, undefined, { ref: false });
    }
  } finally {
    await store.close();
  }
}

/** A member mostly refuses for a reason that time does not mend, and says when it may; all else may. */
function isFinal({ code, retryable }: FlotillaError): boolean {
  return code === 'invalid_argument' || (code === 'change_refused' && !retryable);
}
