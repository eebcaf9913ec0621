/** `GET /v1/count`: the number of keys in a range. */
import { startAfter } from '../../service/scan/cursor.ts';
import { failure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { failsOnStall } from '../parse/key-options.ts';
import { bytes, parameter, text } from '../parse/query.ts';
import { boundParameters, boundsOf } from '../parse/scan-query.ts';
import { endpoint, json, route } from './endpoint.ts';

const consistency = parameter((sent = 'linearizable') =>
  sent === 'linearizable' ? sent : failure('invalid_request', 'Counts support only consistency=linearizable.'),
);
const parameters = { ...boundParameters, after: bytes, cursor: text, consistency, route: text };

const count = endpoint({ query: parameters, timed: true }, async ({ kv, exchange, query, caller }) => {
  const { after, cursor } = query;
  const whole = { ...boundsOf(query), reverse: false, keysOnly: true };
  const range = after === undefined || after.length === 0 ? whole : startAfter(whole, after);
  // A disconnect cannot be distinguished from a half-close.
  const mayBeAbandoned = (): boolean => !exchange.connection.socket.readable;
  const failOnStall = failsOnStall(exchange.request.headers);
  const outcome = await kv.count({ range, cursor, mayBeAbandoned }, { ...caller, failOnStall });
  if (outcome.type === 'refused') return outcome;
  if (outcome.type === 'failed') return outcomeFailure(outcome.outcome, 'read', '');
  return json('count', { count: outcome.count, cursor: outcome.cursor });
});

export const countRoute = route('/v1/count', 'token', 'count', { GET: count });
