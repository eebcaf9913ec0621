/** Holds the HTTP port of a node that cannot start yet or was removed, so that probes and clients learn why. */
import { problem, problemContentType } from '../../../api/errors.ts';
import type { OutgoingBody } from '../../../api/schemas.ts';
import type { Config } from '../../../config/config.ts';
import { assert } from '../../../base/assert.ts';
import type { Logger } from '../../../base/logger.ts';
import { removalAdvice } from '../../../network/transport/removal-notice.ts';
import { partitionsMax } from '../../../topology/replication.ts';
import { createHttpServer, interceptConnections, listen } from '../../../network/sockets/listen.ts';
import type { HttpContext } from '../http-context.ts';
import { createClientAcceptor } from './client-tls.ts';
import { addCorsHeaders, allowedOriginOf, isPreflight, preflightHeaders } from './cors.ts';
import { RequestIds } from './request-ids.ts';
import { cursorAllowanceBytes, eventSourceCursor, eventStream, retryEvent } from '../watch-resume.ts';

const connectionsMax = 128;
const idleTimeoutMs = 5000;

export type NoData = NonNullable<OutgoingBody<'readyz'>['noData']>;

export interface WaitingServer {
  /** Frees the port. Never rejects. */
  close(): Promise<void>;
}

/** Never rejects: if the port is unavailable, the node keeps waiting and its regular listener reports the error. */
export async function startWaitingServer(options: {
  readonly config: Pick<Config, 'nodeId' | 'http' | 'tls' | 'cors' | 'limits'>;
  readonly certificates?: HttpContext['certificates'];
  readonly logger: Logger;
  readonly reasons: () => readonly [string, ...string[]];
  readonly noData: () => NoData | undefined;
}): Promise<WaitingServer> {
  const { config, logger, reasons, noData } = options;
  const { nodeId } = config;
  const requestIds = new RequestIds();
  // The partition count, which decides the size of a watch's cursor, is not known yet.
  const maxHeaderSize = config.limits.headerBytesMax + cursorAllowanceBytes(partitionsMax);
  const server = createHttpServer({ maxHeaderSize }).on('request', (request, response) => {
    const origin = allowedOriginOf(request, config.cors.origins);
    const headers = ['Connection', 'close', 'Flotilla-Node', nodeId];
    if (origin !== undefined) addCorsHeaders(origin, headers);
    const send = (status: number, body: object | string, contentType = 'application/json'): void => {
      const text = typeof body === 'string' ? body : `${JSON.stringify(body)}\n`;
      headers.push('Content-Type', contentType, 'Content-Length', String(Buffer.byteLength(text)));
      headers.push('Cache-Control', 'no-store');
      if (status === 503) headers.push('Retry-After', '1');
      response.writeHead(status, headers).end(text);
    };
    const path = request.url?.replace(/\/?(\?.*)?$/, '');
    // Closing with an unread body would reset the connection, and the client would not learn that nothing was applied.
    request.resume().once('end', () => {
      if (origin !== undefined && isPreflight(request)) {
        return void response.writeHead(204, [...headers, ...preflightHeaders(request)]).end();
      }
      if (path === '/livez') return send(200, { status: 'ok', nodeId });
      if (path === '/readyz') return send(503, { status: 'not_ready', nodeId, reasons: reasons(), noData: noData() });
      const detail = refusalDetail(nodeId, reasons()[0]);
      const refusal = problem({ code: 'no_leader', detail, requestId: requestIds.next() });
      const cursor = eventSourceCursor(request);
      if (cursor === undefined) send(503, refusal, problemContentType);
      else send(200, retryEvent(cursor, refusal), eventStream);
    });
  });
  const host = {
    nodeId,
    corsOrigins: config.cors.origins,
    newRequestId: () => requestIds.next(),
    refused: () => undefined,
  };
  const acceptor = createClientAcceptor(options, host, (socket) => readByNode?.(socket));
  const readByNode = acceptor && interceptConnections(server, (socket) => acceptor.accept(socket));
  assert(acceptor === undefined || readByNode !== undefined, 'Node lets TLS precede its HTTP parser');
  server.maxConnections = connectionsMax;
  server.timeout = idleTimeoutMs;
  server.on('error', (error) => logger.warn({ err: error }, 'cannot serve health checks while the node starts'));
  await listen(server, config.http).catch(() => undefined);
  return {
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        acceptor?.closePending();
        server.closeAllConnections();
      }),
  };
}

/** A reason without a summary completes the sentence "Node n1 is", and includes its remedy. */
function refusalDetail(nodeId: string, reason: string): string {
  const summary = summaryOf(nodeId, reason);
  if (summary === undefined) return `Node ${nodeId} is ${reason}.`;
  return `Node ${nodeId} ${summary}. Use another node, or see GET /readyz for the cause.`;
}

function summaryOf(nodeId: string, reason: string): string | undefined {
  if (reason === removalAdvice(nodeId)) return 'was removed from its cluster';
  if (reason.startsWith('starting')) return 'is starting';
  if (reason.startsWith('waiting to join')) return 'is waiting to join a cluster';
  return reason.startsWith('waiting to rejoin') ? 'is waiting to rejoin its cluster' : undefined;
}
