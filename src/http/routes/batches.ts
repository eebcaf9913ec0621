/**
 * Several independent batches in one request. The response has one line per batch, sent when that batch completes, so a
 * stalled partition delays only its own. The client sends concurrent calls this way.
 */
import { problem } from '../../api/errors.ts';
import { operationsMax } from '../../api/limits.ts';
import type { JsonBatch } from '../../api/schemas.ts';
import type { RequestContext } from '../../service/context.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { failure } from '../failure.ts';
import type { FrontContext } from '../front-context.ts';
import { readJson } from '../parse/json-body.ts';
import { parseRequestOptions } from '../parse/key-options.ts';
import type { AnswerStream } from '../server/answer-stream.ts';
import type { Exchange } from '../server/exchange.ts';
import { runJsonBatch } from './batch.ts';
import type { Route } from './route.ts';

export const batchesRoute: Route = {
  path: '/v1/batches',
  access: 'token',
  operation: 'batches',
  methods: ['POST'],
  answer: answerBatches,
};

async function answerBatches(
  context: FrontContext,
  exchange: Exchange,
  _: string,
  memory: RequestMemory,
): Promise<void> {
  const options = parseRequestOptions(exchange, context.config);
  if (options.type === 'failure') return exchange.problem(options);
  if (options.idempotencyKey !== undefined) {
    const detail = 'This route does not take an Idempotency-Key header. Set idempotencyKey on each batch.';
    return exchange.problem(failure('invalid_request', detail));
  }
  const body = await readJson(exchange, 'batches', context.config.limits, memory);
  if (body.type === 'aborted') return exchange.abandon();
  if (body.type === 'failure') return exchange.problem(body);
  const { batches } = body.value;
  if (batches.reduce((count, { ops }) => count + ops.length, 0) > operationsMax) {
    const detail = `The batches of one request may have at most ${operationsMax} operations in total.`;
    return exchange.problem(failure('invalid_request', detail));
  }

  const lines = new Lines(exchange, batches.length);
  const run = async ({ ops, idempotencyKey }: JsonBatch, batch: number): Promise<void> => {
    const request: RequestContext = { ...options, idempotencyKey };
    const done = await runJsonBatch(context, exchange, { ops, request, memory });
    if (done.type === 'failure') lines.add({ batch, error: problem({ ...done, requestId: exchange.requestId() }) });
    else lines.add({ batch, servedBy: done.servedBy, results: done.results });
  };
  await Promise.all(batches.map(run));
}

const contentType = ['Content-Type', 'application/x-ndjson', 'Cache-Control', 'no-store'] as const;

/** Writes the lines of one event loop turn together. Partitions that share a leader tend to complete together. */
class Lines {
  readonly #exchange: Exchange;
  #stream: AnswerStream | undefined;
  #unsent = '';
  #missing: number;

  constructor(exchange: Exchange, count: number) {
    this.#exchange = exchange;
    this.#missing = count;
  }

  add(line: object): void {
    this.#missing -= 1;
    if (this.#unsent === '' && this.#missing > 0) setImmediate(() => this.#flush());
    this.#unsent += `${JSON.stringify(line)}\n`;
    if (this.#missing === 0) this.#flush();
  }

  #flush(): void {
    const [exchange, text] = [this.#exchange, this.#unsent];
    this.#unsent = '';
    if (text === '' || exchange.answered) return;
    if (this.#missing > 0) (this.#stream ??= exchange.stream([...contentType])).send(text);
    else if (this.#stream === undefined) exchange.answer(200, [...contentType], text);
    else this.#stream.end(text);
  }
}
