/**
 * A probe is a short-lived connection that carries one request between nodes of different clusters. A probe without a
 * request shows the version of a peer (`peer-versions.ts`).
 *
 * Safety: both ends check certificates as on any connection, but neither records the other as a peer. So a probe cannot
 * displace a member of the same name, and it reaches no handler but `onProbe`.
 */
import { AssertionError } from '../../base/assert.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Hello } from '../../core/ports/transport.ts';
import type { PeerConnection } from './connection.ts';
import { helloTo, refusalOf, type TransportContext } from './context.ts';
import type { Frame } from './frames.ts';
import { Outbound, type PeerAddress } from './outbound.ts';
import { encodeTransient } from './payloads.ts';
import { impersonation, revocation } from './peer-tls.ts';
import { encodeRequest, requestFailure } from './requests.ts';

export interface ProbeRequest {
  readonly address: PeerAddress;
  readonly kind: string;
  readonly payload: unknown;
  readonly timeoutMs: number;
}

export interface Probe {
  /** Rejects with a `RequestFailure`. */
  readonly response: Promise<unknown>;
  readonly close: (reason: string) => void;
}

/** Without a request, the probe ends after the handshake. */
export function sendProbe(
  context: TransportContext,
  address: PeerAddress,
  request?: Omit<ProbeRequest, 'address'>,
): Probe {
  let onUp = (): void => undefined;
  let onEnded = (_reason: string): void => undefined;
  const connected = new Promise<void>((resolve, reject) => {
    onUp = resolve;
    // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- The transport's contract.
    onEnded = (reason) => reject(requestFailure({ sent: false, reason }));
  });
  const handlers = { onUp, onEnded: ({ reason }: { readonly reason: string }): void => onEnded(reason) };
  const outbound = new Outbound({ address, lane: 'main', context: probing(context), handlers });
  const close = (reason: string): void => {
    outbound.close(reason);
    onEnded(reason);
  };
  const response = connected
    .then(() => request && outbound.request(encodeRequest(request.kind, request.payload, 'main'), request.timeoutMs))
    .finally(() => close('the probe has ended'));
  return { response, close };
}

/**
 * Responds to the hello of a probe, and returns the handler of the frames that follow. The caller keeps the connection
 * under the limits of a handshake, which bound the number of probes and their duration.
 */
export function acceptProbe(given: TransportContext, connection: PeerConnection, hello: Hello): (frame: Frame) => void {
  const context = probing(given);
  const refusal =
    impersonation(connection.socket, hello.nodeId) ??
    revocation(connection.socket, context.exclusions) ??
    refusalOf(hello, context);
  if (refusal !== undefined) {
    connection.refuse(refusal);
    return () => undefined;
  }
  connection.establish();
  connection.queueHello(helloTo(context.self(), { to: hello.nodeId, lane: hello.lane }));
  connection.flush();
  const respond = async ({ id, kind, payload }: Extract<Frame, { type: 'request' }>): Promise<void> => {
    try {
      connection.sendResponse(id, encodeTransient(await context.handlers.onProbe?.(hello.nodeId, kind, payload)));
    } catch (error) {
      // A failed assertion is a bug, and must stop the process.
      if (error instanceof AssertionError) throw error;
      connection.sendFailure(id, errorMessage(error));
    }
    connection.flush();
  };
  let hasRequest = false;
  return (frame) => {
    if (frame.type !== 'request' || hasRequest) return connection.close('a probe carries one request');
    hasRequest = true;
    void respond(frame);
  };
}

function probing(context: TransportContext): TransportContext {
  return { ...context, self: () => ({ ...context.self(), isProbe: true }) };
}
