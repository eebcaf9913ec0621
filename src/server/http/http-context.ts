/** The services and settings that every HTTP handler uses. */
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../config/config.ts';
import type { HttpMetrics } from '../metrics/ports.ts';
import type { Certificates } from '../../network/sockets/certificates.ts';
import type { Services } from '../service/services.ts';

export interface HttpContext extends Services {
  readonly config: Config;
  /** Required unless `tls.http` is off. */
  readonly certificates?: Pick<Certificates, 'current'> | undefined;
  /** The node runs an embedded store, and opens no port. */
  readonly isEmbedded?: true;
  readonly logger: Logger;
  readonly metrics: HttpMetrics;
}
