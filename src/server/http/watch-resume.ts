/** The exceptions to general HTTP handling that let a watch resume. */
import { problem, type Problem } from '../../api/errors.ts';
import { cursorLengthMax } from '../service/watch/cursor.ts';
import type { RequestHead } from './server/carrier.ts';
import type { Exchange } from './server/exchange.ts';
import type { Failure } from './failure.ts';
import type { HttpContext } from './http-context.ts';
import { chooseType, isAccepted } from './parse/accept.ts';

/** Events are always UTF-8, but Python's requests decodes a text type without a charset as Latin-1. */
export const eventStream = 'text/event-stream; charset=utf-8';
export const eventType = 'text/event-stream';
export const ndjson = 'application/x-ndjson';

/** The same delay as the `Retry-After` that other clients get. */
const refusalRetryMs = 1000;
const snapshotUrl = /^\/v1\/(?:kv|count|snapshots(?:\/renew|\/get)?)\?/;
const watchUrl = /^\/v1\/watch\/?(\?|$)/;

/**
 * Added to `limits.headerBytesMax`, because a cursor grows with the partition count. A browser sends two: the first one
 * in the URL, and the latest in `Last-Event-ID`.
 */
export function cursorAllowanceBytes(partitions: number): number {
  return 2 * cursorLengthMax(partitions);
}

/** The `from` of a watch, the `since` of a backup, a snapshot's id, or ''. It does not count against `limits.urlBytesMax`. */
export function cursorInUrl(url: string): string {
  if (/^\/v1\/backup\/?\?/.test(url)) return /[?&]since=([\w-]+)(?:&|$)/.exec(url)?.[1] ?? '';
  if (snapshotUrl.test(url)) return /[?&](?:snapshot=|cursor=[\w.-]+(?:~|%7E))([\w-]+)(?:&|$)/.exec(url)?.[1] ?? '';
  return watchUrl.test(url) ? (/[?&]from=([\w-]+)(?:&|$)/.exec(url)?.[1] ?? '') : '';
}

/**
 * Refuses a request. An EventSource never reconnects after a status other than 200 (WHATWG HTML, section 9.2.3), so a
 * temporary refusal reaches it as a stream of one `end` event. That requires a cursor: without one, the client would
 * take the 200 as the start of its watch and miss the changes until the next attempt.
 */
export function refuse({ metrics }: HttpContext, exchange: Exchange, refusal: Failure): void {
  const cursor = eventSourceCursor(exchange.request);
  if (cursor === undefined) return exchange.problem(refusal);
  const reason = problem({ ...refusal, requestId: exchange.requestId() });
  if (!reason.retryable) return exchange.problem(refusal);
  metrics.requests.refused(refusal.code);
  exchange.usage.failed(refusal.code);
  const body = retryEvent(cursor, reason);
  exchange.respond(200, ['Content-Type', eventStream, 'Cache-Control', 'no-store', 'Vary', 'Accept'], body);
}

/** The id is repeated because a parser may start each connection with an empty one. */
export function retryEvent(cursor: string, reason: Problem): string {
  return `retry: ${refusalRetryMs}\nid: ${cursor}\nevent: end\ndata: ${JSON.stringify(reason)}\n\n`;
}

/** Undefined unless the request is an EventSource that resumes a watch. */
export function eventSourceCursor({ method, url = '', headers }: RequestHead): string | undefined {
  const { accept, 'last-event-id': lastEventId = '' } = headers;
  if (method !== 'GET' || !watchUrl.test(url)) return undefined;
  if (!isAccepted(accept, eventType) || chooseType(accept, eventType, ndjson) === ndjson) return undefined;
  const cursor = String(lastEventId) || cursorInUrl(url);
  return /^[\w-]+$/.test(cursor) ? cursor : undefined;
}
