/**
 * Serves single-key requests without Express, which spends three quarters of a request's time before the first route.
 * They pass the same checks (`gate.ts`) and reach the same handlers.
 */
import type { Exchange } from './exchange.ts';
import type { HttpContext } from '../http-context.ts';
import { handleKey, keyPrefix } from '../routes/handlers.ts';

/** Serves the exchange if it is a single-key request in the usual form, and returns whether it was. */
export function maybeHandleFast(context: HttpContext, exchange: Exchange): boolean {
  if (!context.config.limits.fastPath) return false;
  if (exchange.request.url?.startsWith(keyPrefix) !== true) return false;
  switch (exchange.request.method) {
    case 'GET':
    case 'HEAD':
    case 'PUT':
    case 'DELETE':
      handleKey(context, exchange);
      return true;
    default:
      return false;
  }
}
