/** What every HTTP handler works with. */
import type { Logger } from '../base/logger.ts';
import type { Config } from '../config/config.ts';
import type { FrontMetrics } from '../metrics/ports.ts';
import type { Certificates } from '../net/certificates.ts';
import type { AdminService } from '../service/admin-service.ts';
import type { KvService } from '../service/kv-service.ts';

export interface FrontContext {
  readonly kv: KvService;
  readonly admin: AdminService;
  readonly config: Config;
  /** Required unless `tls.http` is off. */
  readonly certificates?: Pick<Certificates, 'current'> | undefined;
  readonly logger: Logger;
  readonly metrics: FrontMetrics;
}
