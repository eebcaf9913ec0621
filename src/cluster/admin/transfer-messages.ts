/** The peer call for a leadership transfer. Its messages are plain msgpack values, validated on arrival. */
import type { LeaderHint, NodeId, PartitionId } from '../../core/ports/ids.ts';
import { isCount, isFields, type Fields } from '../../base/shapes.ts';
import { decodeLeaderHint, isNodeId, isPartitionId, isTerm } from '../../network/rpc/shapes.ts';
import type { TransferOutcome } from './transfer-types.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';

export interface TransferRequest {
  readonly partition: PartitionId;
  readonly to: NodeId;
  /** The time until the caller's deadline. */
  readonly remainingMs: number;
}

/** With `not_leader`, nothing was started, and `hint` names the likely leader. */
export type TransferResponse =
  | TransferOutcome
  | { readonly type: 'not_leader'; readonly partition: PartitionId; readonly hint: LeaderHint | undefined };

export const transferRpc: Rpc<TransferRequest, TransferResponse> = {
  name: 'transfer',
  encodeRequest: encodeTransfer,
  decodeRequest: decodeTransfer,
  encodeResponse: encodeTransferResponse,
  decodeResponse: decodeTransferResponse,
  // A stopping node will soon lead nothing, so the caller continues its search for the leader.
  shutdownReply: ({ partition }) => ({ type: 'not_leader', partition, hint: undefined }),
};

function encodeTransfer({ partition, to, remainingMs }: TransferRequest): Fields {
  return { partition, to, remainingMs };
}

function decodeTransfer(payload: unknown): TransferRequest | undefined {
  if (!isFields(payload)) return undefined;
  const { partition, to, remainingMs } = payload;
  if (!isPartitionId(partition) || !isNodeId(to) || !isCount(remainingMs)) return undefined;
  return { partition, to, remainingMs };
}

function encodeTransferResponse(response: TransferResponse): Fields {
  // msgpack has no `undefined`, so an unknown leader is sent as `null`.
  return response.type === 'not_leader' ? { ...response, hint: response.hint ?? null } : { ...response };
}

/** Returns undefined if the response is malformed or does not match `request`. */
function decodeTransferResponse(
  payload: unknown,
  request: Pick<TransferRequest, 'partition' | 'to'>,
): TransferResponse | undefined {
  if (!isFields(payload)) return undefined;
  const { type, detail } = payload;
  if (type === 'not_found') return typeof detail === 'string' ? { type, detail } : undefined;
  const { partition, to } = request;
  if (payload['partition'] !== partition) return undefined;
  switch (type) {
    case 'done': {
      const { leader, term } = payload;
      return leader === to && isTerm(term) ? { type, partition, leader: to, term } : undefined;
    }
    case 'not_leader': {
      const hint = decodeLeaderHint(payload['hint']);
      return hint !== undefined || payload['hint'] === null ? { type, partition, hint } : undefined;
    }
    case 'refused':
    case 'no_leader':
    case 'not_moved':
    case 'unknown':
      return typeof detail === 'string' ? { type, partition, detail } : undefined;
    default:
      return undefined;
  }
}
