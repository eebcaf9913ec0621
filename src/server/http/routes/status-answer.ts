import { isRefusal } from '../../service/refusal.ts';
import { refusalFailure } from '../failure.ts';
import type { Exchange } from '../server/exchange.ts';

/** Responds with a status that a service returned, or with its refusal. */
export function answerStatus(exchange: Exchange, status: object, headers: string[] = []): void {
  if (isRefusal(status)) exchange.problem(refusalFailure(status));
  else exchange.json(200, status, headers);
}
