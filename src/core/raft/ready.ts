/** Collects a member's output for its caller, and evicts the entries that the caller has finished with. */
import { emptyList } from '../../base/lists.ts';
import { leaderOf, type Member } from './member.ts';
import type { Entry, Leadership, LogIndex, Persist, Ready } from './types.ts';
import { flushLeader } from './leader.ts';

const none: readonly never[] = emptyList();

/** `announced` is the leadership as of the last Ready. */
export function hasReady(member: Member, announced: Leadership): boolean {
  const { role, log } = member;
  if (role.name === 'leader' && (role.replicationDue || role.reads.isRoundDue())) return true;
  if (member.messages.length > 0 || member.rareOutput !== undefined || member.configurationChanged) return true;
  if (member.commitIndex > member.applyingIndex && !isCommittedHeld(member)) return true;
  if (member.durability.isDue(log.lastIndex, member.hardState)) return true;
  return !isAnnounced(announced, member);
}

export function takeReady(member: Member, announced: Leadership): Ready {
  if (member.role.name === 'leader') flushLeader(member, member.role);
  const { messages, rareOutput, configurationChanged } = member;
  if (messages.length > 0) member.messages = emptyList();
  member.rareOutput = undefined;
  member.configurationChanged = false;
  return {
    messages,
    persist: takePersist(member),
    committed: takeCommitted(member),
    reads: rareOutput?.reads ?? none,
    readsRefused: rareOutput?.readsRefused ?? none,
    leadership: isAnnounced(announced, member) ? undefined : leadershipOf(member),
    snapshotsDue: rareOutput?.snapshotsDue ?? none,
    configuration: configurationChanged ? member.configurations.newest : undefined,
  };
}

function takePersist(member: Member): Persist | undefined {
  const { log, durability, hardState } = member;
  if (!durability.isDue(log.lastIndex, hardState)) return undefined;
  const from = (durability.handedOutIndex + 1) as LogIndex;
  const entries = from <= log.lastIndex ? log.entries(from, log.lastIndex, Infinity) : none;
  return durability.handOut(entries, hardState);
}

/** The next batch of committed entries. The rest follows in later Readys. */
function takeCommitted(member: Member): readonly Entry[] {
  const { commitIndex, applyingIndex, log, limits } = member;
  if (commitIndex === applyingIndex || isCommittedHeld(member)) return none;
  const entries = log.entries((applyingIndex + 1) as LogIndex, commitIndex, limits.applyBytesMax);
  member.applyingIndex = (applyingIndex + entries.length) as LogIndex;
  return entries;
}

function isCommittedHeld({ committedHeld, role, appliedIndex }: Member): boolean {
  return committedHeld && !(role.name === 'leader' && appliedIndex >= role.termStartIndex);
}

/** While applying is paused, the backlog is unbounded, so it may be evicted and read from disk later. */
export function evict(member: Member): void {
  const { log, durability, commitIndex, applyingIndex } = member;
  log.evict(Math.min(durability.durableIndex, isCommittedHeld(member) ? commitIndex : applyingIndex) as LogIndex);
}

export function leadershipOf(member: Member): Leadership {
  return { role: member.role.name, term: member.hardState.currentTerm, leader: leaderOf(member) };
}

function isAnnounced(announced: Leadership, member: Member): boolean {
  return (
    announced.role === member.role.name &&
    announced.term === member.hardState.currentTerm &&
    announced.leader === leaderOf(member)
  );
}
