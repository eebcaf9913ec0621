/** The wire form of `lease.end`, in which a leader ends leases or stubs and deletes their keys. */
import { operationsMax } from '../../../api/limits.ts';
import { fieldsOf, isListOf } from '../../../base/shapes.ts';
import type { LeaderTask } from '../../../cluster/routing/delegation.ts';
import { decodeBytes } from '../../../cluster/routing/forwarding.ts';
import { isLeaseId } from '../../../cluster/routing/lease-queries.ts';
import type { LeaseId, LeaseRecord } from '../../../core/kv/leases.ts';
import { encodeResult } from '../../../core/kv/result-codec.ts';
import { refusal, type Refusal } from '../refusal.ts';

export interface LeasesToEnd {
  readonly ids: readonly LeaseId[];
  /** If set, the leases of other owners stay unchanged. */
  readonly owner: string | undefined;
}

export interface EndedLeases {
  /** The records that existed, as `end` left them. Empty if that step failed. */
  readonly records: readonly LeaseRecord[];
  /** Undefined if all keys of the ended records are deleted. */
  readonly failure: Refusal | undefined;
}

/** The failures after which a step was certainly not applied. Any other counts as an unknown outcome. */
const failureCodes = ['no_leader', 'overloaded', 'partition_stopped', 'restoring', 'shutting_down'] as const;
/** A command stores the length of an owner in one byte. */
const ownerBytesMax = 255;

export const endLeasesTask: LeaderTask<LeasesToEnd, EndedLeases> = {
  name: 'lease.end',
  decodeInput({ ids, owner }) {
    if (!isListOf(ids, isLeaseId) || ids.length > operationsMax) return undefined;
    const isOwner = typeof owner === 'string' && Buffer.byteLength(owner) <= ownerBytesMax;
    return owner === undefined || isOwner ? { ids, owner } : undefined;
  },
  encodeResult: ({ records, failure }) => ({
    records: encodeResult({ type: 'leases', records }),
    failure: failure && { code: failure.code, detail: failure.detail },
  }),
  decodeResult({ records, failure }) {
    const result = decodeBytes(records);
    if (result?.type !== 'leases') return undefined;
    if (failure === undefined) return { records: result.records, failure };
    const { code, detail } = fieldsOf(failure);
    const known = failureCodes.find((one) => one === code) ?? 'outcome_unknown';
    return typeof detail === 'string' ? { records: result.records, failure: refusal(known, detail) } : undefined;
  },
};
