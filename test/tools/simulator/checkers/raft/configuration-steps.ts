/** Checks which configuration may follow which (paper 6, thesis 4.3). */
import { membersOf } from '../../../../../src/core/raft/configuration.ts';
import type { Configuration, ReplicaId } from '../../../../../src/core/raft/types.ts';
import type { KnownConfiguration } from './known-configuration.ts';

interface WrongStep {
  readonly rule: 'joint steps' | 'replica ids';
  readonly why: string;
}

/** Returns the rule that `next` breaks by directly following `from`, if any. */
export function wrongStep(from: KnownConfiguration, next: Configuration): WrongStep | undefined {
  const ids = wrongIds(from, next);
  if (ids !== undefined) return { rule: 'replica ids', why: ids };
  const voters = wrongVoters(from.content, next);
  return voters === undefined ? undefined : { rule: 'joint steps', why: voters };
}

/** Each new id is higher than all earlier ones, so a removed id never returns. A replica never changes its host. */
function wrongIds(from: KnownConfiguration, next: Configuration): string | undefined {
  const { content } = from;
  if (next.replicaIdMax < content.replicaIdMax) {
    return `the highest replica id goes back from ${content.replicaIdMax} to ${next.replicaIdMax}`;
  }
  const before = new Set(membersOf(content));
  for (const id of membersOf(next)) {
    if (!before.has(id)) {
      if (id <= content.replicaIdMax) return `replica ${id} is new, and ids up to ${content.replicaIdMax} were given`;
      continue;
    }
    const hosts = { was: content.hosts.get(id), is: next.hosts.get(id) };
    // The hosts of the bootstrap configuration are not recorded in any log.
    if (from.index > 0 && hosts.was !== hosts.is) return `replica ${id} moves from ${hosts.was} to ${hosts.is}`;
  }
  return undefined;
}

/** Voters change only through a joint configuration, so the quorums of consecutive configurations intersect. */
function wrongVoters(from: Configuration, next: Configuration): string | undefined {
  const change = `from voters ${describe(from)} to ${describe(next)}`;
  if (next.voters.length === 0) return `no voter remains, ${change}`;
  const [joint, wasJoint] = [next.votersOutgoing.length > 0, from.votersOutgoing.length > 0];
  if (wasJoint || !joint) {
    // Leaving a joint configuration keeps its incoming voters. Any other step changes only learners.
    if (!isSame(next.voters, from.voters)) return `the voters change, ${change}`;
    if (joint && !isSame(next.votersOutgoing, from.votersOutgoing)) return `the outgoing voters change, ${change}`;
    return undefined;
  }
  if (!isSame(next.votersOutgoing, from.voters)) return `the outgoing voters are not those before, ${change}`;
  const nonLearner = next.voters.find((id) => !from.voters.includes(id) && !from.learners.includes(id));
  return nonLearner === undefined ? undefined : `replica ${nonLearner} votes and was no learner before, ${change}`;
}

function isSame(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}

function describe({ voters, votersOutgoing }: Configuration): string {
  const outgoing = votersOutgoing.length === 0 ? '' : ` (outgoing [${votersOutgoing.join(', ')}])`;
  return `[${voters.join(', ')}]${outgoing}`;
}
