/** Explains, on `/readyz` and in the log, why a node that is not ready cannot find its cluster. */
import type { Logger } from '../../../base/logger.ts';
import { findRemovalNotice, removalAdvice } from '../../../network/transport/removal-notice.ts';
import type { Readiness } from '../../../cluster/admin/status-types.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PeerStatistics } from '../../../network/transport/tcp-transport.ts';

const namedPeersMax = 8;
const logEveryMs = 3000;

/** `advertised` is this node's peer address. */
export function connectivityProblems(peers: readonly PeerStatistics[], advertised: string): string[] {
  // A node with data stops serving at such a notice. A wiped one keeps dialing, so that a readmission takes effect.
  const removal = findRemovalNotice(peers.flatMap(({ failures }) => failures).join());
  if (removal !== undefined) return [removalAdvice(removal.nodeId)];
  const unreachable = peers.filter(({ connected, failures }) => !connected && failures.length > 0);
  const problems = unreachable
    .slice(0, namedPeersMax)
    .map(({ nodeId, failures }) => `cannot reach ${nodeId} at ${failures.join(' or at ')}`);
  if (unreachable.length > namedPeersMax)
    problems.push(`cannot reach ${unreachable.length - namedPeersMax} more nodes`);
  if (unreachable.length > 0)
    problems.push('start those nodes or repair the links to them or, if they have moved, list them in peer.addresses');
  const outside = peers.filter(({ isOutside }) => isOutside).map(({ nodeId }) => nodeId);
  if (outside.length > 0) {
    problems.push(
      `${outside.join(', ')} can be reached, but ${outside.length === 1 ? 'has no data or is' : 'have no data or are'} ` +
        'still starting: run "flotilla doctor"',
    );
  }
  const oneWay = peers
    .filter(({ connected, inbound, isOutside }) => connected && !inbound && !isOutside)
    .map(({ nodeId }) => nodeId);
  if (oneWay.length > 0) {
    problems.push(
      `${oneWay.join(', ')} can be reached, but no connection comes back to ${advertised}: check peer.advertise and ` +
        'firewalls, and that this node has not been removed from the cluster',
    );
  }
  return problems;
}

/** Logs the reasons whenever they have changed while the node is not ready. Returns a function that stops it. */
export function logWhileNotReady(readiness: () => Readiness, clock: Clock, logger: Logger): () => void {
  let logged = '';
  const check = (): void => {
    const { reasons } = readiness();
    const text = reasons.join('; ');
    if (text !== '' && text !== logged) logger.warn(`not ready: ${text}`);
    logged = text;
    cancel = clock.after(logEveryMs, check);
  };
  let cancel = clock.after(logEveryMs, check);
  return () => cancel();
}
