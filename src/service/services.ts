/** The services that a node offers to protocols. All of them authorize through the same `AccessControl`. */
import type { AdminBackend } from './admin-backend.ts';
import { AdminService } from './admin-service.ts';
import { AccessControl, type AccessControlPorts } from './auth/access-control.ts';
import { AuthService, type AuthBackend } from './auth/auth-service.ts';
import type { ServicePorts } from './backend.ts';
import { KvService } from './kv-service.ts';

export interface Services {
  readonly kv: KvService;
  readonly admin: AdminService;
  readonly auth: AuthService;
  /** Lets a protocol refuse a request before it reads the body, and protect what no service serves. */
  readonly access: AccessControl;
}

export interface ServiceBackends extends Pick<AccessControlPorts, 'policy' | 'audit'> {
  readonly kv: ServicePorts;
  readonly admin: AdminBackend;
  readonly auth: AuthBackend;
}

export function createServices({ kv, admin, auth, policy, audit }: ServiceBackends): Services {
  const { clock, limits } = kv;
  const access = new AccessControl({ policy, audit, clock });
  return {
    kv: new KvService(kv, access),
    admin: new AdminService({ backend: admin, access, audit }),
    auth: new AuthService({ backend: auth, access, audit, clock, limits }),
    access,
  };
}
