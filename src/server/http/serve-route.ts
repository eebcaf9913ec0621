/** Runs a route for Express or the fast path: authorization, preconditions, the memory budget, and errors. */
import { AssertionError } from '../../base/assert.ts';
import { redactTokens } from '../../api/tokens.ts';
import { RequestMemory } from '../service/memory-budget.ts';
import { failure, refusalFailure } from './failure.ts';
import type { HttpContext } from './http-context.ts';
import { splitTarget } from './parse/target.ts';
import { releaseWhenSent } from './response-memory.ts';
import { setSlashHint } from './route-hints.ts';
import { methodNotAllowed } from './routes/handlers.ts';
import { checkPreconditions } from './routes/preconditions.ts';
import { variableOf, type Route } from './routes/route.ts';
import { maybeRefuseCaller } from './server/authorization.ts';
import { checkIntent } from './server/cross-site.ts';
import type { Exchange } from './server/exchange.ts';

/** Some of these responses cannot be refused once they are built, so none is started while the budget is overdrawn. */
const countedAfterwards: readonly Exchange['operation'][] = ['txn', 'cluster', 'page'];

export async function serveRoute(context: HttpContext, exchange: Exchange, route: Route): Promise<void> {
  const { method = '', url = '' } = exchange.request;
  exchange.operation = typeof route.operation === 'string' ? route.operation : route.operation(method);
  const access = typeof route.access === 'string' ? route.access : route.access(method);
  if (access !== 'public' && maybeRefuseCaller(context, exchange, access, route.path)) return;
  if (!route.methods.includes(method)) {
    const refusal = methodNotAllowed(route.methods.join(', '));
    const hint = route.path === '/set/' ? ` ${setSlashHint}` : '';
    return exchange.problem({ ...refusal, detail: refusal.detail + hint });
  }
  // A backup is a GET, but it pauses writes.
  const unintended = exchange.operation === 'backup' ? checkIntent(exchange) : undefined;
  if (unintended !== undefined) return exchange.problem(unintended);
  const ignored = checkPreconditions(exchange, route.endpoints?.get(method)?.input);
  if (ignored !== undefined) return exchange.problem(ignored);
  const budget = context.kv.memory;
  if (budget.availableBytes < 0 && countedAfterwards.includes(exchange.operation)) {
    return exchange.problem(refusalFailure(budget.refusal));
  }
  const memory = new RequestMemory(budget);
  try {
    await route.serve(context, exchange, variableOf(route, splitTarget(url).path), memory);
  } finally {
    if (route.isStatic !== true) releaseWhenSent(memory, exchange);
  }
}

/** Responds for a route that has thrown. A broken assertion is thrown again, and stops the node. */
export function handleRouteError(context: HttpContext, exchange: Exchange, error: unknown): void {
  if (error instanceof AssertionError) throw error;
  if (exchange.isFinished) {
    context.logger.error({ err: error }, 'request failed after its response had started');
    return exchange.destroy();
  }
  context.logger.error(
    { err: error, url: redactTokens(exchange.request.url ?? '') },
    'request failed with an internal error',
  );
  const detail = "An internal error occurred. See this node's log for details.";
  exchange.problem(failure('internal_error', detail, { outcome: exchange.safe ? 'not_applied' : 'unknown' }));
}
