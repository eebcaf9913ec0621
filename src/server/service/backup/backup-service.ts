/** Backups, independent of any protocol: authorizes and audits them, and turns a cut into the content of a file. */
import type { BackupCredentials, BackupHeader } from '../../../api/backup/format.ts';
import type { Config } from '../../../config/config.ts';
import { revisionOf } from '../../../core/kv/revision.ts';
import type { Clock } from '../../../base/clock.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { Principal } from '../access.ts';
import type { AccessControl } from '../auth/access-control.ts';
import type { AuditLog } from '../auth/audit-log.ts';
import type { AuthBackend } from '../auth/auth-service.ts';
import { isRefusal, refusal, type Refusal } from '../refusal.ts';
import type { Page, PartitionCut } from './messages.ts';
import { RunningBackup } from './running-backup.ts';

export interface CutRequest {
  /** The longest time for which one attempt may pause writes. */
  readonly pauseMs: number;
  /** On the monotonic clock. No attempt starts after it. */
  readonly deadlineAt: number;
  /** Ends the retries once it returns false. */
  readonly isWanted: () => boolean;
}

/** Holds a database snapshot on every leader until it is released. */
export interface TakenCut {
  readonly id: string;
  readonly partitions: readonly PartitionCut[];
  page(partition: PartitionId, from: Uint8Array): Promise<Page | Refusal>;
  release(): void;
}

export interface BackupBackend {
  takeCut(request: CutRequest): Promise<TakenCut | Refusal>;
  announceSuccess(): void;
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
}

const action = 'backup';
const shuttingDown = refusal('shutting_down', 'This node is shutting down. Try another node.');

export class BackupService {
  readonly #ports: BackupServicePorts;
  readonly #running = new Set<RunningBackup>();
  #stopped = false;

  constructor(ports: BackupServicePorts) {
    this.#ports = ports;
  }

  /** Takes the cut. The caller must end the returned backup. */
  async start(principal: Principal, request: BackupRequest): Promise<RunningBackup | Refusal> {
    const { backend, access, audit, clock, limits } = this.#ports;
    const authorize = (): Refusal | undefined => access.check(principal, 'backup', action);
    const refused = authorize();
    if (refused !== undefined) return refused;
    const audited = { action, credentials: request.credentials, ...access.actorOf(principal) };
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
      if (failure === undefined) backend.announceSuccess();
    });
    return backup;
  }

  /** Fails the running backups and refuses new ones. */
  stop(): void {
    this.#stopped = true;
    for (const backup of this.#running) backup.fail(shuttingDown.detail);
  }

  async #prepare(request: BackupRequest): Promise<{ readonly cut: TakenCut; readonly header: BackupHeader } | Refusal> {
    const { backend, clock, clusterId } = this.#ports;
    const credentials = request.credentials ? await this.#readCredentials(request.deadlineAt) : undefined;
    if (isRefusal(credentials)) return credentials;
    const cut = await backend.takeCut({ ...request, isWanted: () => !this.#stopped && request.isWanted() });
    if (this.#stopped && !isRefusal(cut)) cut.release();
    if (this.#stopped) return shuttingDown;
    if (isRefusal(cut)) return cut;
    const { id, partitions } = cut;
    const header: BackupHeader = {
      id,
      clusterId: clusterId() ?? '',
      createdAt: new Date(clock.wallMs()).toISOString(),
      generation: Math.max(...partitions.map(({ generation }) => generation)),
      revisions: partitions.map(({ generation, index }) => revisionOf(generation, index)),
      keysMax: partitions.reduce((sum, { keys }) => sum + keys, 0),
      bytesMax: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
      ...(credentials === undefined ? {} : { credentials }),
    };
    return { cut, header };
  }

  /** No request changes both keys and credentials, so they need not be part of the cut. */
  async #readCredentials(deadlineAt: number): Promise<BackupCredentials | Refusal> {
    const policy = await this.#ports.auth.readPolicy(deadlineAt);
    if (policy === undefined) return refusal('no_leader', 'No leader of the metadata group responded in time.');
    const { roles, tokens, bootstrapped, revoked = [] } = policy;
    return { roles, tokens, bootstrapped, revoked };
  }
}
