/**
 * The limits per partition of a cluster that was created with `auto`. The defaults assume twelve partitions, and its one
 * must take a node's whole load. A setting with another value than its default is left alone.
 */
import { defaults, type Config } from '../../config/config.ts';

export function withAutoLimits(config: Config): Config {
  const { raft, state } = config;
  const raised = <Section>(section: Section, standard: Section, name: keyof Section, factor: number): number =>
    Number(section[name]) * (section[name] === standard[name] ? factor : 1);
  const logBytesMax = raised(raft, defaults.raft, 'logBytesMax', 4);
  return {
    ...config,
    raft: {
      ...raft,
      pendingRequestsMax: raised(raft, defaults.raft, 'pendingRequestsMax', 4),
      logKeepEntries: raised(raft, defaults.raft, 'logKeepEntries', 12),
      logKeepBytes: Math.min(logBytesMax, raised(raft, defaults.raft, 'logKeepBytes', 4)),
      logBytesMax,
    },
    state: { ...state, idempotencyEntriesMax: raised(state, defaults.state, 'idempotencyEntriesMax', 12) },
  };
}
