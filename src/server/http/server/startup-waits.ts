/**
 * Serves the health checks of a node whose start takes long, so that a supervisor does not kill it, and an operator
 * learns why. An ordinary start loads no further module, and its port opens only once it serves.
 */
import type { Clock } from '../../../base/clock.ts';
import { removalAdvice } from '../../../network/transport/removal-notice.ts';
import type { NoData, startWaitingServer, WaitingServer } from './waiting-server.ts';

export interface StartupWaits {
  /** The node is new, and waits to be added. */
  readonly onJoining: (reason: string) => void;
  /** The node is a former member, and waits for its peers or an operator. This reason comes first. */
  readonly onWaiting: (reason: string) => void;
  /** The node has no data, and asks the cluster to add it. */
  readonly onEmpty: (describe: () => NoData) => void;
}

type StartupOptions = Omit<Parameters<typeof startWaitingServer>[0], 'reasons' | 'noData'> & {
  readonly clock: Pick<Clock, 'after'>;
};

const slowStartMs = 3000;
const startingReason = 'starting: verifying the data directory, resolving addresses or contacting the other members';

/** Runs `start`, and reports on `/readyz` what it waits for. The HTTP port is free again afterwards. */
export async function reportingWaits<Node>(
  options: StartupOptions,
  start: (waits: StartupWaits) => Promise<Node>,
): Promise<Node> {
  const { config, clock, logger } = options;
  let joining: string | undefined;
  let waiting: string | undefined;
  let server: Promise<WaitingServer> | undefined;
  let hasEnded = false;
  let describeEmpty: (() => NoData) | undefined;
  const noData = (): NoData | undefined => describeEmpty?.();
  const reasons = (): readonly [string, ...string[]] => {
    if (waiting === undefined) return [joining ?? startingReason];
    // A former member also says why its last request to rejoin failed, unless the cause is its removal.
    return joining === undefined || waiting === removalAdvice(config.nodeId) ? [waiting] : [waiting, joining];
  };
  const serve = (): void => {
    // A request to join can fail after the node has joined.
    if (hasEnded) return;
    server ??= import('./waiting-server.ts').then((loaded) =>
      loaded.startWaitingServer({ ...options, reasons, noData }),
    );
  };
  const cancel = clock.after(slowStartMs, serve);
  try {
    return await start({
      onJoining(text) {
        joining = text;
        serve();
      },
      onEmpty(describe) {
        describeEmpty = describe;
      },
      onWaiting(text) {
        logger.warn(text);
        waiting = text;
        serve();
      },
    });
  } finally {
    hasEnded = true;
    cancel();
    await (await server)?.close();
  }
}
