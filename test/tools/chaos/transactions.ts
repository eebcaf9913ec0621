/** Runs the transaction and range clients of `history/` over REST, through any running node. */
import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { RangeClients } from '../history/range-clients.ts';
import {
  TransactionClients,
  type StoreEntry,
  type StoreReply,
  type StoreRequest,
} from '../history/transaction-clients.ts';
import type { Random } from '../simulator/random.ts';
import type { TestCluster } from '../../../src/testing/cluster.ts';
import { HttpClient, type Response } from '../../../src/testing/http.ts';
import { rangeRequests, type HttpCall } from './ranges.ts';

export interface TransactionLoadOptions {
  readonly cluster: TestCluster;
  readonly random: Random;
}

interface TransactionBody {
  readonly succeeded: boolean;
  readonly results: readonly { readonly value?: string; readonly etag?: string }[];
}

const clients = 6;
const pauseMs = 100;
const rangeClients = 3;
/** Some deadlines end before the coordinator's first timeout, and some after it. */
const timeoutMsMin = 500;
const timeoutMsMax = 4000;
const attemptsMax = 4;
const readBackWithinMs = 60_000;
/** Statuses that faults and contention explain. */
const retryable = new Set([307, 409, 429, 503, 504, 507]);

export class TransactionLoad {
  readonly clients: TransactionClients;
  readonly ranges: RangeClients;
  readonly #options: TransactionLoadOptions;
  readonly #http: HttpClient;
  readonly #unexpected = new Set<string>();
  readonly #running: Promise<unknown>;

  /** Starts at once. */
  constructor(options: TransactionLoadOptions) {
    this.#options = options;
    const { cluster, random } = options;
    this.#http = new HttpClient({ ca: cluster.ca, token: cluster.token });
    const store = { send: this.#send.bind(this), sleep: (ms: number) => delay(ms), now: () => performance.now() };
    this.clients = new TransactionClients({ store, random: random.next, clients, pauseMs });
    const requests = rangeRequests({ send: this.#request.bind(this), failure: this.#failureOf.bind(this) });
    const rangeStore = { ...store, ...requests };
    this.ranges = new RangeClients({ store: rangeStore, random: random.next, clients: rangeClients, pauseMs });
    this.#running = Promise.all([this.clients.run(), this.ranges.run()]).catch((error: unknown) => {
      this.#unexpected.add(`a transaction client failed: ${String(error)}`);
    });
  }

  /** Resolves when every request has ended. */
  async stop(): Promise<void> {
    this.clients.stop();
    this.ranges.stop();
    await this.#running;
  }

  /** Reads the final state, and describes any anomalies. */
  async check(): Promise<string[]> {
    const endsAt = performance.now() + readBackWithinMs;
    while (!((await this.clients.readBack()) && (await this.ranges.readBack()))) {
      if (performance.now() > endsAt) {
        this.#unexpected.add(`keys of transactions were unreadable for ${readBackWithinMs} ms with no fault active`);
        break;
      }
      await delay(pauseMs);
    }
    this.#http.close();
    return [...this.clients.anomalies(), ...this.ranges.anomalies(), ...this.#unexpected];
  }

  async #send(request: StoreRequest, idempotencyKey: string | undefined): Promise<StoreReply> {
    const first = await this.#sendOnce(request, idempotencyKey);
    if (first.outcome !== 'unknown' || idempotencyKey === undefined) return first;
    for (let attempts = 1; attempts < attemptsMax; attempts += 1) {
      await delay(pauseMs);
      const reply = await this.#sendOnce(request, idempotencyKey);
      // A retry that fails says nothing about the first attempt.
      if (reply.outcome === 'ok') return reply;
    }
    return first;
  }

  async #sendOnce(request: StoreRequest, idempotencyKey: string | undefined): Promise<StoreReply> {
    const response = await this.#request(callOf(request), idempotencyKey);
    if (typeof response === 'string') return { outcome: response };
    return replyOf(request, response) ?? { outcome: this.#failureOf(request.type, response) };
  }

  async #request(call: HttpCall, idempotencyKey: string | undefined): Promise<Response | 'failed' | 'unknown'> {
    const { cluster, random } = this.#options;
    const running = cluster.nodes.filter(({ state }) => state === 'running');
    const node = random.pick(running.length > 0 ? running : cluster.nodes);
    const timeoutMs = random.whole(timeoutMsMin, timeoutMsMax);
    const { method, path, headers, body } = call;
    try {
      return await this.#http.request(method, node.url + path, {
        headers: {
          ...headers,
          'Flotilla-Timeout-Ms': String(timeoutMs),
          'Flotilla-Route': random.pick(['forward', 'redirect']),
          ...(idempotencyKey !== undefined && { 'Idempotency-Key': idempotencyKey }),
        },
        timeoutMs: timeoutMs + 1000,
        redirectsMax: 2,
        ...(body !== undefined && { body }),
      });
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ECONNREFUSED' ? 'failed' : 'unknown';
    }
  }

  #failureOf(what: string, response: Response): 'failed' | 'unknown' {
    if (response.status === 307) return 'failed';
    if (!retryable.has(response.status)) {
      this.#unexpected.add(`a ${what} unexpectedly returned ${response.status}: ${response.text()}`);
    }
    return (response.json() as { readonly outcome?: string }).outcome === 'not_applied' ? 'failed' : 'unknown';
  }
}

function callOf(request: StoreRequest): HttpCall {
  if (request.type === 'get') return { method: 'GET', path: `/v1/kv/${request.key}` };
  if (request.type === 'put') {
    const { key, etag } = request.unchanged;
    const condition = etag === undefined ? { 'If-None-Match': '*' } : { 'If-Match': etag };
    return { method: 'PUT', path: `/v1/kv/${key}`, headers: { ...condition }, body: request.value };
  }
  const compare = request.unchanged.map(({ key, etag }) =>
    etag === undefined ? { key, exists: false } : { key, etag },
  );
  const body = JSON.stringify({ compare, then: request.then, else: request.otherwise });
  return { method: 'POST', path: '/v1/txn', headers: { 'Content-Type': 'application/json' }, body };
}

/** Undefined for an error. */
function replyOf(request: StoreRequest, response: Response): StoreReply | undefined {
  const { status, headers } = response;
  if (request.type === 'get') {
    if (status !== 200 && status !== 404) return undefined;
    const entry = { key: request.key, value: status === 200 ? response.text() : undefined, etag: headers.etag };
    return { outcome: 'ok', succeeded: true, entries: [entry] };
  }
  if (request.type === 'put') {
    return [200, 201, 412].includes(status) ? { outcome: 'ok', succeeded: status !== 412, entries: [] } : undefined;
  }
  if (status !== 200) return undefined;
  const { succeeded, results } = response.json() as TransactionBody;
  const entries = (succeeded ? request.then : request.otherwise).flatMap(({ op, key }, at): StoreEntry[] =>
    op === 'get' ? [{ key, value: results[at]?.value, etag: results[at]?.etag }] : [],
  );
  return { outcome: 'ok', succeeded, entries };
}
