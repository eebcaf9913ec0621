/** The peer messages between the controller and a joining node. */
import { decodeConfiguration, encodeConfiguration } from '../../../core/raft/configuration.ts';
import type { Configuration } from '../../../core/raft/types.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import { decodeAll, isCount, isFields, type Fields } from '../../../base/shapes.ts';
import { isBytes, isPartitionId } from '../../../network/rpc/shapes.ts';
import { decodeMapChange, encodeMapChange, type MapChange } from '../../map/records.ts';
import { typeOrRefusal, type Refused } from '../../../network/rpc/refusal.ts';
import type { Rpc } from '../../../network/rpc/rpc.ts';
import { decodeLevels } from '../../features/level-report.ts';
import type { StoredLevels } from '../../../core/ports/identity.ts';

/** Everything that a node needs to become a member. */
export interface Admission {
  /** Identifies the start that is admitted. A later start must refuse the admission. */
  readonly nonce: string;
  readonly clusterId: string;
  /** The bootstrap list. */
  readonly founding: string;
  readonly stay: number;
  /** The node stores these in the write that makes it a member. */
  readonly levels: StoredLevels;
  /** The cluster requires tokens. Stored in the same write, so that the node never serves without them. */
  readonly authPromised: boolean;
  readonly map: MapChange;
  /** Committed configurations without this node. It must never host a replica id that they had already issued. */
  readonly tombstones: readonly Tombstone[];
}

export interface Tombstone {
  readonly partition: PartitionId;
  readonly configuration: Configuration;
}

export type AdmissionResponse = { readonly type: 'admitted' } | Refused;

export const joinAdmitRpc: Rpc<Admission, AdmissionResponse> = {
  name: 'join.admit',
  encodeRequest: encodeAdmission,
  decodeRequest: decodeAdmission,
  decodeResponse: typeOrRefusal(['admitted'], Infinity),
  malformedReply: { type: 'refused', reason: 'the admission is malformed' },
};

export function encodeAdmission(admission: Admission): Fields {
  return {
    ...admission,
    map: encodeMapChange(admission.map),
    tombstones: admission.tombstones.map(({ partition, configuration }) => {
      return { partition, configuration: encodeConfiguration(configuration) };
    }),
  };
}

export function decodeAdmission(payload: unknown): Admission | undefined {
  if (!isFields(payload)) return undefined;
  const { nonce, clusterId, founding, stay } = payload;
  const tombstones = decodeAll(payload['tombstones'], decodeTombstone);
  const map = decodeMapChange(payload['map']);
  if (typeof nonce !== 'string' || typeof clusterId !== 'string' || typeof founding !== 'string') return undefined;
  if (!isCount(stay) || map === undefined || tombstones === undefined) return undefined;
  const [levels, authPromised] = [decodeLevels(payload['levels']), payload['authPromised'] === true];
  return { nonce, clusterId, founding, stay, levels, authPromised, map, tombstones };
}

function decodeTombstone(value: unknown): Tombstone | undefined {
  if (!isFields(value) || !isPartitionId(value['partition']) || !isBytes(value['configuration'])) return undefined;
  try {
    return { partition: value['partition'], configuration: decodeConfiguration(value['configuration']) };
  } catch {
    return undefined;
  }
}
