/** Asks the members of the cluster whether they require tokens, and makes them refresh their copy of the policy. */
import * as v from 'valibot';
import type { LimitsConfig } from '../../config/config.ts';
import type { Clock } from '../../base/clock.ts';
import type { IdentityStore } from '../../core/ports/identity.ts';
import type { NodeId } from '../../core/ports/ids.ts';
import type { Transport } from '../../core/ports/transport.ts';
import * as field from '../../network/rpc/fields.ts';
import { tryCall } from '../../network/rpc/rpc.ts';
import { defineRpc, type Infer } from '../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../network/rpc/server.ts';
import { farthestMs } from '../map/distance.ts';
import { memberNodes, type PartitionMap } from '../map/partition-map.ts';

const reportSchema = v.object({
  required: field.flag,
  /** The member has durably promised to require tokens, regardless of its settings. */
  promised: field.flag,
  /** The ways in which the member accepts plaintext. Each completes a sentence that starts with its node id. */
  plaintext: field.texts,
});
export type MemberReport = Infer<typeof reportSchema>;

/** Every member, including joining ones. Undefined for a member that did not respond. */
export type MemberReports = ReadonlyMap<NodeId, MemberReport | undefined>;

export interface AuthMembersPorts {
  readonly nodeId: NodeId;
  readonly map: Pick<PartitionMap, 'nodes'>;
  readonly identity: Pick<IdentityStore, 'identity' | 'authPromised'>;
  readonly cache: { readonly required: boolean; refresh(deadlineAt: number): Promise<unknown> };
  readonly plaintext: readonly string[];
  readonly transport: Pick<Transport, 'request' | 'connected' | 'roundTripMs'>;
  readonly clock: Clock;
  readonly limits: Pick<LimitsConfig, 'statusTimeoutMs'>;
}

/** Carries no policy: the member fetches it from the leader, and promises to require tokens if enabling has begun. */
const authSyncRpc = defineRpc({ name: 'auth.sync', request: field.none, response: v.nullable(reportSchema) });

/** A refresh asks the metadata leader, which asks a follower that may be twice as far away. */
const refreshRoundTrips = 3;

export class AuthMembers {
  readonly #ports: AuthMembersPorts;

  constructor(ports: AuthMembersPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    // A node that is not a member yet gets its promise from bootstrap or its join approval.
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
