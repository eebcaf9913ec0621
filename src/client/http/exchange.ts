/** One request to one node, and its two possible results. */
import type { IncomingHttpHeaders } from 'node:http';
import { errorTable } from '../../api/errors.ts';

export interface HttpRequest {
  readonly method: string;
  /** A URL without a trailing slash. It may have a path prefix. */
  readonly node: string;
  /** The path and query, sent without normalization. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | undefined;
  /** Sent in place of `body`. It needs the header `Expect: 100-continue`. */
  readonly upload?: AsyncIterable<Uint8Array> | undefined;
  readonly timeoutMs: number;
  /** On a pooled connection, the response must begin within this time. The default is `timeoutMs`. */
  readonly silenceMs?: number | undefined;
  readonly connectTimeoutMs: number;
  /** The sender has taken no connection from `ConnectionLimiter`, so none is given back. */
  readonly unqueued?: true | undefined;
  /** No call waits for the response, or each that does has a timer. The request does not keep the process alive. */
  readonly background?: true | undefined;
  /** The request can be repeated on another node, so `abandon` may end it. */
  readonly abandonable?: boolean | undefined;
  /** The sender chooses a node again if the request fails as `overtaken`. */
  readonly reroutable?: true | undefined;
  /** Receives each line of a successful response as it arrives, instead of the response's body. */
  readonly onLine?: ((line: string) => void) | undefined;
}

export interface NodeResponse {
  readonly type: 'answer';
  readonly status: number;
  /** Names in lower case. */
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** Only the end of the connection delimited the body, which may therefore be incomplete. Only a proxy does that. */
  readonly endedAtClose?: true;
}

export interface HttpFailure {
  readonly type: 'failure';
  /** A human-readable reason, such as `connection refused`. */
  readonly reason: string;
  /** No part of the request was sent, so it certainly had no effect. */
  readonly neverSent: boolean;
  /** The cluster check stopped the request, or its upload had not started, so it had no effect. */
  readonly noEffect?: boolean;
  readonly timedOut: boolean;
  /** The TLS handshake failed in a way that a retry does not fix, such as an untrusted certificate. */
  readonly tlsFailed?: boolean;
  /** The address belongs to another cluster, or to a server that does not pass requests on to a node. */
  readonly foreign?: 'cluster' | 'server';
  /** A reused connection broke. The node may have just closed it as idle, so this says little about the node. */
  readonly onReusedConnection: boolean;
  /** The request timed out on a reused connection, before any response. */
  readonly wasSilent?: boolean;
  /** The node is not at fault: this process stalled, the cluster is not pinned yet, or the timeout was too long. */
  readonly blameless?: boolean;
  /** The request was not sent, because other addresses responded to a new store first. It is also `blameless`. */
  readonly overtaken?: boolean;
  /** `abandon` ended the request. It also counts as timed out. */
  readonly abandoned?: boolean;
  readonly cause: Error;
}

/** A socket to a thread of this process, which can carry a request without HTTP's framing. */
export interface WholeSender {
  /**
   * Returns false, and sends nothing, if the request has to be framed. In `headerText`, each header is preceded by
   * CR LF. The response goes to `receiver`, or arrives as bytes.
   */
  maybeSendWhole(request: HttpRequest, headerText: string, receiver: WholeReceiver): boolean;
}

export interface WholeReceiver {
  onWhole(status: number, headers: IncomingHttpHeaders, body: Buffer): void;
}

/** Whether the status says that this server cannot serve the request, although another one may. */
export function turnsAway(status: number): boolean {
  return (status >= 502 && status <= 504) || status === errorTable.wrong_cluster.status;
}

/** A failure that the client found by itself, without a socket error. */
export function failureOf(reason: string): HttpFailure {
  const cause = new Error(reason);
  return { type: 'failure', reason, neverSent: false, timedOut: false, onReusedConnection: false, cause };
}

export function unsendable(): HttpFailure {
  return { ...failureOf('the request has a character that HTTP forbids'), neverSent: true };
}

/** This error and the next have codes like those of `node:http`, because applications see them as a `cause`. */
export function connectionLost(): Error {
  return Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' });
}

export function invalidResponse(transferCoding?: string): Error {
  if (transferCoding !== undefined) {
    return new Error(`responded with Transfer-Encoding: ${transferCoding}; turn off the proxy's compression`);
  }
  return Object.assign(new Error('invalid HTTP response'), { code: 'HPE_INVALID' });
}
