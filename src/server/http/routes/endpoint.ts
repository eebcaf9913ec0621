/** Builds routes from endpoints. An endpoint declares its input, and its handler returns the reply. */
import type { OutgoingBody, RequestBodies, SchemaName } from '../../../api/schemas.ts';
import type { Principal } from '../../service/access.ts';
import type { RequestContext } from '../../service/context.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import type { CheckedBody, OnlyFieldsOf } from '../checked-body.ts';
import { failure, isFailure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { checkDeclaredBody, readBody } from '../parse/body.ts';
import { parseJson, readJsonBytes } from '../parse/json-body.ts';
import { parseClientTimeout } from '../parse/key-options.ts';
import { queryParser, type Query, type QueryTable } from '../parse/query.ts';
import { splitTarget } from '../parse/target.ts';
import { sendJson } from '../response-memory.ts';
import type { Exchange } from '../server/exchange.ts';
import type { Input, Route } from './route.ts';

/** A request that has passed the checks of its `Input`, together with the node's services. */
export interface Request<Declared extends Input = Input> extends HttpContext {
  readonly exchange: Exchange;
  readonly memory: RequestMemory;
  /** The variable part of the path, as it was sent. */
  readonly variable: string;
  readonly query: Declared extends { query: infer Table extends QueryTable } ? Query<Table> : unknown;
  readonly body: Declared extends { body: infer Name extends keyof RequestBodies } ? RequestBodies[Name] : unknown;
  readonly bodyBytes: Buffer;
  readonly principal: Principal;
  /** For `kv`. It has a timeout only if the client set one. */
  readonly caller: RequestContext;
  /** The client's timeout, or else the default. */
  readonly timeoutMs: number;
  /** When `timeoutMs` ends, counted from the end of the body. */
  readonly deadlineAt: number;
}

interface Success {
  readonly type: 'reply';
  readonly status: number;
  readonly body?: CheckedBody;
  readonly headers?: string[];
}

/** `aborted`: the client has disconnected. Nothing: the handler responds by itself, such as with a stream. */
// oxlint-disable-next-line typescript/no-invalid-void-type
export type Reply = Success | Failure | Refusal | { readonly type: 'aborted' } | void;

export interface Endpoint {
  readonly input: Input;
  readonly serve: (...request: Parameters<Route['serve']>) => Reply | Promise<Reply>;
}

export const noContent: Reply = { type: 'reply', status: 204 };

const noBytes = Buffer.alloc(0);

/** Checks the query, the timeout, the rate and the body, in that order, and then calls the handler. */
export function endpoint<const Declared extends Input>(
  input: Declared,
  handler: (request: Request<Declared>) => Reply | Promise<Reply>,
): Endpoint {
  const parse = input.query === 'ignored' ? undefined : queryParser(input.query ?? {});
  const serve: Endpoint['serve'] = (context, exchange, variable, memory) => {
    const { limits } = context.config;
    const { principal, account, request: head } = exchange;
    const query = parse?.(splitTarget(head.url ?? '').query, limits);
    if (isFailure(query)) return query;
    const sentMs = input.timed && parseClientTimeout(exchange, limits);
    if (isFailure(sentMs)) return sentMs;
    const timeoutMs = sentMs ?? limits.requestTimeoutMsDefault;
    const caller = { principal, account, timeoutMs: sentMs, idempotencyKey: undefined };
    const refused =
      (input.metered && context.kv.charge(caller)) ??
      (input.body === 'stream' ? checkDeclaredBody(exchange, Infinity) : undefined);
    if (refused !== undefined) return refused;

    const handle = (bodyBytes: Buffer): Reply | Promise<Reply> => {
      const body = parseBody(input, bodyBytes, limits.valueBytesMax);
      if (isFailure(body)) return body;
      const deadlineAt = context.admin.nowMs() + timeoutMs;
      const request = { exchange, memory, variable, query, body, bodyBytes, principal, caller, timeoutMs, deadlineAt };
      return handler(Object.assign(request, context) as Request<Declared>);
    };
    if (input.body === undefined || input.body === 'stream') return handle(noBytes);
    const read =
      input.body === 'none' ? readBody(exchange, limits.jsonBytesMax, memory) : readJsonBytes(exchange, limits, memory);
    return Promise.resolve(read).then((result) => (result.type === 'body' ? handle(result.bytes) : result));
  };
  return { input, serve };
}

function parseBody({ body, query, mayBeEmpty, storesValue }: Input, bytes: Buffer, valueBytesMax: number): unknown {
  if (body === undefined || body === 'stream') return undefined;
  if (body === 'none') {
    const hint = typeof query === 'object' && 'dry_run' in query ? ' For a dry run, add ?dry_run=true.' : '';
    return bytes.length === 0 ? undefined : failure('invalid_request', `This route does not accept a body.${hint}`);
  }
  const sent = mayBeEmpty && bytes.length === 0 ? Buffer.from('{}') : bytes;
  const parsed = parseJson(body, sent, storesValue && valueBytesMax);
  return isFailure(parsed) ? parsed : parsed.value;
}

/** A reply whose body is checked against its schema at compile time, as by `checked`. A refusal passes through. */
export function json<Name extends SchemaName, const Body extends OutgoingBody<Name> | Refusal>(
  _schema: Name,
  body: Body & OnlyFieldsOf<Name, Exclude<Body, Refusal>>,
  { status = 200, headers = [] }: Partial<Pick<Success, 'status' | 'headers'>> = {},
): Reply {
  return isRefusal(body) ? body : { type: 'reply', status, body: body as unknown as CheckedBody, headers };
}

export function route(
  path: Route['path'],
  access: Route['access'],
  operation: Route['operation'],
  endpoints: Readonly<Partial<Record<'GET' | 'PUT' | 'POST' | 'DELETE', Endpoint>>>,
): Route {
  const byMethod = new Map<string, Endpoint>();
  for (const [method, one] of Object.entries(endpoints)) {
    byMethod.set(method, one);
    if (method === 'GET' && one.input.withoutHead !== true) byMethod.set('HEAD', one);
  }
  const serve: Route['serve'] = (context, exchange, variable, memory) => {
    // `serveRoute` has refused all other methods.
    const reply = (byMethod.get(exchange.request.method ?? '') as Endpoint).serve(context, exchange, variable, memory);
    const sendReply = (settled: Reply): void | Promise<void> => {
      if (settled?.type !== 'reply' || settled.status !== 200 || settled.body === undefined)
        return send(exchange, settled);
      const { body, headers = [] } = settled;
      const isRefusable = exchange.request.method === 'HEAD' || (exchange.safe && !isStatus(access));
      return sendJson(exchange, memory, { body, headers, isRefusable });
    };
    return reply instanceof Promise ? reply.then(sendReply) : sendReply(reply);
  };
  return { path, access, operation, methods: [...byMethod.keys()], endpoints: byMethod, serve };
}

/** Clients and monitors need the state of the cluster most while it is overloaded. */
function isStatus(access: Route['access']): boolean {
  const permission = typeof access === 'string' ? access : access('GET');
  return permission === 'status' || permission === 'monitor';
}

function send(exchange: Exchange, reply: Reply): void {
  if (reply === undefined) return;
  if (reply.type === 'aborted') exchange.abandon();
  else if (reply.type !== 'reply') exchange.problem(reply.type === 'refused' ? refusalFailure(reply) : reply);
  else if (reply.body === undefined) exchange.respond(reply.status, reply.headers ?? [], '');
  else exchange.json(reply.status, reply.body, reply.headers);
}
