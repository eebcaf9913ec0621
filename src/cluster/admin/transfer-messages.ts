/** How the wish to move a leadership, and its answer, travel between nodes: plain values that msgpack carries, checked on arrival. */
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import { isCount, isFields, type Fields } from '../../base/shapes.ts';
import { isNodeId, isPartitionId, isTerm } from '../../network/rpc/shapes.ts';
import type { TransferOutcome } from './transfer-types.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';

export interface TransferRequest {
  readonly partition: PartitionId;
  readonly to: NodeId;
  /** What is left of its caller's time. */
  readonly remainingMs: number;
}

/** `not_leader`: nothing was begun; `hint` says who may know better. */
export type TransferAnswer =
  | TransferOutcome
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint | undefined };

export const transferRpc: Rpc<TransferRequest, TransferAnswer> = {
  name: 'transfer',
  encodeRequest: encodeTransfer,
  decodeRequest: decodeTransfer,
  encodeResponse: encodeTransferAnswer,
  decodeResponse: decodeTransferAnswer,
  // A stopping node will soon lead nothing, so the caller continues its search for the leader.
  shutdownReply: ({ partition }) => ({ type: 'not_leader', partition, hint: undefined }),
};

function encodeTransfer({ partition, to, remainingMs }: TransferRequest): Fields {
  return { partition, to, remainingMs };
}

/** Undefined when malformed. */
function decodeTransfer(payload: unknown): TransferRequest | undefined {
  if (!isFields(payload)) return undefined;
  const { partition, to, remainingMs } = payload;
  if (!isPartitionId(partition) || !isNodeId(to) || !isCount(remainingMs)) return undefined;
  return { partition, to, remainingMs };
}

function encodeTransferAnswer(answer: TransferAnswer): Fields {
  // Nobody known is `null` in msgpack, which knows no `undefined`.
  return answer.type === 'not_leader' ? { ...answer, hint: answer.hint ?? null } : { ...answer };
}

/** Undefined when malformed, or when it answers something else than `asked`. */
function decodeTransferAnswer(
  payload: unknown,
  asked: Pick<TransferRequest, 'partition' | 'to'>,
): TransferAnswer | undefined {
  if (!isFields(payload)) return undefined;
  const { type, detail } = payload;
  if (type === 'not_found') return typeof detail === 'string' ? { type, detail } : undefined;
  const { partition, to } = asked;
  if (payload['partition'] !== partition) return undefined;
  switch (type) {
    case 'done': {
      const { leader, term } = payload;
      return leader === to && isTerm(term) ? { type, partition, leader: to, term } : undefined;
    }
    case 'not_leader':
      return decodeNotLeader(partition, payload['hint']);
    case 'refused':
    case 'no_leader':
    case 'not_moved':
    case 'unknown':
      return typeof detail === 'string' ? { type, partition, detail } : undefined;
    default:
      return undefined;
  }
}

function decodeNotLeader(partition: PartitionId, hint: unknown): TransferAnswer | undefined {
  if (hint === null) return { type: 'not_leader', partition, hint: undefined };
  if (!isFields(hint)) return undefined;
  const { nodeId, term } = hint;
  return isNodeId(nodeId) && isTerm(term) ? { type: 'not_leader', partition, hint: { nodeId, term } } : undefined;
}
