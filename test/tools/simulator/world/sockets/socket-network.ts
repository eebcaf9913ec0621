/**
 * Runs the production transport on simulated TCP connections, so that its framing, timeouts and redialing are tested
 * too. `Network` still decides which links are blocked, and how long a byte travels. A host name is a node's id.
 */
import { EventEmitter } from 'node:events';
import type { Server, Socket } from 'node:net';
import type { Logger } from '../../../../../src/base/logger.ts';
import type { NodeId } from '../../../../../src/core/ports/ids.ts';
import type { PeerSockets } from '../../../../../src/network/transport/peer-sockets.ts';
import { startTransport } from '../../../../../src/network/transport/tcp-transport.ts';
import type { NodeTransport } from '../../../../../src/server/node/parts.ts';
import type { Random } from '../../random.ts';
import type { Endpoint, Network } from '../network.ts';
import { SimSocket } from './sim-socket.ts';
import { Wire } from './wire.ts';

/** A firewall either drops packets, or rejects them so that both ends notice at once. */
export type Firewall = 'drop' | 'reject';

interface Route {
  readonly dialer: NodeId;
  readonly listener: NodeId;
}

interface Listening {
  readonly endpoint: Endpoint;
  readonly accept: (socket: SimSocket) => void;
}

export class SocketNetwork {
  readonly #network: Network;
  readonly #random: Random;
  readonly #wires = new Map<string, Wire>();
  readonly #firewalls = new Map<string, Firewall>();
  readonly #listening = new Map<NodeId, Listening>();
  readonly #sockets = new Map<SimSocket, Route & { readonly owner: NodeId }>();

  constructor(network: Network) {
    this.#network = network;
    this.#random = network.options.random('sockets');
  }

  attach(endpoint: Endpoint, logger: Logger): Promise<NodeTransport> {
    const sockets: PeerSockets = {
      dial: ({ host }, onBytes) => this.#dial(endpoint, host as NodeId, onBytes) as unknown as Socket,
      createServer: (accept) => this.#createServer(endpoint, (socket) => accept(socket as unknown as Socket)),
      afterTurn: (callback) => this.#deliverLater(endpoint, callback),
    };
    const { binding, clock } = endpoint;
    const { config } = this.#network.options;
    const listen = { host: '127.0.0.1', port: 1 };
    return startTransport({ ...binding, listen, config, sockets, clock, random: this.#random.next, logger });
  }

  /** The process is gone, so the operating system closes its sockets. */
  detach(nodeId: NodeId): void {
    this.#listening.delete(nodeId);
    for (const [socket, { owner }] of this.#sockets) if (owner === nodeId) socket.destroy();
  }

  wire(from: NodeId, to: NodeId): Wire {
    const known = this.#wires.get(`${from}>${to}`);
    if (known !== undefined) return known;
    const network = this.#network;
    const wire = new Wire(network.options.scheduler, () => {
      const { delayMsMin, delayMsMax } = network.quality;
      return this.#random.between(delayMsMin, delayMsMax) + network.addedDelayMs(from, to);
    });
    this.#wires.set(`${from}>${to}`, wire);
    return wire;
  }

  /** The most that a slow or thin wire has added to the delay of a segment so far. */
  longestAddedMs(): number {
    return Math.max(0, ...[...this.#wires.values()].map(({ longestAddedMs }) => longestAddedMs));
  }

  /** Stops the connections that `dialer` opens to `listener`. Those in the other direction still work. */
  addFirewall(dialer: NodeId, listener: NodeId, firewall: Firewall): void {
    this.#firewalls.set(`${dialer}>${listener}`, firewall);
    if (firewall === 'drop') return;
    for (const [socket, route] of [...this.#sockets]) {
      if (route.dialer === dialer && route.listener === listener) socket.fail('ECONNRESET');
    }
  }

  /** Removes the firewalls, and what was set on the wires. */
  heal(): void {
    this.#firewalls.clear();
    for (const wire of this.#wires.values()) {
      wire.bytesPerSecond = Infinity;
      wire.extraMs = 0;
    }
  }

  #createServer(endpoint: Endpoint, accept: Listening['accept']): Server {
    const { nodeId } = endpoint;
    const server = new EventEmitter();
    const listen = (): EventEmitter => {
      this.#deliverLater(endpoint, () => {
        this.#listening.set(nodeId, { endpoint, accept });
        server.emit('listening');
      });
      return server;
    };
    const close = (onClosed: () => void): void => {
      if (this.#listening.get(nodeId)?.endpoint === endpoint) this.#listening.delete(nodeId);
      this.#deliverLater(endpoint, onClosed);
    };
    return Object.assign(server, { listen, close, address: () => ({ port: 1 }) }) as unknown as Server;
  }

  #dial(endpoint: Endpoint, listener: NodeId, onBytes: (bytes: Buffer) => void): SimSocket {
    const route = { dialer: endpoint.nodeId, listener };
    const socket = this.#open(endpoint, route).on('data', onBytes);
    const { scheduler } = this.#network.options;
    // A promise callback can outlive a killed process, which must not connect.
    this.#deliverLater(endpoint, () => {
      scheduler.after(this.wire(route.dialer, listener).delayMs(), () => this.#answer(socket, route));
    });
    return socket;
  }

  /** The first packet of a connection has arrived. The operating system answers it, even for a paused process. */
  #answer(dialed: SimSocket, route: Route): void {
    const { dialer, listener } = route;
    const respond = (arrive: () => void): void =>
      void this.#network.options.scheduler.after(this.wire(listener, dialer).delayMs(), arrive);
    const isRejected = this.#firewalls.get(`${dialer}>${listener}`) === 'reject';
    if (dialed.destroyed || (this.#isBlocked(route) && !isRejected)) return;
    const listening = this.#listening.get(listener);
    if (listening === undefined || isRejected) return respond(() => dialed.fail('ECONNREFUSED'));
    const accepted = this.#open(listening.endpoint, route);
    SimSocket.connect(dialed, accepted);
    this.#deliver(listening.endpoint, () => listening.accept(accepted));
    respond(() => dialed.receive('connect'));
  }

  #open(endpoint: Endpoint, route: Route): SimSocket {
    const owner = endpoint.nodeId;
    const remoteAddress = owner === route.dialer ? route.listener : route.dialer;
    const { counts, options } = this.#network;
    const socket: SimSocket = new SimSocket({
      remoteAddress,
      wire: this.wire(owner, remoteAddress),
      isBlocked: () => this.#isBlocked(route),
      deliver: (event) => this.#deliver(endpoint, event),
      deliverLater: (event) => this.#deliverLater(endpoint, event),
      onWrite: ({ length }) => {
        counts.messages += 1;
        options.trace.mix(endpoint.number, length);
      },
      onDestroyed: () => this.#sockets.delete(socket),
    });
    this.#sockets.set(socket, { ...route, owner });
    return socket;
  }

  /** TCP needs both directions, because the other one carries the acknowledgements. */
  #isBlocked({ dialer, listener }: Route): boolean {
    const network = this.#network;
    if (this.#firewalls.has(`${dialer}>${listener}`)) return true;
    return network.isBlocked(dialer, listener) || network.isBlocked(listener, dialer);
  }

  #deliver(endpoint: Endpoint, event: () => void): void {
    endpoint.deliver(() => {
      this.#network.options.scheduler.maySettlePromises();
      event();
    });
  }

  #deliverLater(endpoint: Endpoint, event: () => void): void {
    this.#network.options.scheduler.after(0, () => this.#deliver(endpoint, event));
  }
}
