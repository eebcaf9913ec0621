/** The wire form of `read.many`. Each read and outcome has the form that it has in `forward`. */
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import type { PartitionId } from '../../core/ports/ids.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { isPartitionId } from '../../network/rpc/shapes.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import { decodeOutcome, encodeForward, encodeOutcome, forwardRpc } from './forwarding.ts';
import type { KvOutcome, LeaderRequest } from './requests.ts';

export type ReadRequest = Exclude<LeaderRequest, { readonly type: 'write' }>;

/** By position of the read. Undefined for a read that the caller must send by itself. */
export type SharedOutcomes = readonly (KvOutcome | undefined)[];

export interface SharedRequest {
  readonly reads: readonly ReadRequest[];
  /** The sender's term stamp, sampled after all of the reads began. */
  readonly termStamp: number;
  readonly remainingMs: number;
  /** Limits the keys and values of all outcomes together. */
  readonly bytesMax: number;
}

export interface SharedResponse {
  readonly outcomes: SharedOutcomes;
  /** The sender's term stamp, sampled after the request arrived. 0 means none. */
  readonly termStamp: number;
}

export function readManyRpc(map: Pick<PartitionMap, 'partitionOf'>): Rpc<SharedRequest, SharedResponse> {
  const forward = forwardRpc(map);
  return {
    name: 'read.many',
    encodeRequest: (request) => ({ ...request, reads: encodeReads(request.reads) }),
    decodeRequest(payload) {
      const { reads: runs, termStamp, remainingMs, bytesMax } = fieldsOf(payload);
      if (!Array.isArray(runs) || !isCount(termStamp) || !isCount(remainingMs) || !isCount(bytesMax)) return undefined;
      const reads: ReadRequest[] = [];
      for (const run of runs) {
        const read = forward.decodeRequest(run)?.request;
        const { repeatIn = [] } = fieldsOf(run);
        if (read === undefined || read.type === 'write' || read.type === 'stale') return undefined;
        if (!Array.isArray(repeatIn) || !repeatIn.every(isPartitionId)) return undefined;
        reads.push(read);
        for (const partition of repeatIn) {
          if (!('partition' in read)) return undefined;
          reads.push({ ...read, partition });
        }
      }
      return { reads, termStamp, remainingMs, bytesMax };
    },
    encodeResponse: ({ outcomes, termStamp }) => ({
      outcomes: outcomes.map((outcome) => (outcome === undefined ? null : encodeOutcome(outcome))),
      termStamp,
    }),
    decodeResponse(payload, { reads }) {
      const { outcomes, termStamp } = fieldsOf(payload);
      if (!Array.isArray(outcomes) || outcomes.length !== reads.length || !isCount(termStamp)) return undefined;
      return { outcomes: reads.map(({ type }, at) => decodeOutcome(outcomes[at], type)), termStamp };
    },
    shutdownReply: ({ reads }) => ({ outcomes: reads.map(() => undefined), termStamp: 0 }),
  };
}

/** A run of reads that differ only in their partition is sent once, with the further partitions in `repeatIn`. */
function encodeReads(reads: readonly ReadRequest[]): Fields[] {
  const runs: { readonly request: ReadRequest; readonly repeatIn: PartitionId[] }[] = [];
  for (const read of reads) {
    const run = runs.at(-1);
    if (run !== undefined && 'partition' in read && isRepeat(read, run.request)) run.repeatIn.push(read.partition);
    else runs.push({ request: read, repeatIn: [] });
  }
  return runs.map(({ request, repeatIn }) => ({ ...encodeForward({ request, hops: 1, remainingMs: 0 }), repeatIn }));
}

function isRepeat(read: object, first: object): boolean {
  const [one, other] = [read as Fields, first as Fields];
  for (const name in one) if (name !== 'partition' && one[name] !== other[name]) return false;
  for (const name in other) if (!(name in one)) return false;
  return true;
}
