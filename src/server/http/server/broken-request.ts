/**
 * Closes a connection with an error when there is no parsed request: the parser has failed, or the node is stopping.
 * There is no response object, so the error is written directly to the socket.
 */
import { STATUS_CODES } from 'node:http';
import { errorTable, problem, problemContentType, type ErrorCode } from '../../../api/errors.ts';
import type { HttpConnection } from './connection.ts';
import { addCorsHeaders, allowedOriginIn } from './cors.ts';
import type { ExchangeHost, Exchange } from './exchange.ts';
import { headersTooLarge } from './header-limit.ts';

export function refuseBrokenRequest(options: {
  readonly error: NodeJS.ErrnoException & { readonly rawPacket?: Buffer };
  readonly connection: HttpConnection<Exchange>;
  readonly host: ExchangeHost;
  /** The connection closes after the earlier responses, without an error. */
  readonly isSilent?: boolean;
}): void {
  const { error, connection, host } = options;
  const { socket } = connection;
  if (connection.closing) return;
  connection.closing = true;
  const description = describe(error.code);
  const action = description === undefined || !socket.writable ? 'cut_off' : connection.afterBrokenBytes();
  if (action === 'finish_earlier') return;
  if (description === undefined || action === 'cut_off') {
    socket.destroy();
    return;
  }
  if (options.isSilent === true) return connection.afterQueuedResponses(() => socket.destroySoon());
  connection.allowedOrigin = allowedOriginIn(error.rawPacket, host.corsOrigins) ?? connection.allowedOrigin;
  endWith(description, connection, host);
}

/**
 * Closes an idle connection. A request that is already in transit is dropped without being served. Its client reads
 * this error as the response, which is accurate.
 */
export function closeIdleConnection(connection: HttpConnection<Exchange>, host: ExchangeHost): void {
  if (connection.closing) return;
  connection.closing = true;
  endWith({ code: 'shutting_down', detail: 'This node is shutting down. Try another node.' }, connection, host);
}

/** Discards input for a while before it destroys the socket, so that a reset cannot overtake the response. */
function endWith(description: Description, connection: HttpConnection<Exchange>, host: ExchangeHost): void {
  const { socket } = connection;
  connection.afterQueuedResponses(() => {
    const lingerTimer = setTimeout(() => socket.destroy(), host.lingerTimeoutMs);
    socket.once('close', () => clearTimeout(lingerTimer));
    socket.once('end', () => socket.destroySoon());
    if (socket.writable) socket.end(rawProblem(description, host, connection.allowedOrigin));
  });
}

interface Description {
  readonly code: ErrorCode;
  readonly detail: string;
}

const encodingAdvice =
  'In the path and query, percent-encode spaces and characters outside ASCII as UTF-8, as in caf%C3%A9%20noir. ' +
  'curl encodes a query with -G --data-urlencode.';

/** Returns undefined if the connection itself has failed, so that no response can be sent. */
function describe(code: string | undefined): Description | undefined {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return headersTooLarge;
    case 'HPE_CHUNK_EXTENSIONS_OVERFLOW':
      return { code: 'value_too_large', detail: 'The chunk extensions exceed the size limit.' };
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return { code: 'request_timeout', detail: 'Timed out waiting for the complete request. Send it again.' };
    case 'HPE_INVALID_URL':
      return { code: 'invalid_request', detail: `The URL is not valid. ${encodingAdvice}` };
    // A space ends the URL, so the parser finds the rest of it in place of "HTTP/".
    case 'HPE_INVALID_CONSTANT':
      return { code: 'invalid_request', detail: `This is not a well-formed HTTP/1.1 request. ${encodingAdvice}` };
    default:
      if (code?.startsWith('HPE_') !== true) return undefined;
      return { code: 'invalid_request', detail: 'This is not a well-formed HTTP/1.1 request.' };
  }
}

export type ProblemHost = Pick<ExchangeHost, 'nodeId' | 'corsOrigins' | 'newRequestId' | 'refused'>;

/** A whole response that closes the connection. */
export function rawProblem(
  { code, detail }: Description,
  host: ProblemHost,
  allowedOrigin: string | undefined,
): string {
  host.refused(code);
  const requestId = host.newRequestId();
  const body = `${JSON.stringify(problem({ code, detail, requestId }))}\n`;
  const { status } = errorTable[code];
  const cors: string[] = [];
  if (allowedOrigin !== undefined) addCorsHeaders(allowedOrigin, cors);
  return [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ''}`,
    `Date: ${new Date().toUTCString()}`,
    `Content-Type: ${problemContentType}`,
    'Cache-Control: no-store',
    `X-Request-Id: ${requestId}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    `Flotilla-Node: ${host.nodeId}`,
    ...cors.flatMap((name, at) => (at % 2 === 0 ? `${name}: ${cors[at + 1]}` : [])),
    'Connection: close',
    '',
    body,
  ].join('\r\n');
}
