/** Node n1 of three, which receives announcements. */
import { Announcements, announceRpc } from '../../../src/cluster/addresses/announcements.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { founders, identityOf } from '../../server/node/quarantine/identities.ts';
import { nodeRecord } from '../metadata/samples.ts';
import { VirtualClock } from '../virtual-clock.ts';

export const n2 = 'n2' as NodeId;

export class AnnouncementWorld {
  readonly map = new LiveMap(buildPartitionMap(founders));
  readonly identity = identityOf();
  readonly clock = new VirtualClock();
  /** The announcements that n1 has sent. All fail until `accepting` is set. */
  readonly sent: unknown[] = [];
  accepting = false;
  readonly announcements = new Announcements({
    advertised: { http: nodeRecord('n1').http, peer: nodeRecord('n1').peer },
    map: this.map,
    identity: this.identity,
    clock: this.clock,
    logger: { info: () => undefined },
    transport: {
      connected: () => true,
      request: (_to, _kind, payload) => {
        this.sent.push(payload);
        return this.accepting ? Promise.resolve(true) : Promise.reject(new Error('timed out'));
      },
    },
  });
  readonly #server = new RpcServer();

  constructor() {
    this.announcements.register(this.#server);
  }

  /** A handshake verifies this start of a peer. */
  meet(startCount: number, peer = n2): void {
    this.identity.savePeer(peer, { startCount, nonce: `start ${startCount}` });
    this.announcements.dropOutdated();
  }

  announce(incarnation: number, host: string, nonce = `start ${incarnation}`, from = n2): unknown {
    const announcement = { http: `http://${host}:1`, peer: `${host}:2`, incarnation, nonce };
    return this.#server.dispatch(from, announceRpc.name, announcement, 'main');
  }
}
