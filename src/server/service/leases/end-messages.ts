/** The wire form of `lease.end`, in which a leader ends leases or stubs and deletes their keys. */
import * as v from 'valibot';
import { operationsMax } from '../../../api/limits.ts';
import type { LeaderTask } from '../../../cluster/routing/delegation.ts';
import { decodeBytes } from '../../../cluster/routing/forwarding.ts';
import { isLeaseId } from '../../../cluster/routing/lease-queries.ts';
import type { LeaseId } from '../../../core/kv/leases.ts';
import { encodeResult } from '../../../core/kv/result-codec.ts';
import { refusal } from '../refusal.ts';
import * as field from '../../../network/rpc/fields.ts';
import type { Infer } from '../../../network/rpc/schema.ts';

/** A command stores the length of an owner in one byte. */
const ownerBytesMax = 255;

const inputSchema = v.object({
  ids: v.pipe(v.array(v.custom<LeaseId>(isLeaseId)), v.maxLength(operationsMax)),
  /** If set, the leases of other owners stay unchanged. */
  owner: field.absentAsUndefined(v.pipe(v.string(), v.maxBytes(ownerBytesMax))),
});
export type LeasesToEnd = Infer<typeof inputSchema>;

/** The failures after which a step was certainly not applied. Any other counts as an unknown outcome. */
const failureCodes = ['no_leader', 'overloaded', 'partition_stopped', 'restoring', 'shutting_down'] as const;

const failureSchema = v.pipe(
  v.object({ code: field.lenient(v.picklist(failureCodes)), detail: v.string() }),
  v.transform(({ code, detail }) => refusal(code ?? 'outcome_unknown', detail)),
);

const resultSchema = v.object({
  /** The records that existed, as `end` left them. Empty if that step failed. */
  records: field.decodedBy((bytes) => {
    const result = decodeBytes(bytes);
    return result?.type === 'leases' ? result.records : undefined;
  }),
  /** Undefined if all keys of the ended records are deleted. */
  failure: field.absentAsUndefined(failureSchema),
});
export type EndedLeases = Infer<typeof resultSchema>;

export const endLeasesTask: LeaderTask<LeasesToEnd, EndedLeases> = {
  name: 'lease.end',
  input: inputSchema,
  result: resultSchema,
  encodeResult: ({ records, failure }) => ({
    records: encodeResult({ type: 'leases', records }),
    failure: failure && { code: failure.code, detail: failure.detail },
  }),
};
