/** Asks the members of the cluster whether they require tokens, and makes them refresh their copy of the policy. */
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import { tryCall, type Rpc } from '../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { fieldsOf } from '../../base/shapes.ts';
import { farthestMs } from '../map/distance.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';
import type { PolicyCache } from './policy-cache.ts';
import { areTexts } from '../map/policy.ts';

export interface MemberReport {
  readonly required: boolean;
  /** The member has durably promised to require tokens, regardless of its settings. */
  readonly promised: boolean;
  /** The ways in which the member accepts plaintext. Each completes a sentence that starts with its node id. */
  readonly plaintext: readonly string[];
}

/** Every member, including joining ones. Undefined for a member that did not respond. */
export type MemberReports = ReadonlyMap<NodeId, MemberReport | undefined>;

export interface AuthMembersPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly identity: Pick<IdentityStore, 'identity' | 'authPromised'>;
  readonly cache: Pick<PolicyCache, 'required' | 'refresh'>;
  readonly plaintext: readonly string[];
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
  readonly clock: Clock;
  readonly limits: Pick<LimitsConfig, 'statusTimeoutMs'>;
}

/** Carries no policy: the member fetches it from the leader, and promises to require tokens if enabling has begun. */
const authSyncRpc: Rpc<null, MemberReport | null> = {
  name: 'auth.sync',
  decodeRequest: () => null,
  decodeResponse(payload) {
    const { required, promised, plaintext } = fieldsOf(payload);
    return areTexts(plaintext) ? { required: required === true, promised: promised === true, plaintext } : undefined;
  },
};

/** A refresh asks the metadata leader, which asks a follower that may be twice as far away. */
const refreshRoundTrips = 3;

export class AuthMembers {
  readonly #ports: AuthMembersPorts;

  constructor(ports: AuthMembersPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    // A node that is not a member yet gets its promise from bootstrap or admission.
    const isMember = (): boolean => this.#ports.identity.identity().formation.phase === 'formed';
    server.register(authSyncRpc, () => (isMember() ? this.#refreshAndReport() : null));
  }

  /** Makes every connected member refresh. Takes at most twice the time limit of a refresh. */
  async sync(): Promise<MemberReports> {
    const members = memberNodes(this.#ports.map).map(({ nodeId }) => nodeId);
    return new Map(await Promise.all(members.map(async (nodeId) => [nodeId, await this.syncOne(nodeId)] as const)));
  }

  async syncOne(nodeId: NodeId): Promise<MemberReport | undefined> {
    const { nodeId: self, transport } = this.#ports;
    if (nodeId === self) return this.#refreshAndReport();
    if (!transport.connected(nodeId)) return undefined;
    return (await tryCall(transport, nodeId, authSyncRpc, null, 2 * this.#refreshTimeoutMs())) ?? undefined;
  }

  async #refreshAndReport(): Promise<MemberReport> {
    const { cache, identity, plaintext, clock } = this.#ports;
    await cache.refresh(clock.monotonicMs() + this.#refreshTimeoutMs());
    return { required: cache.required, promised: identity.authPromised(), plaintext };
  }

  #refreshTimeoutMs(): number {
    return this.#ports.limits.statusTimeoutMs + refreshRoundTrips * farthestMs(this.#ports);
  }
}
