/** Reads a key from the local state without contacting the leader, and reports how old that state may be. */
import { isExpired, type MachineState, type StateReader } from '../../../core/kv/types.ts';
import type { Raft } from '../../../core/raft/raft.ts';
import type { Clock } from '../../../base/clock.ts';
import type { LogClock } from '../expiry/log-clock.ts';
import type { ReplicaLeadership } from '../leadership.ts';
import type { StaleRead } from '../options.ts';
import type { Freshness } from './freshness.ts';

export interface StaleReadSources {
  readonly reader: Pick<StateReader, 'get'>;
  readonly applier: { readonly state: MachineState };
  readonly leadership: Pick<ReplicaLeadership, 'term'>;
  readonly raft: Pick<Raft, 'committedBound' | 'configuration'>;
  readonly freshness: Pick<Freshness, 'ageMs' | 'confirmIfAlone'>;
  readonly logClock: Pick<LogClock, 'now'>;
  readonly clock: Pick<Clock, 'wallMs'>;
}

export function readStale(sources: StaleReadSources, key: Uint8Array): StaleRead {
  const { raft, reader, applier, leadership, freshness, logClock, clock } = sources;
  const appliedAt = applier.state.logTime;
  const logTime = logClock.now();
  const record = reader.get(key);
  const committedBound = raft.committedBound();
  if (committedBound !== undefined) freshness.confirmIfAlone(committedBound, raft.configuration.configuration);
  const boundMs = freshness.ageMs();
  const estimated = boundMs === Infinity;
  // Without a bound, wall time gives an estimate: log time starts as wall time and pauses only in outages.
  const ageMs = estimated ? clock.wallMs() - appliedAt : boundMs;
  return {
    term: leadership.term,
    record: record === undefined || isExpired(record, logTime) ? undefined : record,
    logTime,
    stalenessMs: Math.max(0, Math.floor(ageMs)),
    estimated,
  };
}
