/**
 * Writes that came to a partition in the same turn of the loop, as few entries. An entry costs each replica a record in its log and its
 * deletion, a checksum, a message's share and a step of the state machine, whatever it holds.
 *
 * Safety: each write is applied by itself, in the order in which they came, and has its own result. All that one entry writes has one revision, so
 * none holds two writes of a key: the second would have the first one's ETag.
 */
import { joinCommands, loneKey } from '../../../core/kv/joined.ts';
import type { ReplicaOutcome } from '../options.ts';

export interface Proposed {
  readonly body: Buffer;
  /** Monotonic ms. */
  readonly deadlineAt: number;
  readonly answer: (outcome: ReplicaOutcome) => void;
  /** How many wait for its answer. */
  readonly requests: number;
}

export interface JoinLimits {
  /** Of an entry that holds several. */
  readonly joinedBytesMax: number;
  /** Those whose deadlines lie further apart do not share one. */
  readonly tickMs: number;
}

/** More are not copied: then the entry is cheap beside its content. */
const joinedSharesMin = 16;

export function joinProposals(
  proposals: readonly Proposed[],
  { joinedBytesMax, tickMs }: JoinLimits,
): readonly Proposed[] {
  if (proposals.length < 2) return proposals;
  const entries: Proposed[] = [];
  const keys = new Set<string>();
  let group: Proposed[] = [];
  let bytes = 0;
  const close = (): void => {
    const [first] = group;
    if (first !== undefined) entries.push(group.length === 1 ? first : asOne(group));
    group = [];
    keys.clear();
    bytes = 0;
  };
  for (const proposal of proposals) {
    const { body, deadlineAt } = proposal;
    const key = body.length > joinedBytesMax / joinedSharesMin ? undefined : loneKey(body);
    const isApart = Math.abs(deadlineAt - (group[0]?.deadlineAt ?? deadlineAt)) > tickMs;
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

function asOne(group: readonly Proposed[]): Proposed {
  return {
    body: joinCommands(group.map(({ body }) => body)),
    deadlineAt: Math.max(...group.map(({ deadlineAt }) => deadlineAt)),
    requests: group.length,
    answer: (outcome) => {
      const results = outcome.type === 'result' && outcome.result.type === 'batch' ? outcome.result.results : undefined;
      for (const [position, { answer }] of group.entries()) {
        const result = results?.[position];
        answer(result === undefined || outcome.type !== 'result' ? outcome : { ...outcome, result });
      }
    },
  };
}
