/**
 * The entry point: `dist/main.js <command>`. It passes the command line a function that runs a node, so that other
 * commands do not load the node's modules.
 *
 * Exit codes: 0 stopped on request, 1 failed to start, 2 wrong usage or configuration, 70 bug, 74 disk failure, 128 + n
 * stopped immediately by signal n.
 */
import { runCommandLine, type NodeStart } from './cli/program.ts';
import { prepareForHangUp } from './cli/terminal/hang-up.ts';
import { onStopRequest } from './cli/terminal/stop-signals.ts';
import { checkStandardStreams } from './cli/terminal/write-failure.ts';
import { version } from './base/version.ts';
import { AssertionError } from './base/assert.ts';
import { limitBufferPool } from './base/buffer-pool.ts';
import { DuplicateCluster } from './storage/directory/duplicate-cluster.ts';
import { hostNames } from './base/host-names.ts';
import { lookUpIsolated } from './base/system-lookup.ts';
import { findRemovalNotice, NodeRemoved, removalAdvice } from './network/transport/removal-notice.ts';
import { reportingWaits, type StartupWaits } from './server/http/server/startup-waits.ts';
import type { Logger } from './base/logger.ts';
import type { Metrics } from './server/metrics/metrics.ts';
import type { StorageMeter } from './core/ports/meters.ts';
import type { Certificates } from './network/sockets/certificates.ts';
import { systemClock } from './server/node/clock.ts';
import { cpuTimes } from './server/node/cpu-times.ts';
import { fitToDescriptors } from './server/node/descriptor-budget.ts';
import type { NodeOptions, RunningNode } from './server/node/node.ts';
import { processFigures } from './server/node/process-figures.ts';

const exitCodes = { startFailed: 1, bug: 70, diskFailed: 74 } as const;

/** The time for the final disk writes, in addition to leadership transfer and draining. */
const closeTimeoutMs = 5000;

/** Set by `command.js` if it could not apply the settings of a node's process. */
const { flotillaLaunchNotice } = globalThis as { flotillaLaunchNotice?: string };

prepareForHangUp();
checkStandardStreams();
hostNames.use(lookUpIsolated);
await runCommandLine(process.argv.slice(2), async (start) => {
  limitBufferPool();
  const { fitToMemory } = await import('./server/node/cache-sizes.ts');
  const fitted = fitToDescriptors(start.config);
  const { config, notices } = fitToMemory(fitted.config);
  return runNode({ ...start, config, notices: [...start.notices, ...fitted.notices, ...notices] });
});

/** Runs until the process is asked to stop or the node cannot continue. */
async function runNode({ config, advertiseOrigins, setsLabels, servesDuplicate, notices }: NodeStart): Promise<void> {
  const nodeModule = import('./server/node/node.ts');
  const joinModule = import('./cli/cluster/join.ts');
  const ask =
    (waits: StartupWaits): NodeOptions['askToJoin'] =>
    async ({ own: { http, peer }, addresses, announced, isQuarantined }) => {
      const own = { ...config, http: { ...config.http, advertise: http }, peer: { ...config.peer, advertise: peer } };
      const onWaiting = (reason: string): void => {
        if (findRemovalNotice(reason)) return waits.onWaiting(removalAdvice(config.nodeId));
        logger.info(reason);
        waits.onJoining(reason);
      };
      waits.onEmpty(() => ({ members: [...addresses, ...(announced?.() ?? [])], quarantined: isQuarantined }));
      waits.onJoining(`waiting to join: a member must respond, and then reach this node at ${peer}`);
      const onRisk = (risk: string): void => logger.warn(risk);
      await (await joinModule).askToJoin({ config: own, addresses, announced, onWaiting, onRisk });
    };
  const startNode = (joinAt: readonly string[] | undefined): Promise<RunningNode> =>
    reportingWaits({ config, certificates, logger, clock: systemClock }, async (waits) =>
      (await nodeModule).startNode({
        config,
        advertiseOrigins,
        setsLabels,
        servesDuplicate,
        certificates,
        logger,
        auditLogger,
        joinAt,
        askToJoin: ask(waits),
        onWaiting: waits.onWaiting,
        meter,
        figures: processFigures({ version: version(), certificates, counters: () => metrics?.counters() }),
        activity: () => metrics && { ...metrics.activity(), cpu: cpuTimes() },
      }),
    );
  const { createLogger } = await import('./base/logger.ts');
  const logger = createLogger({ nodeId: config.nodeId, level: config.logLevel, pretty: process.stderr.isTTY });
  const auditLogger = createLogger({ nodeId: config.nodeId, level: 'info', pretty: process.stderr.isTTY });
  stopOnBugs(logger);
  // The metrics load while the node reads its disk. Counting earlier writes is not worth a slower start.
  let metrics: Metrics | undefined;
  const meter: StorageMeter = {
    batchBegun: (database, batch) => metrics?.storage.batchBegun(database, batch) ?? ((): void => undefined),
  };
  if (flotillaLaunchNotice !== undefined) logger.warn(flotillaLaunchNotice);
  for (const notice of notices) logger.warn(notice);
  void joinModule.then(({ warnOfBadJoinToken }) => warnOfBadJoinToken(config, (problem) => logger.warn(problem)));
  // Until the node serves, there is nothing to finish: everything that it has acknowledged is on disk.
  let stopServing = (): Promise<void> => Promise.resolve();
  const stopGracefully = (exitCode: number): void => {
    const { drainIdleMs, drainTimeoutMs } = config.limits;
    // Clients are drained first, then peers.
    const timeoutMs = config.raft.handOverTimeoutMs + drainIdleMs + 2 * drainTimeoutMs + closeTimeoutMs;
    closeWithin(timeoutMs, stopServing(), { logger, exitCode });
  };
  onStopRequest({
    stop: (reason) => {
      logger.info({ reason }, 'stopping');
      stopGracefully(0);
    },
    stopAtOnce: (exitCode) => process.exit(exitCode),
  });
  const certificates = await openCertificates(config, logger).catch(exitForFailedStart);
  let joinAt = config.bootstrap === undefined ? (config.join ?? []) : undefined;
  for (let hasPrintedReady = false; ;) {
    const starting = startNode(joinAt);
    // The modules load while the node reads its disk. A failed start is handled below.
    starting.catch(() => undefined);
    const [{ startHttp }, { Metrics }] = await Promise.all([
      import('./server/http/server/server.ts'),
      import('./server/metrics/metrics.ts'),
    ]);
    const counted = (metrics ??= new Metrics(config.metrics, certificates));
    const node = await starting.catch(exitForFailedStart);
    counted.followNode(() => node.readings());
    const http = await startHttp({ ...node.services, config, certificates, logger, metrics: counted }).catch(
      exitForFailedStart,
    );
    const leave = async (): Promise<void> => {
      await node.handOver();
      await http.close(config.limits.drainTimeoutMs);
      await node.close();
    };
    // The node is closed once, by a stop request or a quarantine, whichever comes first.
    const ending: { ended?: Promise<void> } = {};
    stopServing = () => (ending.ended ??= leave());
    // Nothing has failed yet, so shut down cleanly. A failure during the shutdown still exits at once.
    void node.full.then((reason) => {
      logger.fatal({ err: reason }, `stopping the node: ${reason.message}`);
      stopGracefully(exitCodes.diskFailed);
    });
    let failure = await Promise.race([node.ready, node.failed]);
    if (failure === undefined) {
      if (!hasPrintedReady) process.stdout.write(`ready nodeId=${config.nodeId} http=${node.advertised.http}\n`);
      hasPrintedReady = true;
      failure = await node.failed;
    } else if (!endsService(failure) && node.rejoinAddresses(failure) === undefined) {
      // Before the node is ready, a failure counts as a failed start, such as an initial member of another cluster.
      exitForFailedStart(failure);
    }
    if (endsService(failure)) {
      // The next start finds the cause in the data directory, and serves only the health checks.
      await (ending.ended ??= http.close(config.limits.drainTimeoutMs).then(() => node.close()));
      continue;
    }
    joinAt = node.rejoinAddresses(failure);
    if (joinAt === undefined) exitOnFailure(failure, logger);
    logger.error({ reason: failure.message }, 'stopped serving from this data directory; rejoining the cluster');
    // The node has halted, so there is no point in draining requests.
    ending.ended ??= http.close(0).then(() => node.close());
    await within(config.limits.drainTimeoutMs + closeTimeoutMs, ending.ended).catch(() =>
      exitOnFailure(failure, logger),
    );
  }
}

/** Whether the node stays alive but serves no more. If it exited, its supervisor would restart it forever. */
function endsService(failure: Error): boolean {
  return failure instanceof NodeRemoved || failure instanceof DuplicateCluster;
}

/** Runs before the data directory is opened, so that a bad file changes nothing. Undefined without TLS. */
async function openCertificates(config: NodeStart['config'], logger: Logger): Promise<Certificates | undefined> {
  if (config.tls.http === 'off' && config.tls.peer === 'off') return undefined;
  const { Certificates } = await import('./network/sockets/certificates.ts');
  return Certificates.open({ config, clock: systemClock, logger });
}

/** Prints one line. Only a bug gets a stack trace, because its message alone would not locate it. */
function exitForFailedStart(error: unknown): never {
  const isBug = error instanceof AssertionError || error instanceof TypeError || error instanceof ReferenceError;
  const message = error instanceof Error ? error.message.replaceAll(/\s+/g, ' ') : String(error);
  process.stderr.write(`flotilla: ${isBug ? (error.stack ?? message) : message}\n`);
  process.exit(isBug ? exitCodes.bug : exitCodes.startFailed);
}

function closeWithin(
  timeoutMs: number,
  closed: Promise<void>,
  { logger, exitCode }: { readonly logger: Logger; readonly exitCode: number },
): void {
  const timer = setTimeout(() => {
    logger.error({ timeoutMs }, 'shutdown timed out; exiting. Acknowledged writes are not affected');
    process.exit(exitCodes.startFailed);
  }, timeoutMs);
  closed.then(
    () => process.exit(exitCode),
    (error: unknown) => {
      logger.error({ err: error }, 'shutdown failed');
      process.exit(exitCodes.diskFailed);
    },
  );
  timer.unref();
}

/** Exits without draining, because a failed node must not send any more responses. */
function exitOnFailure(error: Error, logger: Logger): never {
  logger.fatal({ err: error }, `stopping the node: ${error.message}`);
  process.exit(exitCodes.diskFailed);
}

async function within(timeoutMs: number, work: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const tooLate = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after ${timeoutMs} ms`)), timeoutMs);
  });
  await Promise.race([work, tooLate]).finally(() => clearTimeout(timer));
}

/** An uncaught error is a bug, and a process in an unknown state must not vote or respond. */
function stopOnBugs(logger: Logger): void {
  const stop = (error: unknown): void => {
    logger.fatal({ err: error }, 'stopping on an unexpected error');
    process.exit(exitCodes.bug);
  };
  process.on('uncaughtException', stop);
  process.on('unhandledRejection', stop);
}
