/** Sends a request body of any size, once the node has agreed to take it (`Expect: 100-continue`). */
import type { HttpAttempt } from './attempt.ts';
import type { HttpFailure, HttpRequest, NodeResponse } from './exchange.ts';
import { readResponse, StreamConnection } from './stream-connection.ts';
import type { Dial } from './tls.ts';

/** A node sends nothing while it deletes the keys of an interrupted restore, which takes as long as their import. */
const silenceMs = 30 * 60_000;

/** Uses a connection of its own. An error of the source makes the request fail. */
export function startUpload(
  request: HttpRequest & { readonly upload: AsyncIterable<Uint8Array> },
  dial: Dial,
  finish: (result: NodeResponse | HttpFailure) => void,
): HttpAttempt {
  // With `Connection: close`, a server that refuses the body could reset the connection before its reason is read.
  const headers = { ...request.headers, Connection: 'keep-alive', 'Transfer-Encoding': 'chunked' };
  // While false, the node has done nothing and the source is unread, so the request can go to another node.
  let hasStarted = false;
  const connection: StreamConnection = new StreamConnection({ ...request, headers }, dial, {
    onContinue() {
      if (hasStarted) return;
      hasStarted = true;
      connection.attempt.end();
      connection.socket.setTimeout(silenceMs, () => connection.destroy(new Error(`no progress for ${silenceMs} ms`)));
      send(connection, request.upload).catch((error: unknown) => {
        connection.destroy(error instanceof Error ? error : new Error('the source of the upload failed'));
      });
    },
    onResponse: (response) => void readResponse(connection, response).then(finish),
    onFailure: (failure) => finish({ ...failure, noEffect: !hasStarted }),
  });
  return connection.attempt;
}

async function send(connection: StreamConnection, source: AsyncIterable<Uint8Array>): Promise<void> {
  const { socket, attempt } = connection;
  // After an early refusal, the rest of the body is not wanted.
  const isWanted = (): boolean => !attempt.responded && !connection.isClosed;
  let resume: () => void = () => undefined;
  socket.on('drain', () => resume()).once('close', () => resume());
  for await (const chunk of source) {
    if (!isWanted()) return;
    // An empty chunk would end the body.
    if (chunk.length === 0) continue;
    socket.cork();
    socket.write(`${chunk.length.toString(16)}\r\n`, 'latin1');
    socket.write(chunk);
    const hasSpace = socket.write('\r\n', 'latin1');
    const drained = hasSpace ? undefined : new Promise<void>((resolve) => (resume = resolve));
    socket.uncork();
    await drained;
  }
  if (isWanted()) socket.write('0\r\n\r\n', 'latin1');
}
