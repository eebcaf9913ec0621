/** The timeouts of a request and the classification of its failure, on a pooled connection and a stream's alike. */
import type { Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import type { TLSSocket } from 'node:tls';
import { hostNames } from '../../base/host-names.ts';
import { clearTimeout, setImmediate, setTimeout } from '../../base/real-timers.ts';
import type { HttpFailure, HttpRequest } from './exchange.ts';
import { clientLimits } from '../limits.ts';
import { handshakeFailure } from './tls.ts';

/** The connection that carries a request. */
export interface Carrier {
  readonly host: string;
  /** It has carried an earlier request. */
  readonly isReused: boolean;
  /** Closes the connection, and makes the request fail with `error`. */
  destroy(error: Error): void;
}

export class HttpAttempt {
  readonly request: HttpRequest;
  readonly carrier: Carrier;
  /** Safety: set before the first write, because a request that was never sent counts as not applied. */
  sent = false;
  /** The headers of the response have arrived. */
  responded = false;
  startedAtMs = performance.now();
  /** When the request was written, which is after the handshakes. */
  sentAtMs = 0;
  readonly #onSuspect: ((attempt: HttpAttempt) => void) | undefined;
  readonly #timers: NodeJS.Timeout[] = [];
  #abandoned = false;
  #ended = false;
  /** The socket, from its connection until the end of its TLS handshake. */
  #handshaking: TLSSocket | undefined;
  #timedOut: string | undefined;
  /** The IP address, if the request opened a connection. */
  #connectedTo: string | undefined;

  /** `onSuspect` is called if the request has no response within `suspectSilenceMs`. */
  constructor(request: HttpRequest, carrier: Carrier, onSuspect?: (attempt: HttpAttempt) => void) {
    this.request = request;
    this.carrier = carrier;
    this.#onSuspect = onSuspect;
  }

  /**
   * Starts the timeouts, and calls `write` once the socket is connected and its certificate is verified. No call of a
   * burst is sent until the application has made the last one, so that time does not count.
   */
  start(socket: Socket, write: () => void): void {
    const send = (): void => {
      if (this.#ended) return;
      this.sent = true;
      this.sentAtMs = performance.now();
      write();
    };
    if (!socket.connecting) {
      // Unlike `process.nextTick`, a promise cannot be stopped by an application's fake timers.
      return void Promise.resolve().then(() => {
        send();
        this.#startTimer();
      });
    }
    setImmediate(() => {
      this.#startTimer();
      const connectMs = this.request.connectTimeoutMs + hostNames.extraConnectMs(this.carrier.host);
      this.#after(connectMs, () => socket.connecting && this.#timeOut(`no connection within ${connectMs} ms`));
    });
    const onSecure = (): void => {
      // The check of the host may have just failed.
      if (socket.destroyed) return;
      this.#handshaking = undefined;
      send();
    };
    socket.once('secureConnect', onSecure).once('connect', () => {
      this.#connectedTo = socket.remoteAddress;
      if ('encrypted' in socket) {
        this.#handshaking = socket as TLSSocket;
        return;
      }
      // Through this listener, an open connection would keep a store that the application has dropped.
      socket.off('secureConnect', onSecure);
      send();
    });
  }

  /** Stops the timeouts. */
  end(): void {
    this.#ended = true;
    for (const timer of this.#timers) clearTimeout(timer);
  }

  maybeAbandon(node: string): void {
    if (this.request.node !== node || this.request.abandonable !== true || this.responded || this.#ended) return;
    this.#abandoned = true;
    this.#timeOut('no response while other nodes responded');
  }

  failure(error: Error): HttpFailure {
    this.end();
    const timedOut = this.#timedOut !== undefined;
    const tlsReason = this.#handshaking && handshakeFailure(error, Boolean(this.#handshaking.authorizationError));
    const { host, isReused } = this.carrier;
    const reason = this.#timedOut ?? tlsReason ?? reasonOf(error);
    if (!this.responded) hostNames.demote(host, this.#connectedTo);
    return {
      type: 'failure',
      reason: this.sent ? reason : hostNames.explain(host, reason),
      tlsFailed: tlsReason !== undefined,
      neverSent: !this.sent,
      timedOut,
      onReusedConnection: isReused && !timedOut,
      wasSilent: isReused && timedOut && !this.responded,
      abandoned: this.#abandoned,
      cause: error,
    };
  }

  /** Almost every request ends within `suspectSilenceMs`, so the timers for later are not created before then. */
  #startTimer(): void {
    const { timeoutMs, silenceMs = timeoutMs } = this.request;
    const { suspectSilenceMs } = clientLimits;
    const expire = (ms: number): void => this.#timeOut(`no response within ${Math.round(ms)} ms`);
    this.startedAtMs = performance.now();
    if (timeoutMs <= suspectSilenceMs) return this.#after(timeoutMs, () => expire(timeoutMs));
    this.#after(suspectSilenceMs, () => {
      this.#after(this.startedAtMs + timeoutMs - performance.now(), () => expire(timeoutMs));
      if (this.responded) return;
      this.#onSuspect?.(this);
      if (!this.carrier.isReused || silenceMs >= timeoutMs) return;
      this.#after(silenceMs - suspectSilenceMs, () => this.responded || expire(silenceMs));
    });
  }

  #after(ms: number, run: () => unknown): void {
    if (this.#ended) return;
    // Responses that have arrived are read first: this process may be the one that was slow.
    const timer = setTimeout(() => setImmediate(() => this.#ended || run()), Math.max(1, ms));
    this.#timers.push(this.request.background === true ? timer.unref() : timer);
  }

  #timeOut(reason: string): void {
    this.#timedOut = reason;
    this.carrier.destroy(new Error(reason));
  }
}

const reasons: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection lost',
  EPIPE: 'connection lost',
  EHOSTUNREACH: 'no route to host',
  ENETUNREACH: 'network unreachable',
  ETIMEDOUT: 'connection timed out',
};

export function reasonOf(error: Error): string {
  // A name with several addresses fails with one error for each.
  const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
  const { code, message } = (errors[0] ?? error) as NodeJS.ErrnoException;
  if (code?.startsWith('HPE_') === true) return 'invalid HTTP response';
  return reasons[code ?? ''] ?? (message === '' ? (code ?? 'the connection failed') : message);
}
