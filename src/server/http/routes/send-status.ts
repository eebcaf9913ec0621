import type { OutgoingBody, SchemaName } from '../../../api/schemas.ts';
import { isRefusal, type Refusal } from '../../service/refusal.ts';
import type { CheckedBody, OnlyFieldsOf } from '../checked-body.ts';
import { refusalFailure } from '../failure.ts';
import type { Exchange } from '../server/exchange.ts';

/** Responds with a status that a service returned, or with its refusal. Checks the status like `checked`. */
export function sendStatus<Name extends SchemaName, Body extends OutgoingBody<Name> | Refusal>(
  exchange: Exchange,
  _schema: Name,
  status: Body & OnlyFieldsOf<Name, Exclude<Body, Refusal>>,
  headers: string[] = [],
): void {
  if (isRefusal(status)) exchange.problem(refusalFailure(status));
  else exchange.json(200, status as unknown as CheckedBody, headers);
}
