/** Starts the node of an embedded store: the parts that `main.ts` combines, without listeners. */
import type { Socket } from 'node:net';
import { debuglog } from 'node:util';
import { sleep } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import { version } from '../base/version.ts';
import { Metrics } from '../server/metrics/metrics.ts';
import { systemClock } from '../server/node/clock.ts';
import { startNode, type RunningNode } from '../server/node/node.ts';
import { processFigures } from '../server/node/process-figures.ts';
import { embeddedConfig } from './config.ts';
import { claimDirectory, keepPrivate } from './directory.ts';
import type { ThreadData } from './messages.ts';

export interface EmbeddedNode {
  /** Every partition has a leader, and every feature is enabled. */
  readonly ready: Promise<void>;
  /** Resolves when the node must stop. */
  readonly failed: Promise<Error>;
  accept(socket: Socket): void;
  close(): Promise<void>;
}

/** A sole voter needs one disk write to lead. This only keeps `open` from hanging on a partition that cannot start. */
const readyTimeoutMs = 60_000;

/** If it rejects, the end of the thread releases the directory. */
export async function startEmbeddedNode({ directory, isTemporary }: ThreadData): Promise<EmbeddedNode> {
  const claimed = await claimDirectory(directory);
  const config = embeddedConfig({ dataDir: claimed.path, isTemporary });
  const logger = await loggerOf(config.nodeId);
  const metrics = new Metrics(config.metrics);
  const starting = startNode({
    config,
    isStandalone: true,
    dataDirAlias: directory,
    advertiseOrigins: { http: 'derived', peer: 'derived' },
    logger,
    auditLogger: logger,
    joinAt: undefined,
    askToJoin: () => Promise.reject(new Error('an embedded store joins no cluster')),
    onWaiting: (reason) => logger.warn(reason),
    meter: metrics.storage,
    figures: processFigures({ version: version(), certificates: undefined, counters: () => metrics.counters() }),
    activity: () => metrics.activity(),
  });
  // The HTTP server loads while the node waits for its disk.
  const [node, { serveConnections }] = await Promise.all([starting, import('../server/http/server/server.ts')]);
  keepPrivate(claimed.path);
  return {
    ready: Promise.race([node.ready.then(() => finalizeUpgrade(node)), failWhenOverdue(node)]),
    failed: Promise.race([node.failed, node.full]),
    accept: serveConnections({ ...node.services, config, logger, metrics }),
    async close() {
      await node.close();
      await claimed.release();
    },
  };
}

/** No other node has to be upgraded first, and there is no operator to run `flotilla upgrade finalize`. */
async function finalizeUpgrade({ admin }: RunningNode): Promise<void> {
  if ((await admin.upgradeStatus()).state === 'finalized') return;
  const outcome = await admin.finalizeUpgrade(admin.nowMs() + readyTimeoutMs);
  if (outcome.type !== 'finalized') throw new Error(`the upgrade of its data did not finish: ${outcome.detail}`);
}

async function failWhenOverdue({ admin }: RunningNode): Promise<never> {
  await sleep(systemClock, readyTimeoutMs);
  throw new Error(`it is not ready after ${readyTimeoutMs} ms: ${admin.readiness().reasons.join('; ')}`);
}

/** Silent, unless `NODE_DEBUG=flotilla` asks for the log on stderr. */
async function loggerOf(nodeId: string): Promise<Logger> {
  const ignore = (): void => undefined;
  if (!debuglog('flotilla').enabled) return { debug: ignore, info: ignore, warn: ignore, error: ignore, fatal: ignore };
  return (await import('../base/logger.ts')).createLogger({ nodeId, level: 'info', pretty: false });
}
