/**
 * Revokes node certificates. The list is one record of the metadata group and travels with the partition map, by which
 * each member closes and refuses connections (`server/node/lifecycle/exclusions.ts`).
 */
import * as v from 'valibot';
import type { LimitsConfig } from '../../../config/config.ts';
import type { Clock } from '../../../base/clock.ts';
import { survives } from '../../../topology/group-survival.ts';
import { votersOf } from '../../../topology/status-layout.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import type { Transport } from '../../../core/ports/transport.ts';
import * as field from '../../../network/rpc/fields.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import { defineRpc } from '../../../network/rpc/schema.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import type { CertificateStatus, ChangeOptions, ClusterChangeOutcome, Revocation } from '../../admin/change-types.ts';
import { metadataStatus, partitionStatuses, type StatusReports } from '../../admin/status.ts';
import type { LiveMap } from '../../map/live-map.ts';
import { allGroups, memberNodes } from '../../map/partition-map.ts';
import type { MetadataState } from '../../metadata/state.ts';
import { notWritten, withoutMoves } from '../outcomes.ts';
import type { MetadataWriter } from '../../metadata/writer.ts';

export interface RevocationsPorts {
  readonly nodeId: NodeId;
  readonly map: LiveMap;
  readonly state: Pick<MetadataState, 'revocations' | 'moves'>;
  readonly writer: Pick<MetadataWriter, 'write'>;
  readonly transport: Pick<Transport, 'request'>;
  readonly reports: () => Promise<StatusReports>;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly limits: Pick<LimitsConfig, 'statusTimeoutMs'>;
  /** The serial number of the certificate that this node presents to peers now. Undefined without peer TLS. */
  readonly ownSerial: () => string | undefined;
}

const revokedMax = 1000;

/** Asks for the serial number of the certificate that a member has loaded. Null without peer TLS. */
const certificateRpc = defineRpc({ name: 'member.certificate', request: field.none, response: v.nullable(v.string()) });

export class Revocations {
  readonly #ports: RevocationsPorts;

  constructor(ports: RevocationsPorts) {
    this.#ports = ports;
  }

  register(server: RpcRegistry): void {
    server.register(certificateRpc, () => this.#ports.ownSerial() ?? null);
  }

  /** Needs no leader. */
  async status(): Promise<CertificateStatus> {
    const { nodeId: self, map, transport, limits, ownSerial } = this.#ports;
    const nodes = memberNodes(map).map(async ({ nodeId }) => {
      const serial =
        nodeId === self
          ? (ownSerial() ?? null)
          : await tryCall(transport, nodeId, certificateRpc, null, limits.statusTimeoutMs);
      return { nodeId, reachable: serial !== undefined, serial: serial ?? null };
    });
    return { nodes: await Promise.all(nodes), revoked: map.revoked };
  }

  /** Runs on the metadata leader, one call at a time. Repeating a revocation changes nothing. */
  async revoke({ serial, force }: Revocation, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    const { state, writer, clock } = this.#ports;
    const { revision = 0, record: { certificates } = { certificates: [] } } = state.revocations ?? {};
    const revoked = new Set(certificates.map((certificate) => certificate.serial));
    if (revoked.has(serial)) return withoutMoves();
    if (revoked.size >= revokedMax) {
      return { type: 'refused', detail: `${revokedMax} certificates are already revoked: replace the CA instead` };
    }
    const [{ nodes }, reports] = await Promise.all([this.status(), this.#ports.reports()]);
    if (nodes.every((node) => node.serial === null)) {
      return { type: 'refused', detail: 'the nodes do not use certificates with each other: set tls.peer to required' };
    }
    const holders = nodes.filter((node) => node.serial === serial).map(({ nodeId }) => nodeId);
    // A member with a certificate that was revoked a moment ago may still respond.
    const staying = nodes.filter((node) => node.reachable && node.serial !== serial && !revoked.has(node.serial ?? ''));
    const outvoted = this.#losingMajority(holders, new Set(staying.map(({ nodeId }) => nodeId)));
    const lost = [...new Set([...outvoted, ...this.#dependingOn(holders, reports)])].sort((a, b) => a - b);
    const loss = `without ${holders.join(', ')}, partitions ${lost.join(', ')} have no majority`;
    if (lost.length > 0 && !force) {
      const advice = 'Install a new certificate there first, start the nodes that are down, or force the revocation';
      return { type: 'refused', detail: `${loss}. ${advice}` };
    }
    const accepted = withoutMoves([
      ...holders.map((nodeId) => `${nodeId} cannot connect to peers until it has a new certificate`),
      ...(holders.length === 0 ? ['no reachable member uses this certificate now'] : []),
      ...(lost.length > 0 ? [loss] : []),
    ]);
    if (dryRun) return accepted;
    const added = { serial, nodeId: holders[0] ?? null, revokedAtMs: Math.floor(clock.wallMs()) };
    const record = { type: 'revocations', record: { certificates: [...certificates, added] } } as const;
    return (await writer.write([{ type: 'put', record, revision }], deadlineAt)) === 'written' ? accepted : notWritten;
  }

  /** The groups whose other voters run, but are out of sync or cut off from each other. An election does not count. */
  #dependingOn(holders: readonly NodeId[], reports: StatusReports): readonly PartitionId[] {
    const { map } = this.#ports;
    return [metadataStatus(map, reports), ...partitionStatuses(map, reports)].flatMap((group) => {
      const voters = { ...votersOf(group), isLeaderless: false };
      const isAffected = holders.some((nodeId) => voters.healthy.includes(nodeId));
      return isAffected && !survives(voters, new Set(holders)) ? group.id : [];
    });
  }

  /** A group that is moving needs a majority of both its present and its future members. */
  #losingMajority(holders: readonly NodeId[], staying: ReadonlySet<NodeId>): readonly PartitionId[] {
    const { map, state } = this.#ports;
    const loses = (members: readonly NodeId[]): boolean =>
      members.some((nodeId) => holders.includes(nodeId)) &&
      2 * members.filter((nodeId) => staying.has(nodeId)).length <= members.length;
    return allGroups(map)
      .filter(
        ({ id, replicas }) =>
          loses(replicas.map(({ nodeId }) => nodeId)) || loses(state.moves.get(id)?.record.target ?? []),
      )
      .map(({ id }) => id);
  }
}
