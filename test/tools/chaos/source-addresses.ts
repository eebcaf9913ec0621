/**
 * Tells the proxy which node dials when TLS hides the handshake: each node connects from a loopback address of its own.
 * The proxy needs no keys, so faults hit the real handshakes and the encrypted bytes.
 */

/** Runs in the node before the program. `net.connect` passes its options in an array, and `tls.connect` does not. */
const preload = (address: string): string => `
  import { Socket } from 'node:net';
  const { connect } = Socket.prototype;
  Socket.prototype.connect = function (...parameters) {
    parameters.flat()[0].localAddress = '${address}';
    return connect.apply(this, parameters);
  };`;

export class SourceAddresses {
  readonly #nodeIds = new Map<string, string>();

  /** The variables that make this node's process connect from its address. Linux routes all of 127/8 to loopback. */
  environment(nodeId: string): Readonly<Record<string, string>> {
    const address = `127.0.1.${this.#nodeIds.size + 1}`;
    this.#nodeIds.set(address, nodeId);
    const option = `--import=data:text/javascript,${encodeURIComponent(preload(address))}`;
    return { NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} ${option}`.trim() };
  }

  nodeAt(address: string | undefined): string | undefined {
    return this.#nodeIds.get(address ?? '');
  }
}
