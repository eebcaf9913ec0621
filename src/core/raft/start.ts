/** Builds a member from its stored state. */
import { assert } from '../../base/assert.ts';
import { emptyList } from '../../base/lists.ts';
import { Durability } from './durability.ts';
import { RaftLog } from './log.ts';
import { adoptConfiguration, type Member, restartElectionTimer } from './member.ts';
import { Configurations, isConfiguration, hasRemoved, membershipOf } from './membership.ts';
import { type LogIndex, noReplica, type RaftOptions } from './types.ts';

export function newMember(options: RaftOptions): Member {
  const { replicaId, configuration, hardState, appliedIndex, limits, random } = options;
  assert(limits.electionTicksMin > limits.heartbeatTicks, 'the election timeout exceeds the heartbeat interval');
  assert(limits.electionTicksMax >= limits.electionTicksMin, 'election timeouts form a range');
  assert(limits.inflightMessagesMax > 0 && limits.inflightBytesMax > 0, 'the window limits are positive');
  const log = new RaftLog(options.log, limits.logCacheBytesMax);
  assert(appliedIndex >= log.firstIndex - 1, 'compacted entries are applied');
  const member: Member = {
    replicaId,
    limits,
    random,
    isConnected: options.isConnected ?? (() => true),
    log,
    durability: new Durability({ lastIndex: log.lastIndex, hardState }),
    configurations: new Configurations(configuration),
    membership: membershipOf(configuration.configuration, replicaId),
    isSettled: false,
    hardState,
    role: { name: 'follower', leader: noReplica, verifiedIndex: 0 as LogIndex, leaderGone: false },
    commitIndex: appliedIndex,
    applyingIndex: appliedIndex,
    appliedIndex,
    committedHeld: false,
    electionElapsed: 0,
    electionTimeout: 0,
    quiesced: false,
    isShuttingDown: false,
    // Applied configurations are committed, so a removal survives a restart.
    removed: hasRemoved(configuration.configuration, replicaId),
    messages: emptyList(),
    rareOutput: undefined,
    configurationChanged: false,
  };
  readConfigurations(member);
  restartElectionTimer(member);
  return member;
}

/** Loads the configurations in the unapplied part of the log, which are in force too. */
function readConfigurations(member: Member): void {
  const { log, configurations, appliedIndex, limits } = member;
  for (let next = (appliedIndex + 1) as LogIndex; next <= log.lastIndex;) {
    const entries = log.entries(next, log.lastIndex, limits.applyBytesMax);
    for (const entry of entries) if (isConfiguration(entry)) configurations.append(entry);
    next = (next + entries.length) as LogIndex;
  }
  adoptConfiguration(member);
  member.configurationChanged = false;
}
