/** Reads the bearer token (RFC 6750) of a request, and applies the rule of its route. */
import { principalOf, type Permission, type Principal } from '../../service/access.ts';
import { refusalFailure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { refuse } from '../watch-resume.ts';
import type { Exchange } from './exchange.ts';

/** The principal of one connection. A token is hashed only when the header changes. */
export class ConnectionPrincipal {
  #header: string | undefined;
  #principal: Principal;

  constructor(address: string | undefined) {
    this.#principal = principalOf(undefined, address);
  }

  of(header: string | undefined): Principal {
    if (header !== this.#header) {
      this.#header = header;
      this.#principal = principalOf(/^Bearer +(\S+)$/i.exec(header ?? '')?.[1], this.#principal.address);
    }
    return this.#principal;
  }
}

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
