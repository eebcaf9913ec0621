/** The declaration of a route. Single-key requests use `handlers.ts` instead. */
import type { Operation } from '../../metrics/ports.ts';
import type { Exchange } from '../server/exchange.ts';
import type { HttpContext } from '../http-context.ts';
import type { Permission } from '../../service/access.ts';
import type { RequestMemory } from '../../service/memory-budget.ts';

export interface Route {
  /** An exact path. A trailing slash matches any rest, and `{id}` matches one segment. */
  readonly path: string;
  /** The role that all its methods require. The service authorizes keys, so their routes need only `token`. */
  readonly access: Exclude<Permission, 'status'> | 'public';
  /** A route for any token that also works without a quorum, as all `monitor` routes do. See `Permission`. */
  readonly isStatus?: true;
  /** The label for metrics and logs, or a function that derives it from the method. */
  readonly operation: Operation | ((method: string) => Operation);
  /** Any other method gets 405. */
  readonly methods: readonly string[];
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

/** The methods of a route that changes nothing. */
export const reading = ['GET', 'HEAD'] as const;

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
