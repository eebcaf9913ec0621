/** What founders tell each other, and its checks. */
import { fieldsOf, isFields } from '../../base/shapes.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { decodeLevel, decodeLevelReport, type LevelReport } from '../features/level-report.ts';

/** The answer to 'formation.state': what is durable at that founder. `clusterId` is null exactly when it is unformed. */
export type FounderState = {
  readonly founding: string;
  /** Of the founder's present start. */
  readonly nonce: string;
  readonly levels: LevelReport;
} & (
  | { readonly phase: 'unformed'; readonly clusterId: null }
  | { readonly phase: 'prepared' | 'formed'; readonly clusterId: string }
);

/** 'formation.prepare'. */
export interface PrepareRequest {
  readonly clusterId: string;
  readonly founding: string;
  /** Of the start that the request is meant for. */
  readonly nonce: string;
  /** The feature level to promise. */
  readonly level: number;
}

export type PrepareAnswer = { readonly type: 'prepared' } | { readonly type: 'refused'; readonly reason: string };

/** Asks an initial member for its durable state. The caller sends its own member list for comparison. */
export const formationStateRpc: Rpc<{ readonly founding: string | undefined }, FounderState> = {
  name: 'formation.state',
  decodeRequest(payload) {
    const { founding } = fieldsOf(payload);
    return { founding: typeof founding === 'string' ? founding : undefined };
  },
  decodeResponse: decodeFounderState,
};

export const formationPrepareRpc: Rpc<PrepareRequest, PrepareAnswer> = {
  name: 'formation.prepare',
  decodeRequest: decodePrepare,
  decodeResponse: decodePrepareAnswer,
  malformedReply: { type: 'refused', reason: 'malformed request' },
};

const hex32 = /^[0-9a-f]{32}$/;

function decodeFounderState(payload: unknown): FounderState | undefined {
  if (!isFields(payload)) return undefined;
  const { phase, clusterId, founding, nonce } = payload;
  if (typeof founding !== 'string' || !isHex32(nonce)) return undefined;
  const levels = decodeLevelReport(payload['levels']);
  if (phase === 'unformed') return { phase, clusterId: null, founding, nonce, levels };
  if ((phase !== 'prepared' && phase !== 'formed') || !isHex32(clusterId)) return undefined;
  return { phase, clusterId, founding, nonce, levels };
}

function decodePrepare(payload: unknown): PrepareRequest | undefined {
  if (!isFields(payload)) return undefined;
  const { clusterId, founding, nonce } = payload;
  if (!isHex32(clusterId) || typeof founding !== 'string' || !isHex32(nonce)) return undefined;
  return { clusterId, founding, nonce, level: decodeLevel(payload['level']) };
}

function decodePrepareAnswer(payload: unknown): PrepareAnswer | undefined {
  if (!isFields(payload)) return undefined;
  const { type, reason } = payload;
  if (type === 'prepared') return { type };
  return type === 'refused' && typeof reason === 'string' ? { type, reason } : undefined;
}

function isHex32(value: unknown): value is string {
  return typeof value === 'string' && hex32.test(value);
}
