/** The peer call by which a node says whether it is a member, and which feature levels it supports. */
import { isCount, isFields } from '../../base/shapes.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { decodeNodeSpace, type NodeSpace } from '../snapshot/node-space.ts';
import { decodeLevelReport, type LevelReport } from './level-report.ts';

/** The state that a prospective member reports. */
export type JoinState = { readonly levels: LevelReport } &
  /** `joining`: the node has no data and waits to be admitted. */
  (
    | {
        readonly phase: 'joining';
        readonly nonce: string;
        readonly clusterName: string;
        /** Only a version before 0.8 omits it, which admission refuses. */
        readonly space?: NodeSpace | undefined;
      }
    | { readonly phase: 'member'; readonly clusterId: string; readonly incarnation: number }
  );

export const joinStateRpc: Rpc<null, JoinState> = {
  name: 'join.state',
  decodeRequest: () => null,
  decodeResponse: decodeJoinState,
};

function decodeJoinState(payload: unknown): JoinState | undefined {
  if (!isFields(payload)) return undefined;
  const { phase, nonce, clusterName, clusterId, incarnation } = payload;
  const levels = decodeLevelReport(payload['levels']);
  if (phase === 'joining') {
    const space = decodeNodeSpace(payload['space']);
    return typeof nonce === 'string' && typeof clusterName === 'string'
      ? { phase, nonce, clusterName, levels, ...(space && { space }) }
      : undefined;
  }
  if (phase !== 'member' || typeof clusterId !== 'string' || !isCount(incarnation)) return undefined;
  return { phase, clusterId, incarnation, levels };
}
