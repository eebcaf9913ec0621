/**
 * Single keys, answered in front of Express: the same gate before and the same handlers behind, without the three
 * quarters of the time that Express takes before the first route.
 */
import type { Exchange } from './exchange.ts';
import type { FrontContext } from '../front-context.ts';
import { handleKey, keyPrefix } from '../routes/handlers.ts';

/** Answers the exchange when it is a single-key request in its usual form; returns whether it was. */
export function maybeHandleFast(context: FrontContext, exchange: Exchange): boolean {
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
