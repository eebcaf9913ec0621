/** The duration, outcome and error code of requests. */
import { Counter, Gauge, type Registry } from 'prom-client';
import { errorCodes, type ErrorCode } from '../../api/errors.ts';
import type { NodeCounters } from '../../cluster/admin/node-stats.ts';
import type { BatchedOperation, HttpReadings, OperationLabel, RequestMeter, RequestOutcome } from './ports.ts';
import { TalliedHistogram, type Tally } from './tallies.ts';

/** In seconds. A put on an idle node takes a few ms, mostly for the disk. The default deadline is 5 s. */
const durationBounds = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/** The operations that the statistics count. Monitoring requests would swamp the figures of a quiet cluster. */
const dataOperations: readonly OperationLabel[] = [
  'get',
  'put',
  'delete',
  'scan',
  'count',
  'delete_prefix',
  'batch',
  'batches',
  'txn',
  'lease',
  'lock',
];
const errorOutcomes: readonly RequestOutcome[] = ['overloaded', 'unavailable', 'unknown', 'error'];

type RequestLabelName = 'operation' | 'outcome';

export class RequestMetrics implements RequestMeter {
  readonly #duration: TalliedHistogram<RequestLabelName>;
  /** One per pair of operation and outcome, created on first use. */
  readonly #tallies = new Map<OperationLabel, Map<RequestOutcome, Tally<RequestLabelName>>>();
  readonly #refusals = new Map<ErrorCode, Counter.Internal>();
  readonly #batched = new Map<BatchedOperation, Map<RequestOutcome, number>>();
  readonly #slow: Counter;
  readonly #connectionsRefused: Counter;

  constructor(registry: Registry) {
    const registers = [registry];
    this.#duration = new TalliedHistogram({
      name: 'flotilla_http_request_duration_seconds',
      help:
        'Histogram, seconds: time from receiving the request headers to writing the response or starting its ' +
        'stream, by operation and outcome. operation="none" means the response was sent before routing.',
      bounds: durationBounds,
      registry,
    });
    const operations: Counter<RequestLabelName> = new Counter({
      name: 'flotilla_operations_total',
      help: 'Counter, operations: on data, by operation and outcome. Those in a batch count one by one.',
      labelNames: ['operation', 'outcome'],
      registers,
      collect: () => {
        operations.reset();
        for (const { count, ...labels } of this.#operations()) operations.inc(labels, count);
      },
    });
    const refusals = new Counter({
      name: 'flotilla_http_refusals_total',
      help: 'Counter, requests: error responses and failed operations of batches by code, including key_not_found and precondition_failed.',
      labelNames: ['reason'],
      registers,
    });
    // Create every series at 0, so that the first error of each kind shows as an increase.
    for (const code of errorCodes) {
      const child = refusals.labels(code);
      child.inc(0);
      this.#refusals.set(code, child);
    }
    this.#slow = new Counter({
      name: 'flotilla_http_slow_requests_total',
      help: 'Counter, requests: slower than limits.slowRequestMs, whether logged or not.',
      registers,
    });
    this.#connectionsRefused = new Counter({
      name: 'flotilla_http_connections_refused_total',
      help: 'Counter, connections: rejected because limits.connectionsMax was reached.',
      registers,
    });
  }

  responded(operation: OperationLabel, outcome: RequestOutcome, ms: number): void {
    let outcomes = this.#tallies.get(operation);
    if (outcomes === undefined)
      this.#tallies.set(operation, (outcomes = new Map<RequestOutcome, Tally<RequestLabelName>>()));
    let tally = outcomes.get(outcome);
    if (tally === undefined) outcomes.set(outcome, (tally = this.#duration.tally({ operation, outcome })));
    tally.observe(ms / 1000);
  }

  batched(operation: BatchedOperation, outcome: RequestOutcome): void {
    let outcomes = this.#batched.get(operation);
    if (outcomes === undefined) this.#batched.set(operation, (outcomes = new Map<RequestOutcome, number>()));
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  }

  /** Derived when read, so single-key requests cost nothing extra. A batch itself counts only if it is refused. */
  *#operations(): Generator<{ operation: OperationLabel | BatchedOperation; outcome: RequestOutcome; count: number }> {
    for (const { operation, outcome, count } of this.#dataRequests()) {
      const isBatch = operation === 'batch' || operation === 'batches';
      if (!isBatch || outcome !== 'ok') yield { operation, outcome, count };
    }
    for (const [operation, outcomes] of this.#batched) {
      for (const [outcome, count] of outcomes) yield { operation, outcome, count };
    }
  }

  operations(): { readonly operations: number; readonly errors: number } {
    let [operations, errors] = [0, 0];
    for (const { outcome, count } of this.#operations()) {
      operations += count;
      if (errorOutcomes.includes(outcome)) errors += count;
    }
    return { operations, errors };
  }

  summary(): NodeCounters['requests'] {
    let counts = [...durationBounds, Infinity].map(() => 0);
    let [total, errors] = [0, 0];
    for (const { operation, outcome, count, tally } of this.#dataRequests()) {
      total += count;
      if (errorOutcomes.includes(outcome)) errors += count;
      // Waiting for a lock says nothing about the node's speed.
      if (operation !== 'none' && operation !== 'lock') counts = counts.map((sum, at) => sum + (tally.counts[at] ?? 0));
    }
    return { total, errors, seconds: { bounds: durationBounds, counts } };
  }

  /** The requests for data, and those that were shed before their operation was known. */
  *#dataRequests(): Generator<{
    operation: OperationLabel;
    outcome: RequestOutcome;
    count: number;
    tally: Tally<RequestLabelName>;
  }> {
    for (const [operation, outcomes] of this.#tallies) {
      for (const [outcome, tally] of outcomes) {
        // A redirected request counts at the leader.
        const isData = dataOperations.includes(operation) && outcome !== 'redirected';
        if (!isData && !(operation === 'none' && errorOutcomes.includes(outcome))) continue;
        yield { operation, outcome, count: tally.counts.reduce((sum, one) => sum + one), tally };
      }
    }
  }

  refused(code: ErrorCode): void {
    this.#refusals.get(code)?.inc();
  }

  slow(): void {
    this.#slow.inc();
  }

  connectionRefused(): void {
    this.#connectionsRefused.inc();
  }
}

export class HttpGauges {
  readonly #requests: Gauge;
  readonly #connections: Gauge;
  readonly #plaintextConnections: Gauge;

  constructor(registry: Registry) {
    const registers = [registry];
    this.#requests = new Gauge({
      name: 'flotilla_http_requests_in_flight',
      help: 'Gauge, requests: in flight on this node, excluding watches, backups and lock acquisitions. Limited by limits.requestsMax.',
      registers,
    });
    this.#connections = new Gauge({
      name: 'flotilla_http_connections',
      help: 'Gauge, connections: open client connections.',
      registers,
    });
    this.#plaintextConnections = new Gauge({
      name: 'flotilla_http_plaintext_connections',
      help: 'Gauge, connections: open client connections without TLS.',
      registers,
    });
  }

  take({ requests, connections, plaintextConnections }: HttpReadings): void {
    this.#requests.set(requests);
    this.#connections.set(connections);
    this.#plaintextConnections.set(plaintextConnections);
  }
}
