/** Takes a request through the scheduler's queues before it is forwarded. A request that waits in one was not sent. */
import { ignoresLoad } from '../../core/kv/command.ts';
import type { LeaderHint, NodeId } from '../../core/ports/ids.ts';
import { nodeAccount } from '../scheduler/account.ts';
import { queuedForwardBytesMin, type EndForward, type ForwardQueue } from '../scheduler/forward-queue.ts';
import type { LinkQueue, LinkRequest } from '../scheduler/link-queue.ts';
import type { LeaderHints } from './hints.ts';
import type { KvOutcome } from './requests.ts';
import type { RoutingState } from './routing-state.ts';

export interface ForwardTurnPorts {
  readonly hints: LeaderHints;
  readonly forwards: Pick<ForwardQueue, 'take'>;
  readonly links: Pick<LinkQueue, 'maybeTake' | 'wait'>;
}

const holdsNothing: EndForward = () => undefined;

/** Returns the end of the request's turn if it may be sent now. Otherwise call `waitForForwardTurn`. */
export function maybeTakeForwardTurn(
  { links }: ForwardTurnPorts,
  state: RoutingState,
  peer: NodeId,
): EndForward | undefined {
  const { request } = state;
  if (request.type === 'write' && request.body.length >= queuedForwardBytesMin) return undefined;
  if (request.type === 'write' && ignoresLoad(request.body)) return holdsNothing;
  return links.maybeTake(linkRequestOf(state, peer));
}

/** Resolves with the end of the turn, with a refusal, or with 'again' if another leader has become known meanwhile. */
export async function waitForForwardTurn(
  ports: ForwardTurnPorts,
  state: RoutingState,
  hint: LeaderHint,
): Promise<EndForward | KvOutcome | 'again'> {
  const partition = state.partition.id;
  const waiting = takePlaces(ports, state, hint.nodeId);
  const turn = await ports.hints.calls.unlessReplaced(waiting, hint.nodeId, [{ partition, term: hint.term }]);
  if (turn !== 'replaced') {
    if (typeof turn === 'function') return turn;
    return { type: 'overloaded', partition, detail: turn, retryAfterMs: 0, congested: true };
  }
  void waiting.then((unused) => typeof unused === 'function' && unused(false));
  return 'again';
}

async function takePlaces(
  { forwards, links }: ForwardTurnPorts,
  state: RoutingState,
  peer: NodeId,
): Promise<EndForward | string> {
  const { request, options } = state;
  const linkRequest = linkRequestOf(state, peer);
  const isLarge = request.type === 'write' && request.body.length >= queuedForwardBytesMin;
  if (!isLarge) return links.wait(linkRequest, options.deadlineAt);
  const endForward = await forwards.take(linkRequest.account, request.body.length, options.deadlineAt);
  if (typeof endForward === 'string') return endForward;
  // The window of `forwards` bounds its bytes.
  const oneRequest = { ...linkRequest, bytes: 0 };
  const leaveLink = links.maybeTake(oneRequest) ?? (await links.wait(oneRequest, options.deadlineAt));
  if (typeof leaveLink === 'string') {
    endForward(false);
    return leaveLink;
  }
  return (isCommitted) => {
    leaveLink();
    endForward(isCommitted);
  };
}

function linkRequestOf({ request, options }: RoutingState, peer: NodeId): LinkRequest {
  return { peer, account: options.account ?? nodeAccount, bytes: request.type === 'write' ? request.body.length : 0 };
}
