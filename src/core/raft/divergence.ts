/**
 * Detects a leader whose log contradicts what this replica has committed. Raft rules that out (Leader Completeness,
 * paper 5.4.3) unless a voter lost durable state, for example when its disk was restored from a snapshot.
 */
import type { Member } from './member.ts';
import type { AppendEntriesRequest, LogIndex, Term } from './types.ts';

/** The replica has applied entries that its group no longer has. It must not acknowledge or serve anything more. */
export class LogDivergence extends Error {
  override readonly name = 'LogDivergence';

  constructor(index: LogIndex) {
    super(
      `committed log entry ${index} differs from the leader's: another node was probably restored from a stale copy, ` +
        'and acknowledged writes may be missing from the cluster',
    );
  }
}

/** Compares the request's last locally committed position. By Log Matching, that covers all earlier ones. */
export function expectCommittedPrefix(member: Member, request: AppendEntriesRequest): void {
  const { log, commitIndex } = member;
  const { prevLogIndex, prevLogTerm, entries } = request;
  if (prevLogIndex > commitIndex) return;
  const overlap = Math.min(entries.length, commitIndex - prevLogIndex);
  const theirs = overlap > 0 ? entries[overlap - 1] : undefined;
  if (theirs === undefined) return expectCommittedTerm(member, prevLogIndex, prevLogTerm);
  expectCommittedTerm(member, theirs.index, theirs.term);
  if (theirs.index < log.firstIndex) return;
  // A forgotten vote can give one term two leaders, so equal terms do not prove equal entries.
  const ours = log.entries(theirs.index, theirs.index, Infinity)[0]?.body;
  if (ours === undefined || Buffer.compare(ours, theirs.body) !== 0) throw new LogDivergence(theirs.index);
}

/** `index` is committed here, and the leader's entry at that index has `term`. */
export function expectCommittedTerm({ log }: Member, index: LogIndex, term: Term): void {
  const ours = log.term(index);
  // Terms never decrease along a log, so the last compacted entry bounds the terms of those before it.
  const agrees = ours === undefined ? term <= (log.term((log.firstIndex - 1) as LogIndex) ?? term) : term === ours;
  if (!agrees) throw new LogDivergence(index);
}
