/** The declaration of a route, which `endpoint.ts` builds. Single-key requests use `handlers.ts` instead. */
import type { RequestBodies } from '../../../api/schemas.ts';
import type { OperationLabel } from '../../metrics/ports.ts';
import type { Exchange } from '../server/exchange.ts';
import type { HttpContext } from '../http-context.ts';
import type { QueryTable } from '../parse/query.ts';
import type { Permission } from '../../service/access.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';

export interface Route {
  /** An exact path. A trailing slash matches any rest, and `{id}` matches one segment. */
  readonly path: string;
  /** The required role, or a function that derives it from the method. For keys it is `token`: the service checks them. */
  readonly access: Permission | 'public' | ((method: string) => Permission);
  /** The label for metrics and logs, or a function that derives it from the method. */
  readonly operation: OperationLabel | ((method: string) => OperationLabel);
  /** Any other method gets 405. */
  readonly methods: readonly string[];
  /** By method, for the test against the OpenAPI document. The routes of the hot path parse their own input. */
  readonly endpoints?: ReadonlyMap<string, { readonly input: Input }>;
  /** All responses share one buffer, so unsent ones do not count against the memory budget. */
  readonly isStatic?: true;
  /** Serves the request. `variable` is the raw rest or segment, and empty for an exact path. */
  readonly serve: (
    context: HttpContext,
    exchange: Exchange,
    variable: string,
    memory: RequestMemory,
  ) => void | Promise<void>;
}

/** What an endpoint accepts. */
export interface Input {
  /** The accepted parameters. By default there are none. */
  readonly query?: QueryTable | 'ignored';
  /** The schema of a JSON body. `none` refuses any body, and `stream` leaves it to the handler. By default it is ignored. */
  readonly body?: keyof RequestBodies | 'none' | 'stream';
  /** An empty body counts as `{}`. */
  readonly mayBeEmpty?: true;
  /** The body's `value` is any JSON, and is stored as it was sent. */
  readonly storesValue?: true;
  /** Reads `Flotilla-Timeout-Ms`. */
  readonly timed?: true;
  /** Counts the request against the caller's rate, for a service call that does not. */
  readonly metered?: true;
  /** The handler evaluates or refuses `If-Match` and `If-None-Match`. By default `preconditions.ts` refuses them. */
  readonly conditional?: true;
  /** It fails if the resource in its path does not exist. */
  readonly needsTarget?: true;
  /** By default, the endpoint of a GET also serves HEAD. */
  readonly withoutHead?: true;
}

/** The pattern for Express. It has no groups, because Express would decode them and the handlers do that once. */
export function routePattern(route: Route): string | RegExp {
  const { before, after } = frame(route.path);
  if (after !== '') return new RegExp(`^${before}[^/]*${after}$`);
  return before.endsWith('/') && before !== '/' ? new RegExp(`^${before}`) : before;
}

/** The undecoded variable part of `path`, which must match the route's pattern. */
export function variableOf(route: Route, path: string): string {
  const { before, after } = frame(route.path);
  return path.slice(before.length, path.length - after.length);
}

/** The fixed parts of a path, before and after its variable. */
function frame(path: string): { readonly before: string; readonly after: string } {
  const [before = '', after = ''] = path.split('{id}');
  return { before, after };
}
