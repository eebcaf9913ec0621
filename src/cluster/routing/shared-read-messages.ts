/** The wire form of `read.many`. Except for empty pages, each read and outcome has the form that it has in `forward`. */
import { fieldsOf, isCount, type Fields } from '../../base/shapes.ts';
import type { NodeId, PartitionId } from '../../core/ports/ids.ts';
import type { Rpc } from '../../network/rpc/rpc.ts';
import { isNodeId, isPartitionId, isTerm } from '../../network/rpc/shapes.ts';
import type { PartitionMap } from '../map/partition-map.ts';
import { decodeAccount, encodeAccount, type Account } from '../scheduler/account.ts';
import { decodeOutcome, encodeForward, encodeOutcome, forwardRpc } from './forwarding.ts';
import type { KvOutcome, LeaderRequest } from './requests.ts';
import { decodeChecked, decodePosition, encodeChecked, encodePosition } from './state-positions.ts';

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
  /** The caller that pays for the reads. */
  readonly account?: Account | undefined;
}

export interface SharedResponse {
  readonly nodeId: NodeId;
  readonly outcomes: SharedOutcomes;
  /** The sender's term stamp, sampled after the request arrived. 0 means none. */
  readonly termStamp: number;
}

export function readManyRpc(
  self: NodeId,
  map: Pick<PartitionMap, 'partitionOf' | 'partition'>,
): Rpc<SharedRequest, SharedResponse> {
  const forward = forwardRpc(map);
  return {
    name: 'read.many',
    encodeRequest: ({ reads, account, ...request }) => ({
      reads: encodeReads(reads),
      ...encodeSince(reads),
      ...request,
      ...(account && { account: encodeAccount(account) }),
    }),
    decodeRequest(payload) {
      const { reads: runs, termStamp, remainingMs, bytesMax, account, since } = fieldsOf(payload);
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
      const checked = Array.isArray(since) ? reads.map((read, at) => withSince(read, since[at])) : reads;
      return { reads: checked, termStamp, remainingMs, bytesMax, account: decodeAccount(account) };
    },
    encodeResponse: ({ nodeId, outcomes, termStamp }) => ({ nodeId, outcomes: outcomes.map(encodeShared), termStamp }),
    decodeResponse(payload, { reads }) {
      const { nodeId, outcomes, termStamp } = fieldsOf(payload);
      if (!Array.isArray(outcomes) || outcomes.length !== reads.length || !isCount(termStamp)) return undefined;
      if (!isNodeId(nodeId)) return undefined;
      return { nodeId, outcomes: reads.map((read, at) => decodeShared(outcomes[at], read, nodeId)), termStamp };
    },
    shutdownReply: ({ reads }) => ({ nodeId: self, outcomes: reads.map(() => undefined), termStamp: 0 }),
  };
}

/** Most pages of a short listing are empty. Such a page is sent as its term, its log time, and its position or check. */
function encodeShared(outcome: KvOutcome | undefined): unknown {
  if (outcome === undefined) return null;
  if (outcome.type !== 'values') return encodeOutcome(outcome);
  const { origin, logTime, page } = outcome;
  const { values, counted = values.length, moreAfter, lockedAt, point, checked } = page;
  if (counted > 0 || moreAfter !== undefined || lockedAt !== undefined) return encodeOutcome(outcome);
  if (checked !== undefined) return point ? encodeOutcome(outcome) : [origin.term, logTime, encodeChecked(checked)];
  return point === undefined ? [origin.term, logTime] : [origin.term, logTime, point.generation, point.index];
}

function decodeShared(encoded: unknown, read: ReadRequest, nodeId: NodeId): KvOutcome | undefined {
  if (!Array.isArray(encoded)) return decodeOutcome(encoded, read.type);
  const [term, logTime, generation, index] = encoded as unknown[];
  if (read.type !== 'range' || !isTerm(term) || !isCount(logTime)) return undefined;
  const page =
    isCount(generation) && isCount(index)
      ? { values: [], moreAfter: undefined, point: { generation, index } }
      : { values: [], moreAfter: undefined, checked: decodeChecked(generation) };
  return { type: 'values', origin: { partition: read.partition, term, nodeId }, page, logTime };
}

/** A run of reads that differ only in their partition is sent once, with the further partitions in `repeatIn`. */
function encodeReads(reads: readonly ReadRequest[]): Fields[] {
  const runs: { readonly request: ReadRequest; readonly repeatIn: PartitionId[] }[] = [];
  for (const read of reads) {
    const run = runs.at(-1);
    if (run !== undefined && 'partition' in read && isRepeat(read, run.request)) run.repeatIn.push(read.partition);
    else runs.push({ request: read, repeatIn: [] });
  }
  return runs.map(({ request, repeatIn }) => ({ repeatIn, ...encodeForward({ request, hops: 1, remainingMs: 0 }) }));
}

/** The `since` of each read is sent apart, because it would otherwise end every run. */
function encodeSince(reads: readonly ReadRequest[]): Fields {
  const since = reads.map((read) => (read.type === 'range' && read.since ? encodePosition(read.since) : null));
  return since.some((one) => one !== null) ? { since } : {};
}

function withSince(read: ReadRequest, encoded: unknown): ReadRequest {
  return read.type === 'range' ? { ...read, since: decodePosition(encoded) } : read;
}

function isRepeat(read: object, first: object): boolean {
  const [one, other] = [read as Fields, first as Fields];
  for (const name in one) if (name !== 'partition' && name !== 'since' && one[name] !== other[name]) return false;
  for (const name in other) if (!(name in one)) return false;
  return true;
}
