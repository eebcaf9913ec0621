/** The services that a node offers to protocols. All of them authorize through the same `AccessControl`. */
import { Quotas } from '../../cluster/scheduler/quotas.ts';
import type { Scheduler } from '../../cluster/scheduler/scheduler.ts';
import type { Config } from '../../config/config.ts';
import type { Admin } from './admin.ts';
import { AccessControl, type AccessControlPorts } from './auth/access-control.ts';
import { AuthService, type AuthBackend, type AuthServicePorts } from './auth/auth-service.ts';
import { RequestRates } from './auth/request-rates.ts';
import type { ServicePorts } from './backend.ts';
import { BackupService, type BackupBackend } from './backup/backup-service.ts';
import { Diagnosis, type DiagnosisBackend } from './diagnosis/diagnosis.ts';
import { guardAdmin, type GuardedAdmin } from './guarded-admin.ts';
import { KvService } from './kv-service.ts';
import type { RestoreBackend } from './restore/backend.ts';
import { RestoreService } from './restore/restore-service.ts';
import type { WatchBalance } from './watch/balance.ts';

export interface Services {
  readonly kv: KvService;
  readonly admin: GuardedAdmin;
  readonly auth: AuthService;
  readonly backups: BackupService;
  readonly restores: RestoreService;
  readonly diagnosis: Diagnosis;
  /** Lets a protocol refuse a request before it reads the body, and protect routes that use no service. */
  readonly access: AccessControl;
  /** A protocol counts its watch streams here. It holds no data, so it needs no authorization. */
  readonly watchBalance: WatchBalance;
  /** A protocol asks it when a request may start. */
  readonly scheduler: Pick<Scheduler, 'requests' | 'accepted'>;
}

export interface ServiceBackends
  extends Pick<AccessControlPorts, 'policy' | 'audit'>, Pick<AuthServicePorts, 'secretBytes'> {
  readonly kv: ServicePorts;
  readonly admin: Admin;
  readonly auth: AuthBackend;
  readonly backup: { readonly backend: BackupBackend; readonly limits: Config['backup'] };
  readonly restore: RestoreBackend;
  readonly diagnosis: DiagnosisBackend;
  readonly watchBalance: WatchBalance;
  readonly scheduler: Services['scheduler'];
}

export function createServices(backends: ServiceBackends): Services {
  const { kv, admin, auth, backup, restore, policy, audit, watchBalance, scheduler, secretBytes } = backends;
  const { clock, limits } = kv;
  const access = new AccessControl({ policy, audit, clock });
  const authService = new AuthService({ backend: auth, access, audit, clock, limits, secretBytes });
  const rates = new RequestRates(clock, kv.quotas ?? new Quotas(() => policy.required));
  access.onChange(() => rates.update(policy.current()));
  return {
    kv: new KvService(kv, access, rates),
    admin: guardAdmin(admin, access, audit),
    auth: authService,
    backups: new BackupService({ ...backup, auth, clusterId: () => admin.clusterId(), access, audit, clock }),
    restores: new RestoreService({ backend: restore, kv, auth: authService, access, audit }),
    diagnosis: new Diagnosis({ ...backends.diagnosis, kv, access, policy: () => policy.current() }),
    access,
    watchBalance,
    scheduler,
  };
}
