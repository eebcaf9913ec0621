/** The peer messages between the controller and a joining node. */
import * as v from 'valibot';
import { encodeConfiguration } from '../../../core/raft/configuration.ts';
import type { Fields } from '../../../base/shapes.ts';
import * as field from '../../../network/rpc/fields.ts';
import { defineRpc, type Infer } from '../../../network/rpc/schema.ts';
import { decodeMapChange, encodeMapChange } from '../../map/records.ts';
import { refusedInFullSchema } from '../../../network/rpc/refusal.ts';
import { storedLevelsSchema } from '../../features/level-report.ts';
import { configurationSchema } from '../../admin/configuration-schema.ts';

const tombstoneSchema = v.object({ partition: field.partitionId, configuration: configurationSchema });
export type Tombstone = Infer<typeof tombstoneSchema>;

/** Everything that a node needs to become a member. */
const admissionSchema = v.object({
  /** Identifies the start that is admitted. A later start must refuse the admission. */
  nonce: v.string(),
  clusterId: v.string(),
  /** The bootstrap list. */
  founding: v.string(),
  stay: field.count,
  /** The node stores these in the write that makes it a member. */
  levels: storedLevelsSchema,
  /** The cluster requires tokens. Stored in the same write, so that the node never serves without them. */
  authPromised: field.flag,
  map: field.decodedBy(decodeMapChange),
  /** Committed configurations without this node. It must never host a replica id that they had already issued. */
  tombstones: v.array(tombstoneSchema),
});
export type Admission = Infer<typeof admissionSchema>;

const responseSchema = v.variant('type', [v.object({ type: v.literal('admitted') }), refusedInFullSchema]);
export type AdmissionResponse = Infer<typeof responseSchema>;

export const joinAdmitRpc = defineRpc({
  name: 'join.admit',
  request: admissionSchema,
  response: responseSchema,
  encodeRequest: encodeAdmission,
  malformedReply: { type: 'refused', reason: 'the admission is malformed' },
});

export function encodeAdmission(admission: Admission): Fields {
  return {
    ...admission,
    map: encodeMapChange(admission.map),
    tombstones: admission.tombstones.map(({ partition, configuration }) => {
      return { partition, configuration: encodeConfiguration(configuration) };
    }),
  };
}
