/**
 * Divides the process's file descriptors, so that connections cannot take those that storage needs: a failed `open` in
 * a write path stops the node.
 *
 *   1/2 less 64   HTTP connections, of which watches may hold three quarters
 *   1/8           peer port: half for handshakes, half for nodes that are not members
 *   1/4           table files, split evenly if the log is a LevelDB too (`storage/leveldb/table-descriptors.ts`)
 *   1/8 plus 64   the runtime, log segments, files being written, and four connections per member
 */
import type { Config } from '../../config/config.ts';
import { descriptorLimit } from '../../storage/leveldb/descriptor-limit.ts';

const reservedDescriptors = 64;
/** Keeps a node usable under a limit that is too small to divide. */
const connectionsMin = 8;

export interface FittedConfig {
  readonly config: Config;
  /** Warnings for the operator; empty when every setting fits. */
  readonly notices: readonly string[];
}

/** Lowers the connection limits that do not fit into `descriptors`. Never raises one. */
export function fitToDescriptors(config: Config, descriptors = descriptorLimit()): FittedConfig {
  const lowered: string[] = [];
  const fit = (name: string, configured: number, share: number): number => {
    if (configured > share) lowered.push(`${name} to ${Math.floor(share)}`);
    return Math.min(configured, Math.floor(share));
  };
  const { limits, watch, transport } = config;
  const httpShare = Math.max(connectionsMin, descriptors / 2 - reservedDescriptors);
  const connectionsMax = fit('limits.connectionsMax', limits.connectionsMax, httpShare);
  const watchersMax = fit('watch.watchersMax', watch.watchersMax, (httpShare * 3) / 4);
  const pendingConnectionsMax = fit(
    'transport.pendingConnectionsMax',
    transport.pendingConnectionsMax,
    descriptors / 16,
  );
  if (lowered.length === 0) return { config, notices: [] };
  return {
    config: {
      ...config,
      limits: { ...limits, connectionsMax },
      watch: { ...watch, watchersMax },
      transport: { ...transport, pendingConnectionsMax },
    },
    notices: [
      `the open file limit of ${descriptors} lowers ${lowered.join(', ')}; raise it with ulimit -n or LimitNOFILE`,
    ],
  };
}
