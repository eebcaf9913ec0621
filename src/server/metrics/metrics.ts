/**
 * Produces `/metrics` in Prometheus's text format, from counters and from readings taken at the scrape. A scrape uses
 * only this process's memory and waits for nothing, so it works during an overload.
 */
import { Registry } from 'prom-client';
import { residentBytes } from '../../base/resident-memory.ts';
import type { Activity } from '../../cluster/admin/history-buffer.ts';
import type { NodeCounters } from '../../cluster/admin/node-stats.ts';
import type { MetricsConfig } from '../../config/config.ts';
import type { Certificates } from '../../network/sockets/certificates.ts';
import { NodeGauges } from './node-gauges.ts';
import type { Exposition, HttpMetrics, HttpReadings, NodeReadings } from './ports.ts';
import { ProcessMetrics } from './process-metrics.ts';
import { HttpGauges, RequestMetrics } from './request-metrics.ts';
import { ReplicaGauges } from './replica-gauges.ts';
import { StorageMetrics } from './storage-metrics.ts';
import { registerTlsGauges } from './tls-gauges.ts';

export class Metrics implements HttpMetrics {
  readonly requests: RequestMetrics;
  readonly storage: StorageMetrics;
  readonly #registry = new Registry();
  readonly #http: HttpGauges;
  readonly #node: NodeGauges;
  readonly #replicas: ReplicaGauges;
  readonly #process: ProcessMetrics;
  #httpReadings: () => HttpReadings | undefined = () => undefined;
  #nodeReadings: () => NodeReadings | undefined = () => undefined;

  constructor(config: MetricsConfig, certificates?: Pick<Certificates, 'readings'>) {
    const registry = this.#registry;
    this.requests = new RequestMetrics(registry);
    this.#http = new HttpGauges(registry);
    this.#replicas = new ReplicaGauges(registry, config.partitionsMax);
    this.storage = new StorageMetrics(registry);
    this.#node = new NodeGauges(registry);
    this.#process = new ProcessMetrics(registry, config.loopSampleMs);
    registerTlsGauges(registry, () => certificates?.readings());
  }

  followHttp(readings: () => HttpReadings): void {
    this.#httpReadings = readings;
  }

  /** A node that restarts within this process replaces the previous one. */
  followNode(readings: () => NodeReadings): void {
    this.#nodeReadings = readings;
  }

  /** The few figures that `GET /v1/cluster/stats` reports. Much cheaper than a scrape. */
  counters(): NodeCounters {
    return { requests: this.requests.summary(), fsync: { seconds: this.storage.fsyncSeconds() } };
  }

  /** The counters that the node samples for `GET /v1/cluster/history`. */
  activity(): Activity {
    return {
      ...this.requests.operations(),
      requestSeconds: this.requests.summary().seconds,
      fsyncSeconds: this.storage.fsyncSeconds(),
      eventLoopBusyMs: performance.eventLoopUtilization().active,
      memoryBytes: residentBytes(),
    };
  }

  async scrape(): Promise<Exposition> {
    const http = this.#httpReadings();
    if (http !== undefined) this.#http.take(http);
    const node = this.#nodeReadings();
    if (node !== undefined) {
      this.#node.take(node);
      this.#replicas.take(node);
    }
    this.#process.take();
    return { contentType: this.#registry.contentType, text: await this.#registry.metrics() };
  }

  close(): void {
    this.#process.close();
  }
}
