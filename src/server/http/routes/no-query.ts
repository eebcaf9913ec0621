/** Routes that take no parameters. */
import type { Exchange } from '../server/exchange.ts';
import { failure } from '../failure.ts';
import { parseQuery } from '../parse/key-options.ts';
import { splitTarget } from '../parse/target.ts';

/** Refuses any query parameter, because the client would expect it to have an effect. Returns whether it refused. */
export function maybeRefuseQuery(exchange: Exchange): boolean {
  const parameters = parseQuery(splitTarget(exchange.request.url ?? '').query);
  if (parameters.type === 'failure') {
    exchange.problem(parameters);
    return true;
  }
  const [name] = parameters.values.keys();
  if (name === undefined) return false;
  exchange.problem(failure('invalid_request', `Unknown query parameter ${JSON.stringify(name)}.`));
  return true;
}
