/**
 * A node with one partition in plain maps, below the real `KvService`. It shows what the service and the HTTP server make
 * of an outcome: `answerNext` replaces the store's own.
 */
import type {
  ChangeOptions,
  ClusterChange,
  ClusterChangeOutcome,
  OperationsOutcome,
  PlanSummary,
} from '../../../src/cluster/admin/change-types.ts';
import type {
  ClusterStatus,
  KeyLocation,
  PartitionStatus,
  Readiness,
  ReadinessScope,
} from '../../../src/cluster/admin/status-types.ts';
import type { StopOutcome } from '../../../src/cluster/admin/stop-guard.ts';
import type { TransferOutcome } from '../../../src/cluster/admin/transfer-types.ts';
import type { Origin } from '../../../src/cluster/replica/outcomes.ts';
import type { OutcomeCallbacks, KvOutcome, KvRequest, RequestOptions } from '../../../src/cluster/routing/requests.ts';
import { evaluate } from '../../../src/cluster/replica/read/atomic-reads.ts';
import type { Admin } from '../../../src/server/service/admin.ts';
import type { KvBackend, ServicePorts } from '../../../src/server/service/backend.ts';
import { KvService } from '../../../src/server/service/kv-service.ts';
import { allowAll } from '../../../src/server/service/access.ts';
import { defaults, type Config } from '../../../src/config/config.ts';
import { systemClock } from '../../../src/server/node/clock.ts';
import { asBuffer } from '../../../src/base/bytes.ts';
import type { WatchCall, WatchOutcome } from '../../../src/server/service/watch/hub.ts';
import type { WatchSink } from '../../../src/server/service/watch/watcher.ts';
import { decodeCommand } from '../../../src/core/kv/command.ts';
import type { CommandResult, KeyRange, RangePage, StateReader } from '../../../src/core/kv/types.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import type { Term } from '../../../src/core/raft/types.ts';
import type { PartitionDescriptor } from '../../../src/cluster/map/descriptors.ts';
import type { Layout } from '../../../src/server/service/layout.ts';
import { Partition } from '../../core/kv/partition.ts';
import { supportedLevel } from '../../../src/core/feature-levels.ts';
import { upgradeStatus } from '../../../src/cluster/features/upgrade-status.ts';
import { silentLogger, type Logger } from '../../../src/base/logger.ts';
import { Scheduler } from '../../../src/cluster/scheduler/scheduler.ts';
import { WriteAdmission } from '../../../src/cluster/scheduler/write-admission.ts';
import { AuditLog } from '../../../src/server/service/auth/audit-log.ts';
import { createServices, type Services } from '../../../src/server/service/services.ts';
import { WatchBalance, type PeerStreams } from '../../../src/server/service/watch/balance.ts';
import { FakeBackups } from './fake-backups.ts';
import { noRestores } from './fake-restores.ts';
import { FakePolicy } from './fake-policy.ts';

export interface SeenRequest {
  readonly request: KvRequest;
  readonly options: RequestOptions;
  readonly at: number;
}

export interface SeenTransfer {
  readonly partition: number;
  readonly to: string;
  readonly timeoutMs: number;
}

export interface SeenChange {
  readonly change: ClusterChange;
  readonly dryRun: boolean;
  readonly timeoutMs: number;
}

const levels = { supported: supportedLevel, promised: supportedLevel, active: supportedLevel };
const finalized = upgradeStatus(levels, new Map([['n1' as NodeId, levels]]));

type Answer = (request: KvRequest, store: () => KvOutcome) => KvOutcome | Promise<KvOutcome>;

export class FakeNode implements KvBackend, Admin {
  readonly nodeId = 'n1' as NodeId;
  readonly auth = new FakePolicy(() => this.wallMs());
  readonly backups = new FakeBackups();
  readonly peerStreams: PeerStreams[] = [];
  readonly seen: SeenRequest[] = [];
  readonly seenTransfers: SeenTransfer[] = [];
  readonly seenChanges: SeenChange[] = [];
  /** How long each question for operations might have taken, ms. */
  readonly seenOperations: number[] = [];
  /** What comes of changes of the cluster, and what is told of moves. */
  changeOutcome: () => ClusterChangeOutcome | Promise<ClusterChangeOutcome> = () => accepted;
  operationsOutcome: () => OperationsOutcome | Promise<OperationsOutcome> = () => ({
    type: 'operations',
    operations: [],
  });
  activeLevel: () => number = () => supportedLevel;
  stats: Admin['stats'] = () => Promise.resolve([{ id: this.nodeId, reachable: true, figures: undefined }]);
  history: Admin['history'] = () => Promise.resolve({ intervalMs: 5000, samples: [], partitions: [], missing: [] });
  events: Admin['events'] = () => Promise.resolve([]);
  certificates: Admin['certificates'] = () => Promise.resolve({ nodes: [], revoked: [] });
  upgradeStatus: Admin['upgradeStatus'] = () => Promise.resolve(finalized);
  finalizeUpgrade: Admin['finalizeUpgrade'] = () => Promise.resolve({ type: 'finalized', status: finalized });
  clusterId: () => string | undefined = () => 'c'.repeat(32);
  readiness: (scope?: ReadinessScope) => Readiness = () => ({ ready: true, reasons: [] });
  membersDigest: () => string = () => 'd1';
  readonly #partition = new Partition();
  readonly #answers: Answer[] = [];
  readonly #transferAnswers: (() => TransferOutcome | Promise<TransferOutcome>)[] = [];
  #leader: NodeId = this.nodeId;
  #term: Term = oneTerm;

  /** Builds a service on this node and its clock. */
  service(config: Pick<Config, 'limits' | 'transport'>, authorize = allowAll.authorize): KvService {
    return new KvService(this.#ports(config), { ...allowAll, authorize });
  }

  /** Builds all services, which authorize by `auth`. */
  services(config: Pick<Config, 'limits' | 'transport' | 'auth' | 'backup'>, logger: Logger = silentLogger): Services {
    const kv = this.#ports(config);
    const audit = new AuditLog({ logger, clock: kv.clock, linesMax: config.auth.auditLinesMax });
    const backup = { backend: this.backups, limits: config.backup };
    const watchBalance = new WatchBalance({
      nodeId: this.nodeId,
      ...kv,
      random: () => 0,
      survey: () => Promise.resolve([...this.peerStreams]),
    });
    const scheduler = new Scheduler({
      config: { ...defaults, ...config },
      clock: kv.clock,
      schedule: (turn) => void setImmediate(turn),
      threads: 8,
      admission: new WriteAdmission({ limits: config.limits, now: () => this.nowMs() }),
      pendingBytes: () => 0,
      farthestMs: () => 0,
      wakeWrites: () => undefined,
    });
    const { auth } = this;
    const backends = { kv, admin: this, auth, backup, restore: noRestores, policy: auth, audit };
    const diagnosis = {
      peers: () => [],
      transport: { request: () => Promise.reject(new Error('this node has no peers')) },
      random: Math.random,
      keyChanges: { read: () => Promise.resolve({ changes: [], more: false, horizons: [] }) },
    };
    return createServices({ ...backends, diagnosis, watchBalance, scheduler });
  }

  #ports({ limits, transport }: Pick<Config, 'limits' | 'transport'>): ServicePorts {
    const clock = { ...systemClock, monotonicMs: () => this.nowMs(), wallMs: () => this.wallMs() };
    return {
      backend: this,
      clock,
      clusterId: () => this.clusterId(),
      limits,
      frameBytesMax: transport.frameBytesMax,
    };
  }

  /** Requests to come are answered so, in turn, before the store answers by itself again. */
  answerNext(answer: Answer): void {
    this.#answers.push(answer);
  }

  answerNextTransfer(answer: () => TransferOutcome | Promise<TransferOutcome>): void {
    this.#transferAnswers.push(answer);
  }

  nowMs(): number {
    return performance.now();
  }

  /** Stands still. */
  wallMs(): number {
    return Date.UTC(2026, 0, 1);
  }

  async execute(request: KvRequest, options: RequestOptions): Promise<KvOutcome> {
    this.seen.push({ request, options, at: this.nowMs() });
    const answer = this.#answers.shift();
    const store = (): KvOutcome => this.#apply(request);
    return answer === undefined ? store() : answer(request, store);
  }

  perform(request: KvRequest, options: RequestOptions, { answer, fail }: OutcomeCallbacks): void {
    this.execute(request, options).then(answer, fail);
  }

  /** Serves none, so that each read reaches `execute`. */
  readShared: KvBackend['readShared'] = () => Promise.resolve([]);

  /** What comes of a write whatever it says. */
  refusal: KvBackend['refusal'] = () => undefined;

  issueTransactionId: KvBackend['issueTransactionId'] = () => undefined;
  appliedRead: KvBackend['appliedRead'] = () => undefined;

  delegate: KvBackend['delegate'] = () => Promise.resolve('declined');
  leads: KvBackend['leads'] = () => false;
  logEnd: KvBackend['logEnd'] = () => undefined;
  committedTermAfter: KvBackend['committedTermAfter'] = () => undefined;
  observe: KvBackend['observe'] = () => undefined;
  leaderOf: KvBackend['leaderOf'] = () => undefined;

  /** What comes of watches. */
  watchOutcome: (call: WatchCall) => WatchOutcome = (call) => {
    this.watches.push({ call, sink: call.begin() });
    return { type: 'watching', close: () => (this.watchesClosed += 1) };
  };
  readonly watches: { readonly call: WatchCall; readonly sink: WatchSink }[] = [];
  watchesClosed = 0;

  watch(call: WatchCall): Promise<WatchOutcome> {
    return Promise.resolve(this.watchOutcome(call));
  }

  endWatches(): void {
    for (const { sink } of this.watches) sink.end({ type: 'shutting_down' });
  }

  /** Where keys lie, as far as the front asks. */
  placement: (key: Buffer) => number = () => onePartition;

  partitionOf(key: Uint8Array): PartitionId {
    return this.placement(asBuffer(key)) as PartitionId;
  }

  locate(key: Uint8Array): KeyLocation {
    const partition = this.partitionOf(key);
    return { hash: 0x1234_5678, partition, leader: this.#leader, replicas: nodeIds };
  }

  layout(): Layout {
    const partitions = this.partitions().map((id) => ({ id, from: id, to: id }) as PartitionDescriptor);
    const partition = (id: PartitionId) => partitions.find((one) => one.id === id);
    return { partitions, partition, ownerOf: (key) => this.partitionOf(key) };
  }

  partitions(): readonly PartitionId[] {
    return [onePartition];
  }

  async clusterStatus(): Promise<ClusterStatus> {
    const { keys: _keys, ...partition } = (await this.partitionStatus())[0]!;
    const nodes = nodeIds.map((nodeId) => {
      const node = { nodeId, http: 'http://127.0.0.1:1', peer: '127.0.0.1:2', labels: { zone: 'a' } };
      return {
        ...node,
        state: 'up',
        leads: nodeId === this.#leader ? 1 : 0,
        replicas: 1,
        holdsMetadata: true,
      } as const;
    });
    return {
      clusterId: this.clusterId() ?? '',
      name: 'test',
      epoch: 1,
      partitions: 1,
      replication: { target: 3, achieved: 3, pending: 0 },
      nodes,
      metadata: { ...partition, id: 0 },
      survival: { nodes: 0, zones: [], summary: 'no node may fail' },
    };
  }

  partitionStatus(): Promise<readonly PartitionStatus[]> {
    const replicas = nodeIds.map((nodeId) => {
      const role = nodeId === this.#leader ? 'leader' : 'follower';
      return { nodeId, role, matchIndex: this.#partition.state.appliedIndex, lag: 0, state: 'ok' } as const;
    });
    const status: PartitionStatus = {
      id: onePartition,
      range: [0, 0xffff_ffff],
      epoch: 1,
      incarnation: 1,
      leader: this.#leader,
      term: this.#term,
      commitIndex: this.#partition.state.appliedIndex,
      appliedIndex: this.#partition.state.appliedIndex,
      replicas,
      keys: this.#partition.records.size,
    };
    return Promise.resolve([status]);
  }

  prepareStop(nodeId: NodeId): Promise<StopOutcome> {
    if (!nodeIds.includes(nodeId)) return Promise.resolve({ type: 'not_found', detail: 'no such node' });
    return Promise.resolve(
      nodeId === 'n1' ? { type: 'done' } : { type: 'waiting', reason: 'n1 is about to stop', allStopping: false },
    );
  }

  async transferLeadership(partition: PartitionId, to: NodeId, deadlineAt: number): Promise<TransferOutcome> {
    this.seenTransfers.push({ partition, to, timeoutMs: deadlineAt - this.nowMs() });
    const answer = this.#transferAnswers.shift();
    if (answer !== undefined) return answer();
    if (partition !== onePartition) return { type: 'not_found', detail: 'no such partition' };
    if (!nodeIds.includes(to)) return { type: 'not_found', detail: 'no such node' };
    if (to !== this.#leader) this.#term = (this.#term + 1) as Term;
    this.#leader = to;
    return { type: 'done', partition, leader: to, term: this.#term };
  }

  async changeCluster(change: ClusterChange, { dryRun, deadlineAt }: ChangeOptions): Promise<ClusterChangeOutcome> {
    this.seenChanges.push({ change, dryRun, timeoutMs: deadlineAt - this.nowMs() });
    return this.changeOutcome();
  }

  async operations(deadlineAt: number): Promise<OperationsOutcome> {
    this.seenOperations.push(deadlineAt - this.nowMs());
    return this.operationsOutcome();
  }

  async metadataStatus(): Promise<PartitionStatus> {
    const [status] = await this.partitionStatus();
    if (status === undefined) throw new Error('there is one partition');
    const { keys: _keys, ...others } = status;
    return { ...others, id: 0 as PartitionId, term: 3 };
  }

  #page({ from, to, reverse, limit, keysOnly }: KeyRange): RangePage {
    const within = [...this.#partition.records]
      .map(([name, record]) => ({ key: Buffer.from(name, 'latin1'), record }))
      .filter(({ key }) => Buffer.compare(key, from) >= 0 && (to === undefined || Buffer.compare(key, to) < 0))
      .sort((one, other) => Buffer.compare(one.key, other.key));
    if (reverse) within.reverse();
    const values = within
      .slice(0, limit)
      .map(({ key, record }) => ({ key, record: keysOnly ? { ...record, value: Buffer.alloc(0) } : record }));
    return { values, moreAfter: within.length > limit ? values.at(-1)?.key : undefined };
  }

  #apply(request: KvRequest): KvOutcome {
    const logTime = this.wallMs();
    if (request.type === 'read') {
      const name = Buffer.from(request.key).toString('latin1');
      return { type: 'value', origin: localOrigin, record: this.#partition.records.get(name), logTime };
    }
    if (request.type === 'stale') {
      const record = this.#partition.records.get(Buffer.from(request.key).toString('latin1'));
      return { type: 'stale_value', origin: otherOrigin, record, logTime, stalenessMs: 120, estimated: false };
    }
    if (request.type === 'range') {
      const listed = this.#page(request.range);
      const page = request.range.countOnly ? { ...listed, values: [], counted: listed.values.length } : listed;
      return { type: 'values', origin: localOrigin, page, logTime };
    }
    if (request.type === 'point') return { type: 'point', origin: localOrigin, point: { generation: 1, index: 1 } };
    if (request.type === 'unchanged') throw new Error('there is no log: answer this read with answerNext');
    if (request.type === 'leases') {
      const result: Extract<CommandResult, { type: 'keys' | 'leases' }> =
        request.query.type === 'keys' ? { type: 'keys', keys: [], more: false } : { type: 'leases', records: [] };
      return { type: 'done', origin: localOrigin, result, logTime, replayed: false };
    }
    if (request.type === 'collect') {
      const get = (key: Uint8Array) => this.#partition.records.get(asBuffer(key).toString('latin1'));
      const header = (key: Uint8Array) => get(key) && { ...get(key), valueBytes: get(key)?.value.length };
      const result = evaluate({ get, header } as StateReader, request, logTime) as Extract<
        CommandResult,
        { type: 'prepared' }
      >;
      return { type: 'done', origin: localOrigin, result, logTime, replayed: false };
    }
    const { command, dedup } = decodeCommand(request.body);
    const { result, replayed } = this.#partition.apply(command, dedup === undefined ? { logTime } : { logTime, dedup });
    if (result.type === 'wrong_epoch') throw new Error('there is one epoch');
    return { type: 'done', origin: localOrigin, result, logTime, replayed };
  }
}

const nodeIds = ['n1', 'n2'] as NodeId[];
const emptyPlan: PlanSummary = { moves: [], replicas: 0, bytes: 0, fraction: 0, ideal: 0, risks: [] };
const accepted: ClusterChangeOutcome = { type: 'accepted', plan: emptyPlan };
export const onePartition = 1 as PartitionId;
export const oneTerm = 7 as Term;
export const localOrigin: Origin = { partition: onePartition, term: oneTerm, nodeId: 'n1' as NodeId };
export const otherOrigin: Origin = { partition: onePartition, term: oneTerm, nodeId: 'n2' as NodeId };
