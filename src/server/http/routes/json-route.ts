/** Builds a route whose handlers return a JSON reply or an error. It checks the query and the timeout for them. */
import type { Operation } from '../../metrics/ports.ts';
import type { RequestContext } from '../../service/context.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';
import type { Refusal } from '../../service/refusal.ts';
import type { CheckedBody } from '../checked-body.ts';
import { failure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { parseClientTimeout, parseQuery, plainContext } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';
import type { Exchange } from '../server/exchange.ts';
import { reading, type Route } from './route.ts';

export interface JsonRequest {
  readonly server: HttpContext;
  readonly exchange: Exchange;
  readonly memory: RequestMemory;
  readonly context: RequestContext;
  readonly query: ReadonlyMap<string, string>;
  /** The variable part of the path, as it was sent. */
  readonly variable: string;
}

export type Reply =
  | { readonly type: 'reply'; readonly status: number; readonly body?: CheckedBody }
  | { readonly type: 'aborted' }
  | Failure
  | Refusal;

/** The query parameters that a method accepts, and its handler. */
type Handler = readonly [parameters: readonly string[], serve: (request: JsonRequest) => Promise<Reply>];

export function jsonRoute(path: string, operation: Operation, handlers: Readonly<Record<string, Handler>>): Route {
  return {
    path,
    access: 'token',
    operation,
    methods: Object.keys(handlers).flatMap((method) => (method === 'GET' ? reading : method)),
    serve: async (server, exchange, variable, memory) => {
      const { method = '' } = exchange.request;
      const [parameters, serve] = handlers[method === 'HEAD' ? 'GET' : method] as Handler;
      const parsed = parseRequest(server, exchange, parameters);
      const reply = 'type' in parsed ? parsed : await serve({ server, exchange, memory, variable, ...parsed });
      if (reply.type === 'aborted') exchange.abandon();
      else if (reply.type !== 'reply') exchange.problem(reply.type === 'refused' ? refusalFailure(reply) : reply);
      else if (reply.body === undefined) exchange.respond(reply.status, [], '');
      else exchange.json(reply.status, reply.body);
    },
  };
}

function parseRequest(
  { config }: HttpContext,
  exchange: Exchange,
  parameters: readonly string[],
): Pick<JsonRequest, 'context' | 'query'> | Failure {
  const { url = '', headers } = exchange.request;
  const query = parseQuery(splitTarget(url).query);
  if (query.type === 'failure') return query;
  const unknown = [...query.values.keys()].find((name) => name !== 'route' && !parameters.includes(name));
  if (unknown !== undefined) return failure('invalid_request', `Unknown query parameter ${JSON.stringify(unknown)}.`);
  const timeoutMs = parseClientTimeout(headers, config.limits);
  return typeof timeoutMs === 'object'
    ? timeoutMs
    : { context: plainContext(exchange, timeoutMs), query: query.values };
}

/** Counts the request against the caller's rate. Renewals and releases are exempt: refusing them would cost locks. */
export function metered(serve: Handler[1]): Handler[1] {
  return async (request) => request.server.kv.charge(request.context) ?? serve(request);
}

export function ok(body: CheckedBody): Reply {
  return { type: 'reply', status: 200, body };
}
