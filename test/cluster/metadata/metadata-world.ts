/**
 * The controller's environment: the metadata group's real state machine, fake groups that apply every change, and nodes
 * that wait to join. It runs on n1, which leads everything. The initial members are n1, n2 and n3.
 */
import { GroupMembers } from '../../../src/cluster/admin/group-members.ts';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import { LeaderCalls } from '../../../src/cluster/routing/leader-calls.ts';
import type { LeaderTransfers } from '../../../src/cluster/admin/leader-transfer.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { joinApprovalRpc, type JoinApproval } from '../../../src/cluster/controller/members/join-messages.ts';
import { emptyNodeSpace } from '../../../src/cluster/snapshot/node-space.ts';
import type { JoinState } from '../../../src/cluster/features/join-state.ts';
import { baseStartCount, type MetadataRecord } from '../../../src/cluster/map/records.ts';
import { MetadataState } from '../../../src/cluster/metadata/state.ts';
import { MetadataWriter, type RecordChange } from '../../../src/cluster/metadata/writer.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { LocalReplicas } from '../../../src/cluster/routing/local-replicas.ts';
import type { LeaderRequest } from '../../../src/cluster/routing/requests.ts';
import { defaults } from '../../../src/config/config.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { TransactionCommand } from '../../../src/core/kv/commands/transaction.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import type { LeaderHint, NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { Partition } from '../../core/kv/partition.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { failure, hint, limits, overTheWire } from '../routing/router-world.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { FakeGroup, promotionLagMax } from '../controller/move-world.ts';
import { id } from './samples.ts';
import { NodeLevels } from '../../../src/cluster/features/node-levels.ts';
import type { LevelReport } from '../../../src/cluster/features/level-report.ts';

export const clusterId = 'c'.repeat(32);
/** What a node of this build reports before any raise. */
export const levels: LevelReport = { supported: 2, promised: 1, active: 1 };
const n1 = 'n1' as NodeId;

/** A node that waits to join, and is a member afterwards. */
export class Joiner {
  state: JoinState;
  readonly approvals: JoinApproval[] = [];
  /** The node accepts its approval, but the response is lost. */
  answersLost = false;

  constructor(nonce: string, clusterName = 'demo') {
    this.state = { phase: 'joining', nonce, clusterName, levels, space: emptyNodeSpace(defaults.storage, 2 ** 40) };
  }

  answer(kind: string, payload: unknown): unknown {
    if (kind === 'join.state') return this.state;
    const approval = joinApprovalRpc.decodeRequest(payload);
    if (kind !== 'join.admit' || approval === undefined) throw new Error(`unexpected request ${kind}`);
    this.approvals.push(approval);
    if (this.state.phase !== 'joining' || approval.nonce !== this.state.nonce) {
      return { type: 'refused', reason: 'the request was sent before this node restarted' };
    }
    this.state = {
      phase: 'member',
      clusterId: approval.clusterId,
      incarnation: baseStartCount(approval.stay) + 1,
      levels: { ...this.state.levels, ...approval.levels },
    };
    if (this.answersLost) throw failure(true);
    return { type: 'admitted' };
  }
}

export class MetadataWorld {
  readonly clock = new VirtualClock();
  readonly kv = new Partition();
  readonly map: LiveMap;
  readonly state: MetadataState;
  readonly writer: MetadataWriter;
  readonly members: GroupMembers;
  #storedLevels = { promised: 1, active: 1 };
  readonly levels = new NodeLevels({
    identity: { levels: () => this.#storedLevels, saveLevels: (levels) => void (this.#storedLevels = levels) },
    supportedLevel: 2,
    logger: silentLogger,
  });
  writeMs = 0;
  readonly replicas: LocalReplicas;
  readonly groups = new Map<PartitionId, FakeGroup>();
  /** Partitions whose leader does not respond. */
  readonly silent = new Set<PartitionId>();
  readonly up = new Set<string>(['n1', 'n2', 'n3']);
  readonly joiners = new Map<string, Joiner>();
  /** `n4 127.0.0.1:7104` for a contact, and `n4` when it is dropped. */
  /** Nodes that are low on disk space. */
  readonly low = new Set<string>();
  readonly contacts: string[] = [];
  /** Committed transactions, as `put node/n4 + delete move/3`. */
  readonly written: string[] = [];
  readonly lost: string[] = [];
  /** `3>n2`: a transfer of partition 3 to n2 was requested. */
  readonly transferred: string[] = [];
  readonly failures: unknown[] = [];
  /** The leader of the metadata group. */
  leader: LeaderHint = hint('n1', 1);
  /** Runs before the response to a read that confirms this node's metadata leadership. */
  onConfirm: () => void = () => undefined;
  /** Runs before a transaction is applied. */
  onWrite: () => void = () => undefined;
  transfersWork = true;
  /** The settings of the controller's node. */
  readonly placement = { ...defaults.placement };

  constructor(partitions = 2, nodes = 3) {
    const founding = buildPartitionMap({ ...bootstrap(nodes), partitions });
    for (const { nodeId } of founding.nodes) this.up.add(nodeId);
    this.map = new LiveMap(founding);
    for (const partition of [founding.metadata, ...founding.partitions]) {
      this.groups.set(partition.id, new FakeGroup(partition.replicas.map(({ nodeId }) => nodeId)));
    }
    this.replicas = {
      hosts: () => true,
      leader: (partition) => (partition === id(0) ? this.leader : hint('n1', 1)),
      execute: async (partition, request) => {
        // A commit takes time, during which other requests arrive.
        if (request.type === 'write' && this.writeMs > 0) {
          await new Promise<void>((resolve) => void this.clock.after(this.writeMs, resolve));
        }
        return this.#execute(partition, request);
      },
      staleRead: () => undefined,
    };
    this.state = new MetadataState({
      storage: { values: () => Promise.resolve({ values: [], moreAfter: undefined, expired: [] }) },
      onMapChange: (change) => void this.map.merge(change),
      onFailure: (error) => void this.failures.push(error),
    });
    this.writer = new MetadataWriter(this.replicas);
    const { clock, map, replicas } = this;
    const transport = this.transport;
    // The groups' own leaders stay where they are when the controller is deposed.
    const everywhere = { ...replicas, leader: () => hint('n1', 1) };
    const hints = new LeaderHints();
    const questions = new LeaderCalls({ nodeId: n1, map, hints, replicas: everywhere, transport, clock, limits });
    this.members = new GroupMembers({ questions, replicas: everywhere, groups: this.#localGroups() });
  }

  /** The ports of the controller and its components. */
  ports() {
    const { map, state, writer, members, clock, replicas, placement } = this;
    const raft = { ...defaults.raft, promotionLagMax };
    return {
      nodeId: n1,
      map,
      state,
      writer,
      members,
      clock,
      replicas,
      levels: this.levels,
      identity: { authPromised: () => false },
      transfers: this.#transfers(),
      transport: this.transport,
      contact: (nodeId: NodeId, peer: string | undefined) => {
        this.contacts.push(peer === undefined ? nodeId : `${nodeId} ${peer}`);
      },
      config: { placement, raft, storage: defaults.storage },
      limits: { ...placement, promotionLagMax },
      cluster: { clusterId: () => clusterId, clusterName: 'demo', founding: 'the founders' },
      isLow: (nodeId: NodeId) => this.low.has(nodeId),
      logger: silentLogger,
    };
  }

  group(partition: number): FakeGroup {
    const group = this.groups.get(id(partition));
    if (group === undefined) throw new Error(`no group ${partition}`);
    return group;
  }

  /** Starts a node that waits to join. */
  join(name: string, joiner = new Joiner(`nonce of ${name}`)): Joiner {
    this.joiners.set(name, joiner);
    this.up.add(name);
    return joiner;
  }

  /** Stores a record as if it had been written earlier. */
  async record(...records: readonly MetadataRecord[]): Promise<void> {
    const changes = records.map((record): RecordChange => ({ type: 'put', record, revision: this.revisionOf(record) }));
    if ((await this.writer.write(changes, Infinity)) !== 'written') throw new Error('not written');
    this.written.length = 0;
  }

  revisionOf({ type, record }: MetadataRecord): number {
    if (type === 'node') return this.state.nodes.get(record.nodeId)?.revision ?? 0;
    if (type === 'partition') return this.state.partitions.get(record.id)?.revision ?? 0;
    if (type === 'move') return this.state.moves.get(record.partition)?.revision ?? 0;
    if (type === 'level') return this.state.level?.revision ?? 0;
    return this.state.balance?.revision ?? 0;
  }

  /** The nodes that the transport refuses for their version. */
  readonly tooOld = new Set<string>();

  readonly transport = {
    connected: (to: NodeId) => this.up.has(to),
    linked: (to: NodeId) => this.up.has(to),
    isTooOld: (to: NodeId) => this.tooOld.has(to),
    request: async (to: NodeId, kind: string, payload: unknown): Promise<unknown> => {
      const joiner = this.joiners.get(to);
      if (!this.up.has(to) || joiner === undefined) throw failure(false);
      return Promise.resolve(overTheWire(joiner.answer(kind, overTheWire(payload))));
    },
  };

  #execute(partition: PartitionId, request: LeaderRequest): ReplicaOutcome {
    if (partition === id(0) && request.type === 'read') this.onConfirm();
    if (request.type === 'write') this.onWrite();
    if (partition === id(0) && this.leader.nodeId !== 'n1') {
      return { type: 'not_leader', partition, hint: this.leader };
    }
    const origin = { partition, nodeId: n1, term: 1 as Term };
    if (request.type !== 'write') return { type: 'value', origin, record: undefined, logTime: 0 };
    const command = decodeCommand(request.body).command as TransactionCommand;
    const { result, writes } = this.kv.apply(command);
    const told = command.then.map(({ type, key }) => `${type} ${Buffer.from(key).toString()}`).join(' + ');
    const succeeded = result.type === 'transaction' && result.succeeded;
    (succeeded ? this.written : this.lost).push(told);
    this.state.applied(writes);
    if (result.type === 'wrong_epoch') throw new Error('there is one epoch');
    return { type: 'done', origin, result, logTime: 0, replayed: false };
  }

  #localGroups(): ConstructorParameters<typeof GroupMembers>[0]['groups'] {
    return {
      groupView: (partition) => (this.silent.has(partition) ? undefined : this.groups.get(partition)?.view()),
      changeMembers: (partition, ifIndex, change) => {
        const group = this.group(partition);
        if (ifIndex !== group.index) return { type: 'refused', reason: 'the members have changed since' };
        group.apply(change);
        const { index, configuration } = group.view();
        return { type: 'appended', index, term: 1 as Term, configuration };
      },
    };
  }

  #transfers(): LeaderTransfers {
    const transfer: LeaderTransfers['transfer'] = ({ partition, to }) => {
      this.transferred.push(`${partition}>${to}`);
      if (!this.transfersWork) return Promise.resolve({ type: 'not_moved', partition, detail: '' });
      const group = this.group(partition);
      group.leader = [...group.voters].find(([, host]) => host === to)?.[0] ?? 0;
      return Promise.resolve({ type: 'done', partition, leader: to, term: 2 });
    };
    return { transfer } as LeaderTransfers;
  }
}
