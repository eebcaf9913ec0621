/**
 * Serves the health checks of a node whose start takes long, so that a supervisor does not kill it, and an operator
 * learns why. An ordinary start loads no further module, and its port opens only once it serves.
 */
import type { Clock } from '../../../base/clock.ts';
import type { startWaitingServer, WaitingServer } from './waiting-server.ts';

export interface StartupWaits {
  /** The node is new, and waits to be added. */
  readonly onJoining: (reason: string) => void;
  /** The node is a former member, and waits for its peers or an operator. This reason outranks all others. */
  readonly onWaiting: (reason: string) => void;
}

type StartupOptions = Omit<Parameters<typeof startWaitingServer>[0], 'reason'> & {
  readonly clock: Pick<Clock, 'after'>;
};

const slowStartMs = 3000;
const startingReason = 'starting: verifying the data directory, resolving addresses or contacting the other members';

/** Runs `start`, and reports on `/readyz` what it waits for. The HTTP port is free again afterwards. */
export async function reportingWaits<Node>(
  options: StartupOptions,
  start: (waits: StartupWaits) => Promise<Node>,
): Promise<Node> {
  const { clock, logger } = options;
  let joining: string | undefined;
  let waiting: string | undefined;
  let server: Promise<WaitingServer> | undefined;
  let hasEnded = false;
  const reason = (): string => waiting ?? joining ?? startingReason;
  const serve = (): void => {
    // A request to join can fail after the node was admitted.
    if (hasEnded) return;
    server ??= import('./waiting-server.ts').then((loaded) => loaded.startWaitingServer({ ...options, reason }));
  };
  const cancel = clock.after(slowStartMs, serve);
  try {
    return await start({
      onJoining(text) {
        joining = text;
        serve();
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
