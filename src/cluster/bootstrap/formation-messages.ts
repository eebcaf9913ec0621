/** The peer messages of the bootstrap protocol, and their validation. */
import { fieldsOf, isFields } from '../../base/shapes.ts';
import { typeOrRefusal, type Refused } from '../../network/rpc/refusal.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { decodeLevel, decodeLevelReport, type LevelReport } from '../features/level-report.ts';

/** Whether an operator has asked a member that waits for one to create the cluster. */
export type Permit = 'awaited' | 'given';

/** The response to `formation.state`: an initial member's durable state. */
export type InitialMemberState = {
  readonly founding: string;
  /** Identifies the member's current start. */
  readonly nonce: string;
  readonly levels: LevelReport;
} & (
  | { readonly phase: 'unformed'; readonly clusterId: null; readonly permit?: Permit }
  | { readonly phase: 'prepared' | 'formed'; readonly clusterId: string }
);

/** 'formation.prepare'. */
export interface PrepareRequest {
  readonly clusterId: string;
  readonly founding: string;
  /** Identifies the start of the receiver for which the request is meant. */
  readonly nonce: string;
  /** The feature level to promise. */
  readonly level: number;
}

export type PrepareResponse = { readonly type: 'prepared' } | Refused;

/** Asks an initial member for its durable state. The caller sends its own member list for comparison. */
export const formationStateRpc: Rpc<{ readonly founding: string | undefined }, InitialMemberState> = {
  name: 'formation.state',
  decodeRequest(payload) {
    const { founding } = fieldsOf(payload);
    return { founding: typeof founding === 'string' ? founding : undefined };
  },
  decodeResponse: decodeMemberState,
};

export const formationPrepareRpc: Rpc<PrepareRequest, PrepareResponse> = {
  name: 'formation.prepare',
  decodeRequest: decodePrepare,
  decodeResponse: typeOrRefusal(['prepared'], Infinity),
  malformedReply: { type: 'refused', reason: 'malformed request' },
};

const hex32 = /^[0-9a-f]{32}$/;

function decodeMemberState(payload: unknown): InitialMemberState | undefined {
  if (!isFields(payload)) return undefined;
  const { phase, clusterId, founding, nonce, permit } = payload;
  if (typeof founding !== 'string' || !isHex32(nonce)) return undefined;
  const levels = decodeLevelReport(payload['levels']);
  if (phase === 'unformed') {
    const isKnown = permit === 'awaited' || permit === 'given';
    return { phase, clusterId: null, founding, nonce, levels, ...(isKnown && { permit }) };
  }
  if ((phase !== 'prepared' && phase !== 'formed') || !isHex32(clusterId)) return undefined;
  return { phase, clusterId, founding, nonce, levels };
}

function decodePrepare(payload: unknown): PrepareRequest | undefined {
  if (!isFields(payload)) return undefined;
  const { clusterId, founding, nonce } = payload;
  if (!isHex32(clusterId) || typeof founding !== 'string' || !isHex32(nonce)) return undefined;
  return { clusterId, founding, nonce, level: decodeLevel(payload['level']) };
}

function isHex32(value: unknown): value is string {
  return typeof value === 'string' && hex32.test(value);
}
