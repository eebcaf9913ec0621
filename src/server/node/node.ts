/**
 * Starts one node on a real machine: its data directory, LevelDB, TCP and the machine's clocks. What a real node shares
 * with a simulated one is in `composition.ts`, and `main.ts` puts the HTTP server on top.
 *
 * A node must not vote or acknowledge anything until it knows that its directory is its own, intact and current. So
 * `startOn` takes these steps in order:
 *
 * 1. It locks the directory, and durably raises its start count.
 * 2. It opens storage, which verifies the log and the state. No peer has seen this start yet.
 * 3. It asks its peers whether they have seen a later start (`lifecycle/stale-copy.ts`).
 * 4. Unless it is an initial or a current member, it waits until its join is approved (`lifecycle/join-phase.ts`).
 * 5. It composes the node, whose replicas then start.
 *
 * A directory that proves corrupt or stale is quarantined, and the node starts again with an empty one, provided that
 * other members can rebuild it (`startOrQuarantine`). A node that was removed, or whose cluster duplicates an older one,
 * starts no replica. Once the node runs, a fatal error is reported to its owner, which stops it.
 */
import { randomBytes } from 'node:crypto';
import { assert } from '../../base/assert.ts';
import { DuplicateCluster } from '../../storage/directory/duplicate-cluster.ts';
import { floorLevel, supportedLevel } from '../../core/feature-levels.ts';
import { NodeRemoved, removalAdvice } from '../../network/transport/removal-notice.ts';
import { canonicalSerial } from '../../base/serial-numbers.ts';
import type { AdvertiseOrigins, Config } from '../../config/config.ts';
import { dialList } from '../../cluster/addresses/dial-list.ts';
import type { NodeAddresses } from '../../cluster/map/descriptors.ts';
import type { SplitDelay } from '../../cluster/controller/splits/partitioning.ts';
import { storedMap } from '../../cluster/map/stored-map.ts';
import type { Logger } from '../../base/logger.ts';
import type { Certificates } from '../../network/sockets/certificates.ts';
import type { Admin } from '../service/admin.ts';
import type { Services } from '../service/services.ts';
import type { StorageMeter } from '../../core/ports/meters.ts';
import type { NodeReadings } from '../metrics/ports.ts';
import { LogDivergence } from '../../core/raft/divergence.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Storage } from '../../core/ports/storage.ts';
import { StorageCorruption } from '../../storage/corruption.ts';
import { hasPermit } from '../../storage/directory/bootstrap-permit.ts';
import { diskSpaceOf, checkSpaceToStart } from '../../storage/directory/disk-space.ts';
import { isLiveCopy, openIdentity, type Listeners, type OpenIdentity } from '../../storage/directory/identity.ts';
import { openKnownTokens } from '../../storage/directory/known-tokens.ts';
import { expectDatabases } from '../../storage/directory/layout.ts';
import { PinnedFile } from '../../storage/directory/pinned-file.ts';
import { openLevelStorage } from '../../storage/level-storage.ts';
import { openQuarantineStore } from '../../storage/directory/quarantine-store.ts';
import {
  forgetRebuild,
  readQuarantineMarker,
  writeQuarantineMarker,
  noteEmpty,
  rebuildNote,
  quarantineDirectory,
  type QuarantineMarker,
} from '../../storage/directory/quarantine-directory.ts';
import type { PeerTls } from '../../network/transport/peer-tls.ts';
import { duplicateAdvice, isMarkedDuplicate, markDuplicate } from '../../storage/directory/duplicate-marker.ts';
import { systemClock } from './clock.ts';
import type { ComposedNode } from './composition.ts';
import type { NodeParts, NodeTransport, TransportBinding } from './parts.ts';
import { ElectionLog } from './election-log.ts';
import {
  addressesOfOthers,
  DirectoryQuarantined,
  irreplaceable,
  rebuildSources,
} from './quarantine/quarantined-directory.ts';
import { advertisedAddresses, withListeners, type Advertised } from './lifecycle/advertised.ts';
import { createFailure } from './lifecycle/failure.ts';
import { clusterIdOf, isRemoved } from './lifecycle/exclusions.ts';
import type { OtherMember } from './lifecycle/other-clusters.ts';
import { reviewLabels } from './lifecycle/own-labels.ts';
import { canRebuild, findStaleCopy } from './lifecycle/stale-copy.ts';
import { checkStandalone, noPeers } from './lifecycle/standalone.ts';
import { logRecoveries } from './lifecycle/recoveries.ts';
import {
  needsBootstrapPermit,
  noteMembers,
  planJoin,
  reviewQuarantined,
  unquarantineCommand,
} from './lifecycle/rejoin.ts';
import { StorageWatch } from './disk/storage-watch.ts';
import { asError } from '../../base/errors.ts';
import { WriteAdmission } from '../../cluster/scheduler/write-admission.ts';
import { poolThreads } from '../../storage/leveldb/thread-pool.ts';

export interface NodeOptions {
  readonly config: Config;
  readonly advertiseOrigins: AdvertiseOrigins;
  /** Whether `config.labels` was given, rather than being the default. */
  readonly setsLabels?: boolean;
  readonly logger: Logger;
  /** Takes the audit log, which `logLevel` does not filter. */
  readonly auditLogger: Logger;
  /** Required unless `tls.peer` is off. */
  readonly certificates?: Certificates | undefined;
  /** HTTP addresses of members, through which a node with an empty directory joins. Undefined for an initial member. */
  readonly joinAt: readonly string[] | undefined;
  /** Asks the members to let this node join. It is listening. Rejects on a final refusal. */
  readonly askToJoin: (request: JoinRequest) => Promise<void>;
  /** A former member cannot start until its peers or an operator act. `reason` says what to do. */
  readonly onWaiting: (reason: string) => void;
  /** The node serves even if its cluster duplicates an older one, so that its keys can be exported. */
  readonly servesDuplicate?: boolean | undefined;
  /** See `lifecycle/standalone.ts`. */
  readonly isStandalone?: true;
  /** The directory keeps a feature level below `floorLevel`. Only for a standalone node. */
  readonly keepsLevel?: boolean;
  /** Postpones the copies of splits. Only an embedded store has one. */
  readonly splitDelay?: SplitDelay | undefined;
  /** The path by which a restart finds `config.dataDir`, if that is not the same. */
  readonly dataDirAlias?: string;
  readonly meter?: StorageMeter;
  readonly figures?: NodeParts['figures'];
  readonly activity?: NodeParts['activity'];
}

export interface JoinRequest {
  readonly own: NodeAddresses;
  /** The HTTP addresses of members, from the configuration and the data directory. */
  readonly addresses: readonly string[];
  /** Those of the members that have dialed this node since. Undefined if the node waits for an operator to add it. */
  readonly announced: (() => readonly string[]) | undefined;
  /** The node's earlier data is in a quarantined directory. */
  readonly isQuarantined: boolean;
}

export interface RunningNode {
  /** May differ from the `advertise` settings: see `lifecycle/advertised.ts`. */
  readonly advertised: NodeAddresses;
  readonly services: Services;
  /** Unlike `services.admin`, it needs no token. */
  readonly admin: Admin;
  /** For the owner of a standalone node, which counts the time that it was stopped and ends leases. */
  readonly internals: Pick<ComposedNode, 'servicePorts' | 'reaper' | 'replica'> & {
    readonly identity: Pick<OpenIdentity, 'clockMark' | 'saveClockMark'>;
  };
  readings(): NodeReadings;
  /** Every partition hosted here knows its leader. */
  readonly ready: Promise<void>;
  /** Resolves when the node must stop for a disk failure, corruption or a broken invariant. It has halted by then. */
  readonly failed: Promise<Error>;
  /** If another `startNode` can recover from the failure by rejoining without data, the addresses to join at. */
  rejoinAddresses(error: Error): readonly string[] | undefined;
  /** Resolves when the disk is nearly full. Nothing has failed yet, so the node can still shut down cleanly. */
  readonly full: Promise<Error>;
  handOver(): Promise<void>;
  /** Responds to waiting requests, flushes pending writes and closes. */
  close(): Promise<void>;
}

/**
 * Opens the data directory, listens for peers and starts the node. Resolves before the cluster is bootstrapped or has
 * leaders: see `ready`. A corrupt or stale directory is quarantined, and the node rejoins empty
 * (`quarantine/quarantined-directory.ts`). Rejects with a one-line message if the directory or a port cannot be used.
 * Never settles for a removed node, or for one of a duplicate cluster.
 */
export function startNode(options: NodeOptions): Promise<RunningNode> {
  return startOrQuarantine(options, { listeners: [] });
}

/** The state that a new data directory takes over from the quarantined one. */
interface Inherited {
  listeners: readonly Listeners[];
}

async function startOrQuarantine(options: NodeOptions, inherited: Inherited): Promise<RunningNode> {
  const { config, logger } = options;
  try {
    return await startOn(options, inherited);
  } catch (error) {
    if (!(error instanceof DirectoryQuarantined)) throw error;
    const { marker, joinAt } = error;
    if (joinAt.length === 0 || options.isStandalone) {
      throw new Error(irreplaceable(config.dataDir, marker), { cause: error });
    }
    // If the move fails, the peer that proved the directory stale may be down at the next start.
    if (marker.kind === 'old copy') mark(config.dataDir, marker, logger);
    const { setAsideMax } = config.storage;
    const { movedTo } = await quarantineDirectory(config.dataDir, {
      marker,
      wallMs: systemClock.wallMs(),
      setAsideMax,
      joinAt,
    });
    logger.error(
      { reason: marker.reason, movedTo },
      `quarantined the ${marker.kind === 'damaged' ? 'corrupt' : 'stale'} data directory; rejoining the cluster`,
    );
    return startOrQuarantine({ ...options, joinAt }, inherited);
  }
}

async function startOn(options: NodeOptions, inherited: Inherited): Promise<RunningNode> {
  const { config, logger, joinAt, setsLabels = false } = options;
  const clock = systemClock;
  const random = Math.random;
  const opened: { identity?: OpenIdentity; storage?: Storage } = {};
  // Lost files cause other errors too. Taking one for corruption would quarantine whatever is at the path now.
  const failure = createFailure((error) => lossOf(opened.identity) ?? error);
  const full = createFailure();
  const nodeId = config.nodeId as NodeId;
  const disk = diskSpaceOf(config.dataDir);
  await checkSpaceToStart(disk, { directory: config.dataDir, freeBytesStop: config.storage.diskFreeBytesStop });
  const quarantineError = (marker: QuarantineMarker): DirectoryQuarantined =>
    new DirectoryQuarantined(marker, rebuildSources({ config, identity: opened.identity, joinAt }));
  const admission = new WriteAdmission({ limits: config.limits, now: () => clock.monotonicMs() });
  const watch = new StorageWatch({ dataDir: config.dataDir, clock });
  try {
    const identity = await openIdentity({
      directory: config.dataDir,
      nodeId,
      clusterName: config.clusterName,
      logStore: config.storage.logStore,
      keepsClockMark: options.isStandalone,
      levelMin: options.keepsLevel === true ? undefined : floorLevel,
    });
    opened.identity = identity;
    if (options.isStandalone) checkStandalone(config.dataDir, identity);
    const isNew = identity.identity().formation.phase !== 'formed';
    // Before it is a member, a node may have tried ports that were never its own.
    const earlier = isNew ? inherited.listeners : identity.listeners();
    inherited.listeners = withListeners(earlier, config);
    logRecoveries(config.dataDir, logger, identity.authPromised());
    const marked = readQuarantineMarker(config.dataDir);
    if (marked !== undefined) throw quarantineError(marked);
    if (!isNew) expectDatabases(config.dataDir);
    identity.saveListeners(inherited.listeners);
    const quarantineStore = openQuarantineStore(config.dataDir, () => identity.checkFilesSync());
    const opening = openLevelStorage({
      directory: config.dataDir,
      config: config.storage,
      startCount: identity.identity().startCount,
      snapshotResumeMs: config.snapshots.resumeMs,
      onFailure: failure.report,
      logger,
      meter: meterOf(admission, watch, options.meter),
    });
    // The modules load while the disk is read. A failure to open is handled below.
    opening.catch(() => undefined);
    const [{ composeNode, EmptiedDirectory }, { startTransport }] = await Promise.all([
      import('./composition.ts'),
      import('../../network/transport/tcp-transport.ts'),
    ]);
    const tls = peerTlsOf(options);
    const listen = (binding: TransportBinding): Promise<NodeTransport> =>
      options.isStandalone
        ? Promise.resolve(noPeers)
        : startTransport({ ...binding, listen: config.peer, config: config.transport, tls, clock, random, logger });
    // Storage opens before any connection, so no peer sees a start that fails on a corrupt disk.
    const storage = await opening;
    opened.storage = storage;
    // A standalone node has no port at which the original's clients could reach it.
    const stopsIfDuplicate = options.servesDuplicate !== true && options.isStandalone !== true;
    if (stopsIfDuplicate && isMarkedDuplicate(config.dataDir, clusterIdOf(identity)))
      return await stayStopped(options, storage, duplicateAdvice(config.dataDir));
    const stale = await checkStale(options, { identity, listen });
    if (stale !== undefined) throw quarantineError(stale);
    if (isRemoved(storedMap(identity), identity)) return await stayStopped(options, storage, removalAdvice(nodeId));
    await joinIfNeeded(options, { identity, storage, listen });
    reviewQuarantined(config.dataDir, identity, logger);
    const { addresses: advertised, warnings } = advertisedOf(options, identity);
    for (const warning of warnings) logger.warn(warning);
    const map = storedMap(identity);
    const labels = reviewLabels({ config, setsLabels, isNew, stored: identity.labels(), map, logger });
    identity.markRunning(labels);
    const elections = new ElectionLog({ logger, clock });
    const alias = options.dataDirAlias === undefined ? undefined : new PinnedFile(options.dataDirAlias);
    const checkFiles = async (): Promise<void> => {
      await identity.checkFiles();
      await alias?.check();
      await storage.checkFiles();
    };
    watch.start(checkFiles, (error) => storage.fail(error));
    const isInPlace = (): boolean => lossOf(identity) === undefined;
    const node = await composeNode({
      config,
      advertised: { ...advertised, labelEdits: labels.edits },
      logger,
      auditLogger: options.auditLogger,
      clock,
      random,
      // `setImmediate` runs after this iteration's socket reads, so one turn sees everything that has arrived.
      schedule: (turn) => void setImmediate(turn),
      supportedLevel,
      isEmbedded: options.isStandalone,
      splitDelay: options.splitDelay,
      identity,
      storage,
      disk,
      compactionCycle: storage.compactionCycle,
      figures: () => {
        const measured = options.figures?.();
        return measured && { ...measured, storage: storage.capacity(), diskReads: storage.diskReads() };
      },
      activity: options.activity,
      onElection: (partition, leader) => elections.record(partition, leader),
      admission,
      threads: poolThreads(),
      diskStall: () => watch.stall(),
      onDiskChange: (isLow) => storage.saveSpace(isLow),
      onDiskFull: full.report,
      startTransport: listen,
      drawClusterId: () => randomBytes(16).toString('hex'),
      hasBootstrapPermit: needsBootstrapPermit(config)
        ? () => hasPermit(config.dataDir, identity.identity().nonce)
        : undefined,
      onFailure: failure.report,
      quarantineStore,
      knownTokens: openKnownTokens(config.dataDir, logger, isInPlace),
      rebuild: rebuildNote(config.dataDir),
      onSuperseded: () =>
        failure.report(quarantineError({ kind: 'old copy', reason: 'the cluster has replaced its replicas' })),
      onRemoved: () => failure.report(new NodeRemoved(removalAdvice(nodeId))),
      onDuplicate: stopsIfDuplicate
        ? (original) => failure.report(recordDuplicate(options, identity, original))
        : undefined,
      ownSerial: tls && (() => canonicalSerial(tls.certificates.current.certificate.serialNumber)),
      onRebuilt: () => {
        if (isInPlace()) forgetRebuild(config.dataDir);
      },
    });
    let isMarked = false;
    failure.onReport((error) => {
      node.halt();
      elections.flush();
      const marker = quarantineCauseOf(error);
      // The only copy of the data is never quarantined.
      if (marker === undefined || rebuildSources({ config, identity, joinAt }).length === 0) return;
      isMarked = mark(config.dataDir, marker, logger);
    });
    return {
      advertised,
      services: node.services,
      admin: node.admin,
      internals: {
        servicePorts: node.servicePorts,
        reaper: node.reaper,
        replica: (partition) => node.replica(partition),
        identity,
      },
      readings: () => node.readings(),
      ready: node.ready,
      failed: failure.failed,
      full: full.failed,
      rejoinAddresses: (error) => {
        const addresses = addressesOfOthers({ config, identity, joinAt });
        // A sole initial member knows no other, until the member that dials it announces its address.
        return error instanceof EmptiedDirectory || (isMarked && addresses.length > 0) ? addresses : undefined;
      },
      handOver: () => node.handOver(),
      async close() {
        await node.close();
        elections.flush();
        watch.stop();
        await storage.close();
        recordCleanStop(identity, logger);
        await identity.close();
      },
    };
  } catch (error) {
    const thrown =
      error instanceof StorageCorruption
        ? quarantineError({ kind: 'damaged', reason: error.message, atStartup: true })
        : error;
    watch.stop();
    await opened.storage?.close();
    await opened.identity?.close();
    throw thrown;
  }
}

/** Waits to be stopped. If the process exited instead, its supervisor would restart it forever. */
async function stayStopped({ onWaiting }: NodeOptions, storage: Storage, advice: string): Promise<never> {
  await storage.close();
  onWaiting(advice);
  return new Promise(() => undefined);
}

/** Returns the failure with which the node stops. Without its marker it must exit, or it would at once serve again. */
function recordDuplicate({ config, logger }: NodeOptions, identity: OpenIdentity, original: OtherMember): Error {
  logger.error({ peer: original.nodeId, clusterId: original.clusterId }, 'this cluster duplicates an older one');
  try {
    identity.checkFilesSync();
    markDuplicate(config.dataDir, clusterIdOf(identity), original);
    return new DuplicateCluster(duplicateAdvice(config.dataDir));
  } catch (error) {
    return asError(error);
  }
}

function advertisedOf({ config, advertiseOrigins: origins }: NodeOptions, identity: OpenIdentity): Advertised {
  const recorded = storedMap(identity)?.recorded(config.nodeId as NodeId);
  return advertisedAddresses({ config, origins, listeners: identity.listeners(), recorded });
}

function peerTlsOf({ config, certificates }: NodeOptions): PeerTls | undefined {
  if (config.tls.peer === 'off') return undefined;
  assert(certificates !== undefined, 'a node with TLS has loaded its certificate');
  return { mode: config.tls.peer, certificates };
}

interface Starting {
  readonly identity: OpenIdentity;
  readonly storage: Storage;
  readonly listen: (binding: TransportBinding) => Promise<NodeTransport>;
}

async function checkStale(
  { config, logger, onWaiting }: NodeOptions,
  { identity, listen }: Omit<Starting, 'storage'>,
): Promise<QuarantineMarker | undefined> {
  const { dataDir, limits } = config;
  const map = storedMap(identity);
  const members = map === undefined ? [] : dialList(map, config).filter(({ nodeId }) => nodeId !== config.nodeId);
  const waitsFor = (peers: readonly NodeId[]): void =>
    onWaiting(
      `waiting for ${peers.join(', ')}: the data directory was copied from a node that had not stopped cleanly, so it ` +
        'may lack acknowledged writes. Start those nodes, and list any that have moved in peer.addresses. If the original never ran after the copy was taken, you can ' +
        `instead stop this node and run "${unquarantineCommand(dataDir)} --unsafe"`,
    );
  const reason = await findStaleCopy({
    identity,
    map,
    members,
    lastRun: identity.lastRun(),
    liveCopy: isLiveCopy(dataDir) ? { canRebuild: canRebuild(identity), onWaiting: waitsFor } : undefined,
    startTransport: listen,
    clock: systemClock,
    limits,
    logger,
  });
  return reason === undefined ? undefined : { kind: 'old copy', reason };
}

async function joinIfNeeded(options: NodeOptions, { identity, storage, listen }: Starting): Promise<void> {
  const { config, logger, joinAt } = options;
  const plan = planJoin({ config, identity, joinAt });
  if (plan === undefined) return;
  const { addresses, advice, isQuarantined } = plan;
  noteEmpty(config.dataDir, systemClock.wallMs(), advice === undefined ? undefined : addresses);
  if (advice !== undefined) options.onWaiting(advice);
  const { awaitJoinApproval } = await import('./lifecycle/join-phase.ts');
  let announced: readonly string[] = [];
  const request = {
    own: advertisedOf(options, identity).addresses,
    addresses,
    announced: advice === undefined && addresses.length === 0 ? undefined : () => announced,
    isQuarantined,
  };
  await awaitJoinApproval({
    config,
    supportedLevel,
    identity,
    storage,
    disk: diskSpaceOf(config.dataDir),
    startTransport: listen,
    clock: systemClock,
    logger,
    onListening: () => options.askToJoin(request),
    onAnnounced: (members) => {
      announced = members.filter((address) => !addresses.includes(address));
      if (advice !== undefined && announced.length > 0) noteMembers(config.dataDir, [...addresses, ...announced]);
    },
  });
}

/** The failures of a running node that call for quarantine. After any other, the node exits and its data stays. */
function quarantineCauseOf(error: Error): QuarantineMarker | undefined {
  if (error instanceof DirectoryQuarantined) return error.marker;
  // Rebuilding only a diverged replica would delete what may be the last copy of acknowledged writes.
  const isCorrupt = error instanceof StorageCorruption || error instanceof LogDivergence;
  return isCorrupt ? { kind: 'damaged', reason: error.message } : undefined;
}

/** Without the record the stop counts as a crash, which is safe. */
function recordCleanStop(identity: OpenIdentity, logger: Logger): void {
  try {
    identity.markStopped();
  } catch (error) {
    logger.warn({ err: error }, 'cannot record the clean shutdown');
  }
}

/** Undefined if the data directory and its identity are in place. */
function lossOf(identity: OpenIdentity | undefined): Error | undefined {
  try {
    identity?.checkFilesSync();
    return undefined;
  } catch (error) {
    return asError(error);
  }
}

/** Reports batches to `meter`, to write admission and to the watch. */
function meterOf(admission: WriteAdmission, watch: StorageWatch, meter: StorageMeter | undefined): StorageMeter {
  return {
    batchBegun(database, batch) {
      const counted = meter?.batchBegun(database, batch);
      const flushed = database === 'log' ? admission.flushBegun() : undefined;
      watch.begun(database);
      return () => {
        watch.ended(database);
        counted?.();
        flushed?.();
      };
    },
  };
}

/** Writes the quarantine marker for the next start. Returns false if that fails, in which case the node must exit. */
function mark(directory: string, marker: QuarantineMarker, logger: Logger): boolean {
  try {
    writeQuarantineMarker(directory, marker);
    return true;
  } catch (error) {
    logger.error({ err: error }, 'cannot write the quarantine marker; check the disk before restarting this node');
    return false;
  }
}
