/**
 * The limits per partition of a cluster that was created with `auto`. The defaults assume twelve partitions, and its one
 * must take a node's whole load. A setting with another value than its default is left alone.
 *
 * A limit at which requests are refused stays twelvefold after splits. A child inherits every lease and idempotency
 * record, and one tag may take the whole load, so a lower limit would refuse what was accepted before the split. Sweeps
 * and the retained log refuse no write, and the partitions share them.
 */
import { defaults, type Config } from '../../config/config.ts';

export const autoLimitFactor = 12;
/** However many partitions there are. `LogBudget` bounds the total. */
const logFactorMin = 4;

/** Without `partitionCount`, the shared limits are at their lowest, from which a node's budgets are derived. */
export function withAutoLimits(config: Config, partitionCount = Infinity): Config {
  const { raft, state } = config;
  const share = Math.max(1, autoLimitFactor / partitionCount);
  const logShare = Math.max(logFactorMin, share);
  const logBytesMax = raised(raft, defaults.raft, 'logBytesMax', logShare);
  return {
    ...config,
    raft: {
      ...raft,
      pendingRequestsMax: raised(raft, defaults.raft, 'pendingRequestsMax', autoLimitFactor),
      uncommittedBytesMax: raised(raft, defaults.raft, 'uncommittedBytesMax', autoLimitFactor),
      logKeepEntries: raised(raft, defaults.raft, 'logKeepEntries', autoLimitFactor),
      logKeepBytes: Math.min(logBytesMax, raised(raft, defaults.raft, 'logKeepBytes', logShare)),
      logBytesMax,
    },
    state: {
      ...state,
      idempotencyEntriesMax: raised(state, defaults.state, 'idempotencyEntriesMax', autoLimitFactor),
      sweepItemsMax: raised(state, defaults.state, 'sweepItemsMax', share),
      sweepItemsUnhurried: raised(state, defaults.state, 'sweepItemsUnhurried', share),
      sweepPercent: Math.min(100, raised(state, defaults.state, 'sweepPercent', share)),
    },
  };
}

function raised<Section>(section: Section, standard: Section, name: keyof Section, factor: number): number {
  return Math.ceil(Number(section[name]) * (section[name] === standard[name] ? factor : 1));
}
