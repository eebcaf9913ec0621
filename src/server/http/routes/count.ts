/** `GET /v1/count`: the number of keys in a range. */
import { startAfter } from '../../service/scan/cursor.ts';
import { checked } from '../checked-body.ts';
import { failure, refusalFailure } from '../failure.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { failsOnStall, parseClientTimeout, parseQuery, plainContext } from '../parse/key-options.ts';
import { boundParameters, parseBounds, parseBytes } from '../parse/scan-query.ts';
import { splitTarget } from '../parse/target.ts';
import { reading, type Route } from './route.ts';

const known = [...boundParameters, 'after', 'afterBase64', 'cursor', 'consistency', 'route'];

export const countRoute: Route = {
  path: '/v1/count',
  access: 'token',
  operation: 'count',
  methods: reading,
  serve: async ({ kv, config: { limits } }, exchange) => {
    const { headers, url = '' } = exchange.request;
    const query = parseQuery(splitTarget(url).query);
    if (query.type === 'failure') return exchange.problem(query);
    const { values } = query;
    const unknown = [...values.keys()].find((name) => !known.includes(name));
    if (unknown !== undefined) {
      const detail = `Unknown query parameter ${JSON.stringify(unknown)}. A count accepts ${known.join(', ')}.`;
      return exchange.problem(failure('invalid_request', detail));
    }
    if ((values.get('consistency') ?? 'linearizable') !== 'linearizable') {
      return exchange.problem(failure('invalid_request', 'Counts support only consistency=linearizable.'));
    }
    const timeoutMs = parseClientTimeout(headers, limits);
    if (typeof timeoutMs === 'object') return exchange.problem(timeoutMs);
    const bounds = parseBounds(values, limits.keyBytesMax);
    if (bounds.type === 'failure') return exchange.problem(bounds);
    const after = parseBytes(values, 'after', limits.keyBytesMax);
    if (after !== undefined && !Buffer.isBuffer(after)) return exchange.problem(after);
    const whole = { from: bounds.from, to: bounds.to, reverse: false, keysOnly: true };
    const range = after === undefined || after.length === 0 ? whole : startAfter(whole, after);

    // A disconnect cannot be distinguished from a half-close.
    const mayBeAbandoned = (): boolean => !exchange.connection.socket.readable;
    const request = { range, cursor: values.get('cursor'), mayBeAbandoned };
    const context = { ...plainContext(exchange, timeoutMs), failOnStall: failsOnStall(headers) };
    const outcome = await kv.count(request, context);
    if (outcome.type === 'refused') return exchange.problem(refusalFailure(outcome));
    if (outcome.type === 'failed') return exchange.problem(outcomeFailure(outcome.outcome, 'read', ''));
    exchange.json(200, checked('count', { count: outcome.count, cursor: outcome.cursor }));
  },
};
