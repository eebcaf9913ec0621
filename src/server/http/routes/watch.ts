/** The routes that start a watch or return a cursor. */
import { problem } from '../../../api/errors.ts';
import { discardingSink, type WatchEnd, type WatchSink } from '../../service/watch/watcher.ts';
import type { WatchOutcome } from '../../service/watch/hub.ts';
import type { Refusal } from '../../service/refusal.ts';
import { checked } from '../checked-body.ts';
import { failure, isFailure, refusalFailure, type Failure } from '../failure.ts';
import type { HttpContext } from '../http-context.ts';
import { outcomeFailure } from '../outcome-failure.ts';
import { chooseType } from '../parse/accept.ts';
import { parseWatch, watchParameters } from '../parse/watch-query.ts';
import { withPages } from '../watch-pages.ts';
import { eventStream, eventType, ndjson, refuse } from '../watch-resume.ts';
import { asEvents, asLines, SharedBodies, sinkOf } from '../watch-sink.ts';
import { endpoint, route, type Reply, type Request } from './endpoint.ts';

/** The timeout is the time within which the watch must start. */
const input = { query: watchParameters, timed: true, withoutHead: true } as const;

export const watchRoutes = [
  route('/v1/watch', 'token', 'watch', { GET: endpoint(input, serveWatch) }),
  route('/v1/watch/cursor', 'token', 'watch', { GET: endpoint(input, serveCursor) }),
];

/** Returns the first bookmark of a watch that would start now. */
async function serveCursor({ kv, config, exchange, query, caller, timeoutMs }: Request<typeof input>): Promise<Reply> {
  const call = parseWatch(query, exchange.request.headers, config.limits.keyBytesMax);
  if (isFailure(call)) return call;
  const { target, from, initial, transactions } = call;
  if (from !== undefined)
    return failure('invalid_request', 'This route returns a new cursor. To resume, use /v1/watch.');
  if (initial) return failure('invalid_request', 'This route returns only a cursor. For initial, use /v1/watch.');
  const begin = (): WatchSink => ({
    ...discardingSink,
    bookmark: (cursor) => exchange.json(200, checked('watchCursor', { cursor })),
    end: (end) => exchange.problem(failureOf(end)),
  });
  const outcome = await kv.watch({ target, from, transactions, begin, cursorOnly: true }, { ...caller, timeoutMs });
  return outcome.type === 'watching' ? undefined : refusalOf(outcome);
}

async function serveWatch(request: Request<typeof input>): Promise<Reply> {
  const { kv, watchBalance, config, exchange, query, caller, timeoutMs } = request;
  const { headers } = exchange.request;
  const call = parseWatch(query, headers, config.limits.keyBytesMax);
  if (isFailure(call)) return call;
  const format = chooseType(headers.accept, eventType, ndjson) === ndjson ? asLines : asEvents;
  const { target, from, initial, transactions } = call;
  const { connection, usage } = exchange;
  usage.concerns(target.type, target.bytes);
  const wantsHints = format === asLines && headers['flotilla-leader-hints'] === 'true';
  const wantsBalance = wantsHints && headers['flotilla-balance-hints'] === 'true';
  const wantsPages = format === asLines && headers['flotilla-listing-pages'] === 'true';
  // A request pipelined after the watch would have to wait for its end.
  connection.closing = true;
  const begin = (): WatchSink => {
    const type = format === asLines ? ndjson : eventStream;
    const counted = watchBalance.open(() => kv.leaderOfWatch(target));
    connection.whenClosed(counted.close);
    connection.whenClosed(usage.openWatch());
    // Proxies must neither buffer nor cache the stream.
    const stream = exchange.stream([
      'Content-Type',
      type,
      'Cache-Control',
      'no-store',
      'X-Accel-Buffering',
      'no',
      'Vary',
      'Accept',
      ...(transactions ? ['Flotilla-Transactions', 'true'] : []),
      ...(wantsHints ? ['Flotilla-Watch-Load', watchBalance.isCrowded ? 'high' : 'low'] : []),
    ]);
    exchange.detach();
    // Confirms the start of the watch to the client without waiting for the first event.
    exchange.node.response.flushHeaders();
    if (format === asEvents) stream.send(`retry: ${retryMs}\n\n`);
    const requestId = exchange.requestId();
    const problemOf = (end: WatchEnd): object => problem({ ...failureOf(end), requestId });
    const sink = sinkOf({ exchange, stream, format, bodies: bodiesOf(kv), problemOf });
    const bookmark = (cursor: string): void => {
      const leader = counted.leader();
      const quieter = wantsBalance ? counted.quieterNode() : undefined;
      stream.send(`${JSON.stringify({ event: 'bookmark', cursor, leader, quieter })}\n`);
    };
    const hinted = wantsHints ? { ...sink, bookmark } : sink;
    return wantsPages ? withPages(hinted, stream, usage) : hinted;
  };
  const outcome = await kv.watch({ target, from, initial, transactions, begin }, { ...caller, timeoutMs });
  if (outcome.type === 'watching') connection.whenClosed(outcome.close);
  else refuse(request, exchange, refusalOf(outcome));
}

/** How long a browser waits before it reconnects. */
const retryMs = 500;

const bodiesByNode = new WeakMap<HttpContext['kv'], SharedBodies>();

function bodiesOf(kv: HttpContext['kv']): SharedBodies {
  return bodiesByNode.getOrInsertComputed(kv, () => new SharedBodies());
}

function refusalOf(outcome: Exclude<WatchOutcome, { type: 'watching' }> | Refusal): Failure {
  switch (outcome.type) {
    case 'too_old':
      return expired(outcome.detail);
    case 'refused':
      return refusalFailure(outcome);
    case 'bad_cursor':
      return failure('invalid_request', `Invalid cursor: ${outcome.detail}.`);
    case 'too_many':
      return failure('overloaded', `${outcome.detail}.`, { headers: ['Retry-After', '1'] });
    case 'failed':
      return outcomeFailure(outcome.outcome, 'watch', '');
  }
}

function expired(detail: string): Failure {
  return failure(
    'cursor_expired',
    `The changes after this cursor are no longer available: ${detail}. ` +
      'Discard your copy and watch with initial=true, or take a new cursor (GET /v1/watch/cursor), read the keys, ' +
      'then watch from that cursor.',
  );
}

function failureOf(end: WatchEnd): Failure {
  switch (end.type) {
    case 'too_old':
    case 'too_many':
    case 'refused':
    case 'failed':
      return refusalOf(end);
    case 'no_contact':
      return failure('no_leader', `${end.detail}. Resume on another node.`);
    case 'shutting_down':
      return failure('shutting_down', 'This node is shutting down. Resume on another node.');
  }
}
