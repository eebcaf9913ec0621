/**
 * Mutual TLS between nodes. The CA vouches that a caller is a node, and its certificate says which one.
 *
 * Safety: both ends check the certificate before they act on a hello. `verifyHello` durably records the sender's start
 * counter, so a forged hello could lock the real node out.
 */
import type { Socket } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import { canonicalSerial } from '../../base/serial-numbers.ts';
import type { TlsConfig } from '../../config/config.ts';
import type { Certificates } from '../sockets/certificates.ts';
import { isTls } from '../sockets/listen.ts';
import { identityProblem } from '../sockets/peer-identity.ts';
import { TlsAcceptor } from '../sockets/tls-acceptor.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Exclusions } from '../../core/ports/transport.ts';
import { reasonToBytes } from './hello.ts';
import type { LimitedLog } from './limited-log.ts';
import { frameOverheadBytes, FrameType, sealFrame } from './wire.ts';

export interface PeerTls {
  readonly mode: Exclude<TlsConfig['peer'], 'off'>;
  readonly certificates: Pick<Certificates, 'current'>;
}

/** The mode alone decides. A failed handshake never leads to plaintext, or anyone on the path could force that. */
export function dialsTls(tls: PeerTls | undefined): tls is PeerTls {
  return tls !== undefined && tls.mode !== 'accept';
}

export function createPeerAcceptor(options: {
  readonly tls: PeerTls;
  readonly timeoutMs: number;
  readonly pendingMax: () => number;
  readonly warnings: LimitedLog;
  readonly onAccepted: (socket: Socket) => void;
}): TlsAcceptor {
  const { tls, warnings, ...rest } = options;
  return new TlsAcceptor({
    ...rest,
    certificates: tls.certificates,
    callers: 'peers',
    allowsPlaintext: tls.mode !== 'required',
    refusal: refusalFrame,
    onFailed: (failure) => warnings.warn('handshake_failed', 'peer refused', failure),
  });
}

/** Returns why an accepted socket may not speak for `nodeId`. Plaintext gets this far only if the mode allows it. */
export function impersonation(socket: Socket, nodeId: NodeId): string | undefined {
  return isTls(socket) ? identityProblem(socket.getPeerCertificate(), nodeId) : undefined;
}

/** Returns why the peer's certificate is refused although the CA signed it. Call it only after the TLS handshake. */
export function revocation(socket: Socket, exclusions: Exclusions | undefined): string | undefined {
  // A socket that was just destroyed has no certificate.
  const certificate: Partial<PeerCertificate> | null = isTls(socket) ? socket.getPeerCertificate() : null;
  const serial = certificate?.serialNumber;
  return serial === undefined ? undefined : exclusions?.ofCertificate(canonicalSerial(serial));
}

function refusalFrame(reason: string): Buffer {
  const frame = Buffer.concat([Buffer.alloc(frameOverheadBytes), reasonToBytes(reason)]);
  sealFrame(frame, { start: 0, end: frame.length, type: FrameType.refusal });
  return frame;
}
