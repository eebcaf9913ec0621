/** A request with its response: Node's own objects, or those of the fast path (`direct-connection.ts`). */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';

/** The request line and headers. Node's `IncomingMessage` implements this. */
export interface RequestHead {
  readonly method?: string | undefined;
  /** The request target as it was sent. */
  readonly url?: string | undefined;
  readonly httpVersion: string;
  readonly headers: IncomingHttpHeaders;
  /** Name, value, name, value. Absent on the fast path, which takes no request with a repeated header. */
  readonly rawHeaders?: readonly string[];
  /** The whole request has arrived, including its body. */
  readonly complete: boolean;
}

/** A request that arrived together with its body. */
export interface WholeRequest extends RequestHead {
  readonly complete: true;
  readonly body: Buffer;
}

/** The methods that every response needs. Node's `ServerResponse` implements this. */
export interface Responder {
  /** If false, the connection closes after this response. */
  readonly shouldKeepAlive: boolean;
  /** `headers` is name, value, name, value. The caller must ensure that they contain no line break. */
  writeHead(status: number, headers: string[]): unknown;
  end(body: Buffer | string): unknown;
}

/** Sends a response in parts. Node's `ServerResponse` implements this. */
export interface PartWriter {
  /** Returns false if the socket's buffer is full. */
  write(part: Buffer | string): boolean;
  end(part: string): unknown;
}

export interface DirectResponder extends Responder {
  /** Follows a `writeHead` without a length, in place of `end`. */
  inChunks(): PartWriter;
}

export interface NodeCarrier {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface DirectCarrier {
  readonly request: WholeRequest;
  readonly response: DirectResponder;
}
