/**
 * Tells a peer of 0.9, which is supported, from an older one. The hellos of 0.8 and 0.9 are the same, and lack a bit that
 * later versions set (`Hello.mayBeTooOld`). So the node sends such a peer a probe without a request. The transport of 0.9
 * responds with the hello of a probe, even while its node starts or waits to join. Older versions know no probes, and
 * respond with an ordinary hello.
 *
 * Safety: this build no longer handles what older versions send, and they would misread some of its requests. So a
 * connection carries no Raft message, and no request outside `readOnlyKinds`, until its peer is known to be supported.
 * - Only the response to a probe is evidence. A probe that fails or times out leaves the version unknown.
 * - A verdict holds for the nonce in that response, which is random for each start of a node. It thus applies to exactly
 *   the connections of the process that responded, and a peer that restarts, on any version, is probed again.
 */
import { hostPortPattern } from '../../api/member-fields.ts';
import { hostAndPort, type HostAndPort } from '../../base/addresses.ts';
import { fieldsOf } from '../../base/shapes.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Hello } from '../../core/ports/transport.ts';
import { tooOldVersion } from './oldest-peer.ts';

type ProbeTarget = HostAndPort & { readonly nodeId: NodeId };

/**
 * The requests that are served to a peer of an unknown version, and to an older one without a cluster id. They store
 * nothing. With the first two, a starting node finds out that its directory is stale or wiped, even at an address that
 * this node does not know. With the last, a controller checks a node that waits to join.
 */
export const readOnlyKinds: ReadonlySet<string> = new Set(['member.seen', 'formation.state', 'join.state']);

export interface PeerVersionsPorts {
  /** Sends a probe without a request. Resolves when the probe has ended, however it did. */
  readonly probe: (address: ProbeTarget) => Promise<unknown>;
  readonly onVerdict: (peer: NodeId) => void;
  /** See `TransportOptions.acceptsAnyVersion`. */
  readonly acceptsAnyVersion: boolean;
}

export class PeerVersions {
  readonly #ports: PeerVersionsPorts;
  /** Each node's latest response to a probe. */
  readonly #responses = new Map<NodeId, Hello>();
  readonly #previousRelease = new Set<NodeId>();
  readonly #probes = new Map<string, Promise<unknown>>();

  constructor(ports: PeerVersionsPorts) {
    this.#ports = ports;
  }

  /** False while the version of the sender is unknown. */
  isSupported(hello: Hello): boolean {
    return !hello.mayBeTooOld || this.#ports.acceptsAnyVersion || this.#responseOf(hello)?.isProbe === true;
  }

  /** Call it when a connection to a supported peer is up. */
  connected({ nodeId, mayBeTooOld }: Hello): void {
    if (mayBeTooOld) this.#previousRelease.add(nodeId);
    else this.#previousRelease.delete(nodeId);
  }

  runsPreviousRelease(peer: NodeId): boolean {
    return this.#previousRelease.has(peer);
  }

  /** The reason to refuse the sender, once a probe has shown that it is too old. */
  refusalOf(hello: Hello): string | undefined {
    return this.isSupported(hello) || this.#responseOf(hello) === undefined ? undefined : tooOldVersion(hello.nodeId);
  }

  /** `response` is the hello with which a node responded to the hello of a probe. */
  record(response: Hello): void {
    this.#responses.set(response.nodeId, response);
    this.#ports.onVerdict(response.nodeId);
  }

  /** Shares a probe that is in flight to the same address. The version may still be unknown when this resolves. */
  probe(address: ProbeTarget): Promise<unknown> {
    const key = `${address.nodeId} ${address.host} ${address.port}`;
    const probe = this.#probes.get(key) ?? this.#ports.probe(address).finally(() => this.#probes.delete(key));
    this.#probes.set(key, probe);
    return probe;
  }

  /**
   * Probes the sender of a request that announces its address. A node that waits to join knows no address of a peer, and
   * a member does not know that of a peer that has moved.
   */
  maybeProbeAnnounced(nodeId: NodeId, { kind, payload }: { readonly kind: string; readonly payload: unknown }): void {
    const address = kind === 'member.address' ? fieldsOf(payload)['peer'] : undefined;
    if (typeof address !== 'string' || !new RegExp(hostPortPattern).test(address)) return;
    void this.probe({ nodeId, ...hostAndPort(address) });
  }

  #responseOf({ nodeId, nonce }: Hello): Hello | undefined {
    const response = this.#responses.get(nodeId);
    return response?.nonce === nonce ? response : undefined;
  }
}
