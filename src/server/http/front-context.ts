/** The services and settings that every HTTP handler uses. */
import type { Logger } from '../../base/logger.ts';
import type { Config } from '../../config/config.ts';
import type { FrontMetrics } from '../metrics/ports.ts';
import type { Certificates } from '../../network/sockets/certificates.ts';
import type { Services } from '../service/services.ts';

export interface FrontContext extends Services {
  readonly config: Config;
  /** Required unless `tls.http` is off. */
  readonly certificates?: Pick<Certificates, 'current'> | undefined;
  readonly logger: Logger;
  readonly metrics: FrontMetrics;
}
