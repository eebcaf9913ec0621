/** The routing state of one request, which also determines its outcome at the deadline. */
import { nothingRefuted, type LeaderSearch } from './leader-search.ts';
import type { PartitionDescriptor } from '../map/descriptors.ts';
import type { KvOutcome, LeaderRequest, RequestOptions } from './requests.ts';

export interface RoutingState extends LeaderSearch {
  readonly request: LeaderRequest;
  readonly options: RequestOptions;
  /** True while a replica that may apply the write has it. */
  mayApply: boolean;
  /** True once a local replica has received the write. The log owns its body from then on. */
  logOwnsBody: boolean;
  /** The last refusal. At the deadline, it is more informative than `no_leader`. */
  refusal: KvOutcome | undefined;
}

/** Lists every field, because spreading `beginSearch()` here cost a tenth of a put's CPU time in V8. */
export function beginRouting(
  request: LeaderRequest,
  options: RequestOptions,
  partition: PartitionDescriptor,
): RoutingState {
  return {
    partition,
    refutedTerm: nothingRefuted,
    waitUntil: undefined,
    asked: 0,
    unlistedRounds: undefined,
    request,
    options,
    mayApply: false,
    logOwnsBody: false,
    refusal: undefined,
  };
}

/** The outcome when the router gives up. Safety: a write that may still be applied is reported as `unknown`. */
export function giveUp({ request, partition, mayApply, refusal }: RoutingState): KvOutcome {
  const { id } = partition;
  if (mayApply && request.type === 'write') {
    return { type: 'unknown', partition: id, detail: 'no response within the deadline' };
  }
  return refusal ?? { type: 'no_leader', partition: id, detail: `no leader of partition ${id} responded in time` };
}
