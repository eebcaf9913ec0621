/** Inbound connections from other nodes. They deliver Raft messages and requests, and carry the responses back. */
import type { Server, Socket } from 'node:net';
import { AssertionError } from '../../base/assert.ts';
import { errorMessage } from '../../base/errors.ts';
import { findRemovalNotice } from './removal-notice.ts';
import type { Address } from '../sockets/dial.ts';
import { listen } from '../sockets/listen.ts';
import { readInPlace } from '../sockets/read-in-place.ts';
import type { TlsAcceptor } from '../sockets/tls-acceptor.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Hello, PeerLane } from '../../core/ports/transport.ts';
import { PeerConnection } from './connection.ts';
import { carriesRaft, helloTo, maybeReportOtherCluster, refusalOf, type TransportContext } from './context.ts';
import type { Frame } from './frames.ts';
import { congestionReasons, notServingReasons } from '../../core/ports/failure-reasons.ts';
import { encodeTransient } from './payloads.ts';
import { createPeerAcceptor, impersonation, revocation } from './peer-tls.ts';
import { readOnlyKinds } from './peer-versions.ts';
import { acceptProbe } from './probe.ts';

/** The peer listener could not start. `code` is stable, and the message includes the address. */
export class ListenError extends Error {
  override readonly name = 'ListenError';
  readonly code: 'port_in_use' | 'listen_failed';
  readonly listener = 'peer';
  readonly host: string;
  readonly port: number;

  constructor(at: Address, cause: NodeJS.ErrnoException) {
    const inUse = cause.code === 'EADDRINUSE';
    const why = inUse ? 'the port is in use' : cause.message;
    super(`peer listener: can't listen on ${at.host}:${at.port}: ${why}`, { cause });
    this.code = inUse ? 'port_in_use' : 'listen_failed';
    this.host = at.host;
    this.port = at.port;
  }
}

type ReceivedRequest = Extract<Frame, { type: 'request' }>;

/** A connection from `peer`, past its handshake. */
interface Inbound {
  readonly peer: NodeId;
  readonly lane: PeerLane;
  readonly startCount: number;
  readonly clusterId: string | undefined;
  readonly connection: PeerConnection;
  readonly carriesRaft: boolean;
  /** At the handshake, the peer named no cluster and was unknown here. */
  readonly isNonMember: boolean;
  /** Set until the peer's version is known to be supported. */
  versionCheck: VersionCheck | undefined;
  requestsRunning: number;
  /** When the last pong or receipt was sent. */
  confirmedAtMs: number;
  /** The connection predates the cluster id, and closes once no request is running. */
  draining: boolean;
}

interface VersionCheck {
  readonly hello: Hello;
  /** Requests wait for this. It resolves at the verdict, when the connection closes, or after the handshake's timeout. */
  readonly waited: Promise<void>;
  readonly stopWaiting: () => void;
}

export interface ListenerPeers {
  /** Whether this node has the peer's address. */
  readonly isKnown: (peer: NodeId) => boolean;
  /** The peer has completed a handshake with this node. */
  readonly onHandshake: (peer: NodeId) => void;
}

export class PeerListener {
  readonly #context: TransportContext;
  readonly #peers: ListenerPeers;
  readonly #server: Server;
  readonly #acceptor: TlsAcceptor | undefined;
  readonly #sockets = new Set<Socket>();
  readonly #pending = new Set<PeerConnection>();
  readonly #established = new Set<Inbound>();
  /** The established connections that deliver Raft messages. */
  readonly #raftSources = new Map<NodeId, Inbound>();

  constructor(context: TransportContext, peers: ListenerPeers) {
    this.#context = context;
    this.#peers = peers;
    const { sockets, tls, config, warnings } = context;
    const onAccepted = (socket: Socket): void => this.#accept(socket);
    // The TLS handshake and the hello share one limit.
    const pendingMax = (): number => config.pendingConnectionsMax - this.#pending.size;
    const timeoutMs = config.handshakeTimeoutMs;
    const acceptor = tls && createPeerAcceptor({ tls, timeoutMs, pendingMax, warnings, onAccepted });
    this.#acceptor = acceptor;
    this.#server = sockets.createServer(acceptor === undefined ? onAccepted : (socket) => acceptor.accept(socket));
  }

  /** Resolves with the port, which is a free one if 0 was given. Rejects with a ListenError. */
  async listen(at: Address): Promise<number> {
    const port = await listen(this.#server, at).catch((error: unknown) => {
      throw new ListenError(at, error as NodeJS.ErrnoException);
    });
    // An error such as running out of file descriptors loses one connection, but the listener continues.
    this.#server.on('error', (error) => this.#context.logger.error({ error: error.message }, 'peer listener'));
    return port;
  }

  /** Once every `pingIntervalMs`. */
  beat(): void {
    for (const inbound of this.#established) inbound.connection.beat();
  }

  /** The peers that have a connection to this node. */
  callers(): ReadonlySet<NodeId> {
    return new Set([...this.#established].map(({ peer }) => peer));
  }

  isRaftSource(peer: NodeId): boolean {
    return this.#raftSources.has(peer);
  }

  /** Raft messages from the peer get through. */
  hears(peer: NodeId): boolean {
    return this.#raftSources.get(peer)?.connection.isOverdue === false;
  }

  /** The IP address from which `peer` is connected. */
  addressOf(peer: NodeId): string | undefined {
    const address = [...this.#established].find((inbound) => inbound.peer === peer)?.connection.socket.remoteAddress;
    return address?.replace(/^::ffff:(?=\d+\.)/, '');
  }

  dropExcluded(): void {
    const { exclusions } = this.#context;
    for (const { peer, clusterId, connection } of [...this.#established]) {
      const reason = revocation(connection.socket, exclusions) ?? exclusions?.ofNode({ nodeId: peer, clusterId });
      if (reason !== undefined) connection.close(reason);
    }
  }

  /** Call it when a probe has shown the version of a process of `peer`. */
  applyVersionVerdict(peer: NodeId): void {
    for (const inbound of [...this.#established]) {
      const check = inbound.versionCheck;
      if (inbound.peer !== peer || check === undefined) continue;
      const refusal = this.#versionRefusal(check.hello);
      if (refusal !== undefined) inbound.connection.close(refusal);
      if (!this.#context.versions.isSupported(check.hello)) continue;
      inbound.versionCheck = undefined;
      check.stopWaiting();
      this.#maybeAddRaftSource(inbound);
    }
  }

  /** Closes each connection once its running requests have been answered. */
  drain(reason: string): void {
    for (const connection of [...this.#pending]) connection.close(reason);
    for (const inbound of [...this.#established]) {
      inbound.draining = true;
      inbound.connection.drain();
      this.#endIfDrained(inbound);
    }
  }

  /** Resolves once no socket is left. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      this.#acceptor?.closePending();
      for (const socket of this.#sockets) socket.destroy();
    });
  }

  #accept(accepted: Socket): void {
    const { config, clock, warnings } = this.#context;
    const remote = `${accepted.remoteAddress}:${accepted.remotePort}`;
    if (this.#pending.size >= config.pendingConnectionsMax) {
      accepted.destroy();
      warnings.warn('connection_refused', 'too many connections in handshake: refused', { remote });
      return;
    }
    let inbound: Inbound | undefined;
    let onProbeFrame: ((frame: Frame) => void) | undefined;
    const cancelTimeout = clock.after(config.handshakeTimeoutMs, () => connection.close('handshake timeout'));
    const connection = new PeerConnection((onBytes) => readInPlace(accepted, onBytes), this.#context, {
      onFrame: (frame, body) => {
        if (inbound !== undefined) return this.#onFrame(inbound, frame, body);
        if (onProbeFrame !== undefined) return onProbeFrame(frame);
        if (frame.type === 'hello' && frame.hello.isProbe) {
          // The connection stays pending, so the handshake's timeout ends it at the latest.
          onProbeFrame = acceptProbe(this.#context, connection, frame.hello);
          return;
        }
        cancelTimeout();
        this.#pending.delete(connection);
        inbound = this.#finishHandshake(connection, frame, remote);
      },
      onProgress: () => inbound && this.#maybeSendReceipt(inbound),
      onClosed: ({ kind, reason }) => {
        cancelTimeout();
        this.#pending.delete(connection);
        if (inbound !== undefined) this.#forget(inbound);
        if (kind === 'bad_frame') {
          warnings.warn('bad_frame', 'bad frame: connection closed', { peer: inbound?.peer, remote, reason });
        }
      },
    });
    const { socket } = connection;
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    this.#pending.add(connection);
  }

  #finishHandshake(connection: PeerConnection, frame: Frame, remote: string): Inbound | undefined {
    const hello = frame.type === 'hello' ? frame.hello : undefined;
    if (hello !== undefined && this.#isNonMember(hello) && !this.#acceptsNonMembers()) {
      const reason = 'too many connections from nodes that are not members';
      this.#context.warnings.warn('connection_refused', reason, { peer: hello.nodeId, remote });
      connection.close(reason);
      return undefined;
    }
    // Safety: the certificate comes first, because `refusalOf` records the hello (see peer-tls.ts).
    const refusal =
      hello === undefined
        ? 'the first frame must be a hello'
        : (impersonation(connection.socket, hello.nodeId) ??
          revocation(connection.socket, this.#context.exclusions) ??
          refusalOf(hello, this.#context) ??
          this.#versionRefusal(hello));
    if (hello === undefined || refusal !== undefined) {
      const reason = refusal ?? '';
      this.#context.warnings.warn('handshake_failed', 'peer refused', { peer: hello?.nodeId, remote, reason });
      connection.refuse(reason);
      if (hello !== undefined) maybeReportOtherCluster(this.#context, hello.nodeId, reason);
      return undefined;
    }
    return this.#establish(connection, hello);
  }

  /**
   * Safety: a node without a cluster id may be checking whether its directory is stale. If it were refused, it would pass
   * that check, and might pass it again after its upgrade. So it keeps its connection, for `readOnlyKinds` only.
   */
  #versionRefusal(hello: Hello): string | undefined {
    return hello.clusterId === undefined ? undefined : this.#context.versions.refusalOf(hello);
  }

  #isNonMember({ clusterId, nodeId }: Hello): boolean {
    return clusterId === undefined && !this.#peers.isKnown(nodeId);
  }

  /** Members hold one connection per lane, but any number of nodes without a cluster can pass the handshake. */
  #acceptsNonMembers(): boolean {
    const nonMembers = [...this.#established].filter(({ isNonMember }) => isNonMember);
    return nonMembers.length < this.#context.config.pendingConnectionsMax;
  }

  #establish(connection: PeerConnection, hello: Hello): Inbound {
    const peer = hello.nodeId;
    const { lane, startCount } = hello;
    // A peer has one outbound connection per lane, so any older one on this lane is stale. So are all connections from
    // an earlier start of that peer.
    for (const older of [...this.#established]) {
      if (older.peer !== peer || (older.lane !== lane && older.startCount === startCount)) continue;
      older.connection.close('replaced by a newer connection');
    }
    const self = this.#context.self();
    connection.establish();
    if (lane === 'bulk') connection.lendPayloads();
    connection.queueHello(helloTo(self, { to: peer, lane }));
    // The first receipt tells the dialer that it can rely on them.
    connection.queueReceipt();
    connection.flush();
    const inbound: Inbound = {
      peer,
      lane,
      startCount,
      clusterId: hello.clusterId,
      connection,
      carriesRaft: carriesRaft(self, hello),
      isNonMember: this.#isNonMember(hello),
      versionCheck: this.#maybeBeginVersionCheck(hello),
      requestsRunning: 0,
      confirmedAtMs: this.#context.clock.monotonicMs(),
      draining: false,
    };
    this.#established.add(inbound);
    this.#peers.onHandshake(peer);
    this.#maybeAddRaftSource(inbound);
    return inbound;
  }

  /** A listener cannot ask on its own connection. The probe follows this node's dial, or the peer's announcement. */
  #maybeBeginVersionCheck(hello: Hello): VersionCheck | undefined {
    const { versions, clock, config } = this.#context;
    if (versions.isSupported(hello)) return undefined;
    const { promise: waited, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
    const cancelTimeout = clock.after(config.handshakeTimeoutMs, resolve);
    const stopWaiting = (): void => {
      cancelTimeout();
      resolve();
    };
    return { hello, waited, stopWaiting };
  }

  #maybeAddRaftSource(inbound: Inbound): void {
    if (inbound.lane !== 'main' || !inbound.carriesRaft || inbound.versionCheck !== undefined) return;
    this.#raftSources.set(inbound.peer, inbound);
    this.#context.handlers.onInboundChanged?.(inbound.peer);
  }

  #forget(inbound: Inbound): void {
    this.#established.delete(inbound);
    inbound.versionCheck?.stopWaiting();
    if (this.#raftSources.get(inbound.peer) !== inbound) return;
    this.#raftSources.delete(inbound.peer);
    this.#context.handlers.onInboundChanged?.(inbound.peer);
  }

  #onFrame(inbound: Inbound, frame: Frame, body: Buffer): void {
    const { peer, connection } = inbound;
    const { handlers, warnings } = this.#context;
    switch (frame.type) {
      case 'raft':
        if (inbound.lane === 'bulk') return this.#closeForBadFrame(inbound, 'a raft frame on the bulk lane');
        if (!inbound.carriesRaft) {
          warnings.warn('raft_before_formation', 'Raft messages outside a formed cluster: dropped', { peer });
          return;
        }
        // Safety: see peer-versions.ts. Raft resends what is dropped.
        if (inbound.versionCheck !== undefined) return;
        for (const { partition, message } of frame.envelopes) handlers.onMessage(peer, partition, message);
        return;
      case 'request':
        this.#maybeReportMember(inbound);
        return this.#onRequest(inbound, frame, body);
      case 'ping':
        this.#maybeReportMember(inbound);
        inbound.confirmedAtMs = this.#context.clock.monotonicMs();
        connection.sendPong();
        connection.flush();
        return;
      case 'refusal':
        // Safety: only a peer that could send Raft messages may tell this node that it was removed.
        if (!inbound.carriesRaft || findRemovalNotice(frame.reason) === undefined) {
          return this.#closeForBadFrame(inbound, 'unexpected refusal frame');
        }
        connection.close(frame.reason);
        return handlers.onDismissed?.(peer, frame.reason);
      case 'hello':
      case 'pong':
      case 'response':
      case 'failure':
        return this.#closeForBadFrame(inbound, `unexpected ${frame.type} frame`);
    }
  }

  /** The hello alone does not show a member that wants this node: a removal notice begins with the same one. */
  #maybeReportMember({ peer, clusterId, carriesRaft }: Inbound): void {
    if (!carriesRaft && clusterId !== undefined) this.#context.handlers.onMemberDialed?.(peer, clusterId);
  }

  /** The dialer's pings wait behind its other frames, so on a thin link it would hear nothing and close. */
  #maybeSendReceipt(inbound: Inbound): void {
    const { clock, config } = this.#context;
    const nowMs = clock.monotonicMs();
    if (nowMs - inbound.confirmedAtMs < config.pingIntervalMs) return;
    inbound.confirmedAtMs = nowMs;
    inbound.connection.queueReceipt();
    inbound.connection.flush();
  }

  #closeForBadFrame({ peer, lane, connection }: Inbound, reason: string): void {
    this.#context.warnings.warn('bad_frame', 'unexpected frame: connection closed', { peer, lane, reason });
    connection.close(reason);
  }

  #onRequest(inbound: Inbound, request: ReceivedRequest, body: Buffer): void {
    const { connection } = inbound;
    if (inbound.requestsRunning >= this.#context.config.requestsMax) {
      connection.sendFailure(request.id, congestionReasons.requests);
      connection.flush();
      return;
    }
    inbound.requestsRunning++;
    void this.#respond(inbound, request).finally(() => {
      // Safety: the buffer is recycled only after the handler has finished and its response, which may refer to the
      // request's bytes, is encoded.
      connection.giveBack(body);
      inbound.requestsRunning--;
      this.#context.sockets.afterTurn(() => {
        connection.flush();
        this.#endIfDrained(inbound);
      });
    });
  }

  async #respond(inbound: Inbound, request: ReceivedRequest): Promise<void> {
    const { peer, lane, connection } = inbound;
    const { id, kind, payload } = request;
    try {
      if (inbound.versionCheck !== undefined && !readOnlyKinds.has(kind)) await this.#awaitVersion(inbound, request);
      const result = await this.#context.handlers.onRequest(peer, kind, payload, lane);
      const sent = connection.sendResponse(id, encodeTransient(result));
      // Without a failure frame, the caller would wait until its timeout.
      if (sent === 'too_large') connection.sendFailure(id, 'the response exceeds frameBytesMax');
      if (sent === 'queue_full') connection.sendFailure(id, congestionReasons.responses);
    } catch (error) {
      // A failed assertion is a bug, and must stop the process.
      if (error instanceof AssertionError) throw error;
      connection.sendFailure(id, errorMessage(error));
    }
  }

  /** Rejects unless the peer proves to be supported. The reason tells the caller that its request had no effect. */
  async #awaitVersion(inbound: Inbound, request: ReceivedRequest): Promise<void> {
    this.#context.versions.maybeProbeAnnounced(inbound.peer, request);
    await inbound.versionCheck?.waited;
    if (inbound.versionCheck === undefined) return;
    throw new Error(`${notServingReasons.starting}: it has not found ${inbound.peer} to run a supported version`);
  }

  #endIfDrained({ draining, requestsRunning, connection }: Inbound): void {
    if (draining && requestsRunning === 0) connection.endAfterWrites('the cluster id became known');
  }
}
