/** Backups, independent of any protocol: authorizes and audits them, and turns a cut into the content of a file. */
import type { BackupCredentials, BackupHeader } from '../../../api/backup/format.ts';
import { encodePosition, type PartitionMark, type Position } from '../../../api/backup/position.ts';
import type { Config } from '../../../config/config.ts';
import { revisionOf } from '../../../core/kv/revision.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Principal } from '../access.ts';
import type { AccessControl } from '../auth/access-control.ts';
import type { AuditLog } from '../auth/audit-log.ts';
import type { AuthBackend } from '../auth/auth-service.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import { BackupAudit } from './backup-audit.ts';
import type { ChangeCount, Page, PartitionCut } from './messages.ts';
import { RunningBackup, type RunningBackupOptions } from './running-backup.ts';

export interface CutRequest {
  /** The longest time for which one attempt may pause writes. The default follows the members' distance. */
  readonly pauseMs?: number | undefined;
  /** On the monotonic clock. No attempt starts after it. */
  readonly deadlineAt: number;
  /** Ends the retries once it returns false. */
  readonly isWanted: () => boolean;
}

/** Holds a database snapshot on every leader until it is released. */
export interface TakenCut {
  readonly id: string;
  readonly partitions: readonly PartitionCut[];
  /** Undefined if a leader runs a release without increments. */
  readonly marks: readonly PartitionMark[] | undefined;
  findChanges(since: readonly PartitionMark[]): Promise<readonly ChangeCount[] | Refusal>;
  /** With `changes`, it reads only the keys that `findChanges` has counted. */
  page(partition: PartitionId, from: Uint8Array, changes?: boolean): Promise<Page | Refusal>;
  release(): void;
}

export interface BackupBackend {
  takeCut(request: CutRequest): Promise<TakenCut | Refusal>;
  /** Keeps the logs from there on for about this long, but at least as a watch does, and within the same size. */
  holdLog(marks: readonly PartitionMark[], forMs: number): void;
  announceSuccess(): void;
  announceStored(at: number): void;
  noteContinuousRequest(): void;
}

export interface BackupServicePorts {
  readonly backend: BackupBackend;
  readonly auth: Pick<AuthBackend, 'readPolicy'>;
  readonly clusterId: () => string | undefined;
  readonly access: AccessControl;
  readonly audit: AuditLog;
  readonly clock: Clock;
  readonly limits: Config['backup'];
}

export interface BackupRequest extends CutRequest {
  /** Includes the roles and token hashes. */
  readonly credentials: boolean;
  /** Asks for an increment. */
  readonly since?: Position | undefined;
  /** The caller can restore the state at `since`. */
  readonly isStored?: boolean;
  /** The caller will ask for an increment within this time. */
  readonly holdMs?: number | undefined;
  /** The caller will report that it has stored the file, with `confirm` or with `isStored` in its next request. */
  readonly willConfirm?: boolean;
}

type Prepared = Pick<RunningBackupOptions, 'cut' | 'header' | 'counts'>;

const action = 'backup';
const shuttingDown = refusal('shutting_down', 'This node is shutting down. Try another node.');
const tooOld = refusal('feature_not_enabled', 'A leader runs an older version without increments. Upgrade every node.');

export class BackupService {
  readonly #ports: BackupServicePorts;
  readonly #audit: BackupAudit;
  readonly #running = new Set<RunningBackup>();
  #stopped = false;

  constructor(ports: BackupServicePorts) {
    this.#ports = ports;
    this.#audit = new BackupAudit(ports.audit, ports.clock);
  }

  /** Takes the cut. The caller must end the returned backup. */
  async start(principal: Principal, request: BackupRequest): Promise<RunningBackup | Refusal> {
    const { backend, access, clock, limits } = this.#ports;
    const audit = this.#audit;
    const authorize = (): Refusal | undefined => access.check(principal, 'backup', action);
    const refused = authorize();
    if (refused !== undefined) return refused;
    if (isContinuous(request)) backend.noteContinuousRequest();
    const isIncrement = request.since !== undefined;
    const kind = { credentials: request.credentials, ...(isIncrement && { increment: true }) };
    const audited = { action, ...kind, ...access.actorOf(principal) };
    const prepared = await this.#prepare(request);
    if (isRefusal(prepared)) {
      audit.change({ ...audited, outcome: prepared.code, detail: prepared.detail });
      return prepared;
    }
    const target = prepared.header.id;
    // Logged at the start too, because a backup that fails may still have disclosed data.
    audit.change({ ...audited, target, outcome: 'started' });
    const backup = new RunningBackup({ ...prepared, authorize, clock, limits });
    this.#running.add(backup);
    void backup.ended.then((failure) => {
      this.#running.delete(backup);
      audit.change({ ...audited, target, outcome: failure === undefined ? 'done' : 'failed', detail: failure });
      if (failure === undefined && countsOnceSent(request)) backend.announceSuccess();
    });
    return backup;
  }

  /** The caller has just stored a backup. */
  confirm(principal: Principal): Refusal | undefined {
    const { backend, access } = this.#ports;
    const refused = access.check(principal, 'backup', action);
    if (refused === undefined) backend.announceSuccess();
    return refused;
  }

  /** Fails the running backups and refuses new ones. */
  stop(): void {
    this.#stopped = true;
    for (const backup of this.#running) backup.fail(shuttingDown.detail);
  }

  async #prepare(request: BackupRequest): Promise<Prepared | Refusal> {
    const { backend, clusterId } = this.#ports;
    const { since, isStored, holdMs } = request;
    if (since !== undefined) {
      if (since.clusterId !== clusterId()) {
        return refusal(
          'cursor_expired',
          'That position is of another cluster. Take a full backup, and continue from it.',
        );
      }
      // The caller asks from the same position again if it fails to store this increment.
      backend.holdLog(since.marks, 0);
      if (isStored === true) backend.announceStored(since.takenAtMs);
    }
    const credentials = request.credentials ? await this.#readCredentials(request.deadlineAt) : undefined;
    if (isRefusal(credentials)) return credentials;
    const cut = await backend.takeCut({ ...request, isWanted: () => !this.#stopped && request.isWanted() });
    if (isRefusal(cut)) return this.#stopped ? shuttingDown : cut;
    const header = { ...this.#headerOf(cut, since), ...(credentials && { credentials }) };
    const isTooOld = cut.marks === undefined && (since ?? holdMs) !== undefined;
    if (holdMs !== undefined && cut.marks !== undefined) backend.holdLog(cut.marks, holdMs);
    const counts = isTooOld ? tooOld : since === undefined ? cut.partitions : await cut.findChanges(since.marks);
    if (!this.#stopped && !isRefusal(counts)) return { cut, header, counts };
    cut.release();
    return !this.#stopped && isRefusal(counts) ? counts : shuttingDown;
  }

  #headerOf({ id, partitions, marks }: TakenCut, since: Position | undefined): BackupHeader {
    const clusterId = this.#ports.clusterId() ?? '';
    const takenAtMs = Math.floor(this.#ports.clock.wallMs());
    return {
      id,
      clusterId,
      createdAt: new Date(takenAtMs).toISOString(),
      generation: Math.max(...partitions.map(({ generation }) => generation)),
      revisions: partitions.map(({ generation, index }) => revisionOf(generation, index)),
      keysMax: partitions.reduce((sum, { keys }) => sum + keys, 0),
      bytesMax: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
      ...(marks && { position: encodePosition({ clusterId, takenAtMs, marks }) }),
      ...(since && { since: encodePosition(since) }),
    };
  }

  /** No request changes both keys and credentials, so they need not be part of the cut. */
  async #readCredentials(deadlineAt: number): Promise<BackupCredentials | Refusal> {
    const policy = await this.#ports.auth.readPolicy(deadlineAt);
    if (policy === undefined) return refusal('no_leader', 'No leader of the metadata group responded in time.');
    const { roles, tokens, bootstrapped, revoked = [] } = policy;
    return { roles, tokens, bootstrapped, revoked };
  }
}

/**
 * A file that was sent may never be stored, so it counts as a success only if no report will follow. An increment is of
 * no use without its base.
 */
function countsOnceSent({ since, willConfirm }: BackupRequest): boolean {
  return since === undefined && willConfirm !== true;
}

/** A continuous backup raises an alert unless it reports points, so a caller that promises no reports is not one. */
function isContinuous({ holdMs, willConfirm, isStored }: BackupRequest): boolean {
  return holdMs !== undefined && (willConfirm === true || isStored === true);
}
