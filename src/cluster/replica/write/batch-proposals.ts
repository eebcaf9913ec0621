/**
 * Batches the writes that reach a partition in one event loop turn into few entries. Regardless of its size, an entry
 * costs each replica a log record and its deletion, a checksum, part of a message and a state machine step.
 *
 * Safety: the writes are applied one by one, in order of arrival, and each has its own result. An entry has a single
 * revision, so it never holds two writes of one key: they would get the same ETag.
 */
import { batchCommands, batchableKey } from '../../../core/kv/write-batching.ts';
import type { ReplicaOutcome } from '../outcomes.ts';
import type { WriteConditions } from './conditions.ts';

export interface Proposed {
  readonly body: Buffer;
  /** Monotonic ms. The wait for its commit ends then. */
  readonly deadlineAt: number;
  readonly answer: (outcome: ReplicaOutcome) => void;
  /** The number of requests that wait for its outcome. */
  readonly requests: number;
  readonly conditions: WriteConditions;
}

export interface ProposalBatchLimits {
  /** The size of an entry that holds several writes. */
  readonly joinedBytesMax: number;
  /** Writes whose deadlines differ by more than this do not share an entry. */
  readonly tickMs: number;
}

/** A write above 1/16 of `joinedBytesMax` is not copied into a batch: its own entry costs little by comparison. */
const batchSharesMin = 16;

export function batchProposals(
  proposals: readonly Proposed[],
  { joinedBytesMax, tickMs }: ProposalBatchLimits,
): readonly Proposed[] {
  if (proposals.length < 2) return proposals;
  const entries: Proposed[] = [];
  const keys = new Set<string>();
  let group: Proposed[] = [];
  let bytes = 0;
  const close = (): void => {
    const [first] = group;
    if (first !== undefined) entries.push(group.length === 1 ? first : toBatch(group));
    group = [];
    keys.clear();
    bytes = 0;
  };
  for (const proposal of proposals) {
    const { body, conditions } = proposal;
    const { term, deadlineAt, guard } = conditions;
    const key = guard !== undefined || body.length > joinedBytesMax / batchSharesMin ? undefined : batchableKey(body);
    const shared = group[0]?.conditions ?? conditions;
    const isApart = term !== shared.term || Math.abs(deadlineAt - shared.deadlineAt) > tickMs;
    if (key === undefined || isApart || keys.has(key) || bytes + body.length > joinedBytesMax) close();
    if (key === undefined) {
      entries.push(proposal);
      continue;
    }
    group.push(proposal);
    keys.add(key);
    bytes += body.length;
  }
  close();
  return entries;
}

/** The first write's conditions stand for all: they have its term, and its deadline within a tick. */
function toBatch(group: readonly Proposed[]): Proposed {
  return {
    body: batchCommands(group.map(({ body }) => body)),
    deadlineAt: Math.max(...group.map(({ deadlineAt }) => deadlineAt)),
    requests: group.length,
    conditions: (group[0] as Proposed).conditions,
    answer: (outcome) => {
      const results = outcome.type === 'done' && outcome.result.type === 'batch' ? outcome.result.results : undefined;
      for (const [position, { answer }] of group.entries()) {
        const result = results?.[position];
        answer(result === undefined || outcome.type !== 'done' ? outcome : { ...outcome, result });
      }
    },
  };
}
