/**
 * Sends a small request to the store's own thread, and its response back, as one message each. That saves two streams
 * and the framing, which take more CPU time than a read itself. Either end may use the connection's bytes instead, so
 * large, streamed and unusual exchanges are plain HTTP, with its flow control.
 *
 * A request enters the server's fast path where that has finished reading, and so passes the same checks and handlers
 * as any request. Closing the port aborts it, as closing a socket does.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { WholeSender, WholeReceiver } from '../client/http/exchange.ts';
import type { ThreadConnection } from '../server/http/server/server.ts';
import type { PortSocket } from './port-socket.ts';

/** The body is Latin-1. */
type RequestMessage = [method: string, url: string, headerText: string, body: string];

/** `headers` has a line for each name and each value. */
type ResponseMessage = [status: number, headers: string, body: string, isText: boolean];

/** Up to this size, copying a string costs less than allocating and transferring a buffer. */
const bodyLengthMax = 16 * 1024;

const noBody = Buffer.alloc(0);

/** The application's end. */
export function sendWhole(socket: PortSocket): PortSocket & WholeSender {
  let receiver: WholeReceiver | undefined;
  // An idle connection must not keep the last call, with its value and its signal.
  const forget = (): void => (receiver = undefined);
  let isListening = false;
  socket.onMessage = (message) => {
    const [status, headers, body, isText] = message as ResponseMessage;
    const waiting = receiver;
    forget();
    waiting?.onWhole(status, headersOf(headers), Buffer.from(body, isText ? 'utf8' : 'latin1'));
  };
  const maybeSendWhole: WholeSender['maybeSendWhole'] = ({ method, path, body }, headerText, waiting) => {
    if (body !== undefined && body.length > bodyLengthMax) return false;
    receiver = waiting;
    // A large response arrives as bytes. Only a pooled connection gets here, and it is being read already.
    if (!isListening) socket.on('data', forget);
    isListening = true;
    const text = body === undefined ? '' : Buffer.from(body.buffer, body.byteOffset, body.length).toString('latin1');
    socket.post([method, path, headerText, text] satisfies RequestMessage);
    return true;
  };
  return Object.assign(socket, { maybeSendWhole });
}

/** The node's end. */
export function serveWhole(socket: PortSocket, connection: ThreadConnection): void {
  const maybeRespond = (status: number, headers: readonly string[], body: Buffer | string): boolean => {
    if (body.length > bodyLengthMax) return false;
    const isText = typeof body === 'string';
    socket.post([
      status,
      headers.join('\n'),
      isText ? body : body.toString('latin1'),
      isText,
    ] satisfies ResponseMessage);
    return true;
  };
  socket.onMessage = (message) => {
    const [method, url, headerText, text] = message as RequestMessage;
    const body = text === '' ? noBody : Buffer.from(text, 'latin1');
    if (connection.maybeServe({ method, url, headerText, body }, maybeRespond)) return;
    socket.push(Buffer.from(`${method} ${url} HTTP/1.1${headerText}\r\n\r\n${text}`, 'latin1'));
  };
}

/** The node's responses have a fixed set of header names, and repeat none. */
const lowerCaseNames = new Map<string, string>();

function headersOf(text: string): IncomingHttpHeaders {
  const lines = text.split('\n');
  const headers: IncomingHttpHeaders = {};
  for (let at = 0; at < lines.length; at += 2) {
    const sent = lines[at] as string;
    let name = lowerCaseNames.get(sent);
    if (name === undefined) lowerCaseNames.set(sent, (name = sent.toLowerCase()));
    headers[name] = lines[at + 1];
  }
  return headers;
}
