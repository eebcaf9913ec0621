/** Opens a stopped survivor's data directory, to survey it and to apply a forced recovery. */
import fs from 'node:fs';
import os from 'node:os';
import { asError } from '../../base/errors.ts';
import { defaults } from '../../config/config.ts';
import { encodeMapChange, givenUpNonce, baseStartCount, metadataPartition } from '../../cluster/map/records.ts';
import { encodeConfiguration } from '../../core/raft/configuration.ts';
import { EntryKind, type Entry } from '../../core/raft/types.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import { DataDirectoryError } from '../../storage/directory/data-directory.ts';
import { openIdentity, ownerOf, type OpenIdentity } from '../../storage/directory/identity.ts';
import { openLevelStorage } from '../../storage/level-storage.ts';
import {
  appendAudit,
  auditFile,
  unfinishedRecovery,
  type AuditedPartition,
  type RecoveryBegun,
} from '../../storage/directory/recovery-audit.ts';
import type { OfflineStorage, GroupRecovery } from '../../storage/forced-recovery.ts';
import { openQuarantineStore } from '../../storage/directory/quarantine-store.ts';
import { readQuarantineMarker } from '../../storage/directory/quarantine-directory.ts';
import type { ClusterRecoveryPlan } from './decide.ts';
import { surveyOf, type SurvivorInventory, type SurveyedReplica } from './survey.ts';
import { votersOf, type RecoveredReplica, type RecoveryDecision } from './verdicts.ts';

export interface Survivor {
  readonly survey: SurvivorInventory;
  /** The node has promised to require tokens. Recovery leaves that as it is. */
  readonly requiresTokens: boolean;
  /** A recovery that was interrupted after its log batch. One that was interrupted earlier has changed nothing. */
  readonly unfinished: RecoveryBegun | undefined;
  /** Recovers this node's partitions and fences the lost nodes. Returns the path of the audit file. */
  recover(decision: ClusterRecoveryPlan, confirmed: RecoveryBegun['confirmed']): Promise<string>;
  /** Completes a recovery whose log batch is durable. Returns the path of the audit file. */
  finish(begun: RecoveryBegun): string;
  /** Releases the directory lock. */
  close(): Promise<void>;
}

export type OpenSurvivorResult =
  | { readonly type: 'opened'; readonly survivor: Survivor }
  /** `problem` is a message for the operator. No data was changed. */
  | { readonly type: 'refused'; readonly problem: string };

/** Locks the directory and runs the startup checks, which counts as a node start. Rejects with a StorageCorruption. */
export async function openSurvivor(directory: string): Promise<OpenSurvivorResult> {
  const owner = fs.existsSync(directory) ? ownerOf(directory) : undefined;
  if (owner === undefined) return { type: 'refused', problem: `${directory} contains no Flotilla data` };
  let identity: OpenIdentity;
  try {
    identity = await openIdentity({ directory, nodeId: owner.nodeId, clusterName: owner.clusterName });
  } catch (error) {
    if (!(error instanceof DataDirectoryError)) throw error;
    const hint = error.code === 'locked' ? ': stop the node first' : '';
    return { type: 'refused', problem: `${error.message}${hint}` };
  }
  const open: { close(): Promise<void> }[] = [identity];
  try {
    const marker = readQuarantineMarker(directory);
    if (marker !== undefined)
      return { type: 'refused', problem: `${directory} is marked for quarantine: ${marker.reason}` };
    const disk = await openDisk(directory, identity);
    open.unshift(disk.storage);
    const survey = await surveyOf({ identity, storage: disk.storage, quarantine: openQuarantineStore(directory) });
    if (!('refused' in survey)) {
      open.splice(0);
      return { type: 'opened', survivor: new StoppedNode({ directory, identity, disk, survey }) };
    }
    return { type: 'refused', problem: survey.refused };
  } finally {
    for (const one of open) await one.close();
  }
}

interface Disk {
  readonly storage: OfflineStorage;
  /** Rejects when a batch can't be made durable. */
  readonly failed: Promise<never>;
}

async function openDisk(directory: string, identity: OpenIdentity): Promise<Disk> {
  const { promise: failed, reject } = Promise.withResolvers<never>();
  const fail = (error: unknown): void => reject(asError(error));
  // Only writers await this. Without a write, the failure does not matter.
  failed.catch(() => undefined);
  const { startCount } = identity.identity();
  const storage = await openLevelStorage({ directory, config: defaults.storage, startCount, onFailure: fail });
  return { storage, failed };
}

class StoppedNode implements Survivor {
  readonly survey: SurvivorInventory;
  readonly requiresTokens: boolean;
  readonly unfinished: Survivor['unfinished'];
  readonly #directory: string;
  readonly #identity: OpenIdentity;
  #disk: Disk;

  constructor(parts: {
    readonly directory: string;
    readonly identity: OpenIdentity;
    readonly disk: Disk;
    readonly survey: SurvivorInventory;
  }) {
    this.survey = parts.survey;
    this.requiresTokens = parts.identity.authPromised();
    this.#directory = parts.directory;
    this.#identity = parts.identity;
    this.#disk = parts.disk;
    const begun = unfinishedRecovery(parts.directory);
    const isCommitted = begun !== undefined && begun.partitions.length > 0 && isStored(begun, parts.survey.replicas);
    this.unfinished = isCommitted ? begun : undefined;
  }

  /**
   * The steps, in order: audit the start, write one log batch, store the map, fence the lost nodes, audit the
   * completion. The batch is the commit point. A crash before it changes nothing; after it, `finish` performs the
   * last two steps.
   */
  async recover(decision: ClusterRecoveryPlan, confirmed: RecoveryBegun['confirmed']): Promise<string> {
    const own = decision.beginnings.filter(({ nodeId }) => nodeId === this.survey.nodeId);
    const begun = this.#begun(decision, confirmed);
    appendAudit(this.#directory, begun);
    if (own.length > 0) {
      const { storage, failed } = this.#disk;
      // Opening the storage resumed any unfinished replica deletions. Wait for them.
      while (own.some(({ partition }) => storage.dead(partition).remains)) await Promise.race([pause(), failed]);
      await Promise.race([storage.forceRecovery(own.map((beginning) => groupRecoveryOf(beginning, decision))), failed]);
      await this.#reopen(begun);
    }
    this.#identity.saveMap(encodeMapChange(decision.map));
    return this.finish(begun);
  }

  finish({ lost, decision }: RecoveryBegun): string {
    // Fence the lost nodes. One that returns with its old data learns that it is stale before it takes part in any
    // group (`server/node/lifecycle/stale-copy.ts`).
    for (const { nodeId, stay } of lost) {
      const startCount = baseStartCount(stay + 1);
      const seen = this.#identity.peer(nodeId as NodeId);
      if (seen !== undefined && seen.startCount > startCount) continue;
      this.#identity.savePeer(nodeId as NodeId, { startCount, nonce: givenUpNonce });
    }
    // The operator chose this directory, so the node must not wait for the lost nodes to vouch for a copy.
    this.#identity.markStopped();
    appendAudit(this.#directory, { event: 'done', at: new Date().toISOString(), decision });
    return auditFile(this.#directory);
  }

  async close(): Promise<void> {
    await this.#disk.storage.close();
    await this.#identity.close();
  }

  /** Reopens the storage to verify what the node will find at its next start. */
  async #reopen(begun: RecoveryBegun): Promise<void> {
    await this.#disk.storage.close();
    this.#disk = await openDisk(this.#directory, this.#identity);
    const survey = await surveyOf({
      identity: this.#identity,
      storage: this.#disk.storage,
      quarantine: openQuarantineStore(this.#directory),
    });
    if ('refused' in survey || !isStored(begun, survey.replicas)) {
      throw new Error('the recovered partitions could not be read back: check the disk');
    }
  }

  #begun(decision: ClusterRecoveryPlan, confirmed: RecoveryBegun['confirmed']): RecoveryBegun {
    const { nodeId, clusterName, clusterId } = this.survey;
    return {
      event: 'begun',
      at: new Date().toISOString(),
      decision: decision.name,
      cluster: clusterName,
      clusterId,
      node: nodeId,
      user: userName(),
      host: os.hostname(),
      confirmed,
      lost: decision.lost,
      partitions: decision.verdicts.flatMap((verdict) => auditOf(verdict, nodeId)),
    };
  }
}

/** A container may run under a user id that has no name, for which `userInfo` throws. */
function userName(): string {
  try {
    return os.userInfo().username;
  } catch {
    return `uid ${process.geteuid?.() ?? 'unknown'}`;
  }
}

const deletionPollMs = 20;

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, deletionPollMs));
}

export function isStored({ partitions }: RecoveryBegun, replicas: readonly SurveyedReplica[]): boolean {
  return partitions.every(({ partition, to }) =>
    replicas.some((replica) => replica.partition === partition && replica.replicaId === to.replicaId),
  );
}

function auditOf(verdict: RecoveryDecision, self: NodeId): readonly AuditedPartition[] {
  if (!('beginning' in verdict) || verdict.beginning.nodeId !== self) return [];
  const { partition, beginning, held } = verdict;
  const { replicaId, incarnation, term, index } = beginning;
  const from = verdict.type === 'recover' ? verdict.from.replica : undefined;
  return [
    {
      partition,
      from: from && {
        replicaId: from.replicaId,
        term: from.currentTerm,
        lastIndex: from.lastIndex,
        lastTerm: from.lastTerm,
        appliedIndex: from.appliedIndex,
        keys: from.keys,
        bytes: from.bytes,
        voters: votersOf(from),
      },
      to: { replicaId, incarnation, term, index },
      givenUp: held
        .filter(({ nodeId }) => nodeId !== self)
        .map(({ nodeId, replica: { replicaId: id, lastIndex, lastTerm } }) => {
          return { nodeId, replicaId: id, lastIndex, lastTerm };
        }),
    },
  ];
}

function groupRecoveryOf(beginning: RecoveredReplica, { directory, entries }: ClusterRecoveryPlan): GroupRecovery {
  const { partition, replicaId, index, term } = beginning;
  const configuration = encodeConfiguration(beginning.configuration);
  const first: Entry = { index, term, kind: EntryKind.configuration, body: configuration };
  const more = partition === metadataPartition ? (directory?.entries ?? []) : [entries.get(partition) ?? []].flat();
  return {
    partition,
    replicaId,
    // As if the new replica had been elected in that term and had appended these entries.
    hardState: { currentTerm: term, votedFor: replicaId },
    entries: [first, ...more],
    configuration,
  };
}
