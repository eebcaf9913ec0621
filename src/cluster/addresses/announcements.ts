/**
 * Lets a member restart at a new address. Every node announces its addresses on each connection that it makes, and the
 * receiver uses them at once: the metadata group may need that very node for its quorum. The controller then makes the
 * change durable (`record-addresses.ts`). Changed labels travel the same way, but count only once they are recorded
 * (`label-recorder.ts`).
 *
 * Safety: an announcement counts only while it comes from the newest start of its node that a handshake has verified.
 * A stale copy of a data directory therefore cannot divert traffic, and neither can a delayed message. Addresses are
 * only hints for dialing: every handshake checks again who responds.
 */
import * as v from 'valibot';
import { hostPortPattern, httpUrlPattern } from '../../api/member-fields.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Logger } from '../../base/logger.ts';
import type { Transport } from '../../core/ports/transport.ts';
import * as field from '../../network/rpc/fields.ts';
import { tryCall, type Schema } from '../../network/rpc/rpc.ts';
import { defineRpc } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import type { Announced } from '../map/descriptors.ts';
import { haveSameAddresses, type LiveMap } from '../map/live-map.ts';
import { membershipOf } from '../map/records.ts';

export interface AnnouncementsPorts {
  readonly advertised: Announced;
  readonly map: LiveMap;
  readonly identity: Pick<IdentityStore, 'identity' | 'peer'>;
  readonly transport: Pick<Transport, 'request' | 'connected'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info'>;
}

/** `incarnation` is the sender's start count. */
type Announcement = Announced & { readonly incarnation: number; readonly nonce: string };

export const peerAddressSchema = v.pipe(v.string(), v.regex(new RegExp(hostPortPattern)));

const announcementSchema: Schema<Announcement> = v.object({
  http: v.pipe(v.string(), v.regex(new RegExp(httpUrlPattern))),
  peer: peerAddressSchema,
  incarnation: field.count,
  nonce: v.string(),
  labelEdits: v.optional(field.mapOf(v.string()), {}),
});

/** The response says whether the announcement was accepted. */
export const announceRpc = defineRpc({
  name: 'member.address',
  request: announcementSchema,
  response: v.boolean(),
  malformedReply: false,
});

/** The timeout of an announcement, and the pause before a retry. */
const retryMs = 2000;

export class Announcements {
  readonly #ports: AnnouncementsPorts;
  readonly #received = new Map<NodeId, Announcement>();
  readonly #cancelRetry = new Map<NodeId, () => void>();
  #stopped = false;

  constructor(ports: AnnouncementsPorts) {
    this.#ports = ports;
    const { map, identity, advertised } = ports;
    map.setAnnounced(identity.identity().nodeId, advertised);
    map.onChange(() => this.dropOutdated());
    this.#logLabelChanges();
  }

  register(server: RpcRegistry): void {
    server.register(announceRpc, (announcement, from) => {
      if (!this.#isCurrent(from, announcement)) return false;
      const { map, logger } = this.#ports;
      const { http, peer } = announcement;
      const known = map.node(from);
      if (known !== undefined && !haveSameAddresses(known, announcement)) {
        logger.info({ peer: from, http, peerAddress: peer }, 'peer announced a new address');
      }
      this.#received.set(from, announcement);
      map.setAnnounced(from, announcement);
      return true;
    });
  }

  peerUp(peer: NodeId): void {
    void this.#announce(peer);
  }

  /** Call when a peer has restarted. Its earlier start's announcement no longer holds. */
  dropOutdated(): void {
    for (const [nodeId, announcement] of this.#received) {
      if (this.#isCurrent(nodeId, announcement)) continue;
      this.#received.delete(nodeId);
      this.#ports.map.setAnnounced(nodeId, undefined);
    }
  }

  stop(): void {
    this.#stopped = true;
    for (const cancel of this.#cancelRetry.values()) cancel();
  }

  #logLabelChanges(): void {
    const { map, identity, logger } = this.#ports;
    const { nodeId } = identity.identity();
    let before = JSON.stringify(map.node(nodeId)?.labels);
    map.onChange(() => {
      const labels = map.node(nodeId)?.labels;
      if (JSON.stringify(labels) === before) return;
      before = JSON.stringify(labels);
      logger.info({ labels }, 'the new labels of this node are in effect');
    });
  }

  /** A node that rejoins without its data has a later membership, and its join records its address. */
  #isCurrent(nodeId: NodeId, { incarnation: startCount, nonce }: Announcement): boolean {
    const { identity, map } = this.#ports;
    const newest = identity.peer(nodeId);
    const isNewestStart = newest?.startCount === startCount && newest.nonce === nonce;
    return isNewestStart && membershipOf(startCount) >= map.membershipOf(nodeId);
  }

  async #announce(peer: NodeId): Promise<void> {
    const { identity, advertised, transport, clock } = this.#ports;
    const { startCount, nonce, formation } = identity.identity();
    // A node reconnects to all its peers once its cluster is formed.
    if (formation.phase !== 'formed' || !transport.connected(peer)) return;
    const response = await tryCall(
      transport,
      peer,
      announceRpc,
      { ...advertised, incarnation: startCount, nonce },
      retryMs,
    );
    if (response !== undefined || this.#stopped) return;
    this.#cancelRetry.get(peer)?.();
    this.#cancelRetry.set(
      peer,
      clock.after(retryMs, () => this.peerUp(peer)),
    );
  }
}
