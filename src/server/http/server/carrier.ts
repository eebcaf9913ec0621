/** What carries a request in and its answer out: Node's own objects, or a connection that reads plain requests by itself (`direct-connection.ts`). */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';

/** What a request says before its body. Node's `IncomingMessage` is one. */
export interface RequestHead {
  readonly method?: string | undefined;
  /** The request target as it was sent. */
  readonly url?: string | undefined;
  readonly httpVersion: string;
  readonly headers: IncomingHttpHeaders;
  /** Name, value, name, value. Absent on the fast path, which takes no request with a repeated header. */
  readonly rawHeaders?: readonly string[];
  /** All of it has come, its body too. */
  readonly complete: boolean;
}

/** A request that came whole. */
export interface WholeRequest extends RequestHead {
  readonly complete: true;
  readonly body: Buffer;
}

/** Takes one answer, as much of it as all answers have. Node's `ServerResponse` is one. */
export interface Responder {
  /** False: the connection ends with this answer. */
  readonly shouldKeepAlive: boolean;
  /** `headers`: name, value, name, value; checked by whoever brings them to hold nothing that ends a line. */
  writeHead(status: number, headers: string[]): unknown;
  end(body: Buffer | string): unknown;
}

export interface NodeCarrier {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface DirectCarrier {
  readonly request: WholeRequest;
  readonly response: Responder;
}
