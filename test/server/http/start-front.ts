/** Starts the HTTP server over a `FakeNode`, on a free port. */
import { defaults, type Config, type LimitsConfig } from '../../../src/config/config.ts';
import { startHttp, type HttpServer } from '../../../src/server/http/server/server.ts';
import { silentLogger, type Logger } from '../../../src/base/logger.ts';
import { Metrics } from '../../../src/server/metrics/metrics.ts';
import type { Certificates } from '../../../src/network/sockets/certificates.ts';
import type { Services } from '../../../src/server/service/services.ts';
import { FakeNode } from './fake-node.ts';

export interface Front {
  readonly baseUrl: string;
  readonly node: FakeNode;
  readonly server: HttpServer;
  readonly metrics: Metrics;
  readonly scheduler: Services['scheduler'];
  close(): Promise<void>;
}

export async function startFront(
  options: {
    readonly limits?: Partial<LimitsConfig>;
    readonly config?: Partial<Config>;
    readonly logger?: Logger;
    readonly certificates?: Certificates;
  } = {},
): Promise<Front> {
  const node = new FakeNode();
  const config = frontConfig(options);
  const metrics = new Metrics(config.metrics, options.certificates);
  const { logger = silentLogger, certificates } = options;
  const services = node.services(config, logger);
  const server = await startHttp({ ...services, config, certificates, logger, metrics });
  const close = (): Promise<void> => server.close(0).finally(() => metrics.close());
  return { baseUrl: server.url, node, server, metrics, scheduler: services.scheduler, close };
}

export function frontConfig(options: {
  readonly limits?: Partial<LimitsConfig>;
  readonly config?: Partial<Config>;
}): Config {
  return {
    ...defaults,
    nodeId: 'n1',
    dataDir: 'unused',
    http: { host: '127.0.0.1', port: 0, advertise: 'http://127.0.0.1:0' },
    peer: { host: '127.0.0.1', port: 0, advertise: '127.0.0.1:0' },
    bootstrap: undefined,
    ...options.config,
    // Closing is immediate, unless the test overrides this.
    limits: { ...defaults.limits, drainIdleMs: 0, ...options.limits },
  };
}
