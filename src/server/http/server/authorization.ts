/** Applies the access rule of a route to the request's principal. */
import type { Permission } from '../../service/access.ts';
import { refusalFailure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { refuse } from '../watch-resume.ts';
import type { Exchange } from './exchange.ts';

/**
 * Runs before anything else about a request is parsed, redirected or read. The services authorize again, with the keys.
 * `action` names the route in the audit log. Returns whether the request was refused.
 */
export function maybeRefuseCaller(
  context: HttpContext,
  exchange: Exchange,
  permission: Permission,
  action: string,
): boolean {
  const refused = context.access.checkAndCount(exchange.principal, permission, action);
  if (refused !== undefined) refuse(context, exchange, refusalFailure(refused));
  return refused !== undefined;
}
