/** Lists the changes to a key or a prefix that the Raft logs still hold, and serves the searches of other nodes. */
import { sleep } from '../../../base/clock.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import { LeaderCalls } from '../../../cluster/routing/leader-calls.ts';
import type { LeaderCall, LeaderCallArgs, LeaderCallsPorts } from '../../../cluster/routing/leader-calls.ts';
import { remainingAtPeer } from '../../../cluster/routing/peer-deadline.ts';
import { decodeAccount } from '../../../cluster/scheduler/account.ts';
import type { TakeSchedulerTurn } from '../../../cluster/scheduler/request-queue.ts';
import type { NodeId, PartitionId } from '../../../core/ports/ids.ts';
import { tryCall } from '../../../network/rpc/rpc.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import { ClusterSearch, type ClusterSearchPorts } from './cluster-search.ts';
import { findAuthors, findChanges, type LogSearch } from './log-search.ts';
import { authorsCall, replicaSearchRpc, searchCall, spansRpc } from './messages.ts';
import type { Authors, AuthorsRequest, LogSpan, SearchPage, SearchRequest } from './messages.ts';
import type { ChangesQuery, ChangesReport } from './types.ts';

export interface KeyChangesPorts extends LeaderCallsPorts, Pick<ClusterSearchPorts, 'point'> {
  readonly map: LiveMap;
  /** Undefined unless the local replica can be read. */
  readonly replica: (partition: PartitionId) => Replica | undefined;
  readonly takeSchedulerTurn: TakeSchedulerTurn;
  readonly frameBytesMax: number;
  readonly memory: MemoryBudget;
  readonly onCorruption: (error: unknown) => void;
}

/** Returns the local replica for as long as it may serve a search. */
type ReplicaSource = () => Replica | undefined;

const pageBytesMax = 1024 * 1024;
/** In the scheduler's units, of which an entry costs at least one. */
const sliceCost = 64;
const bytesPerCost = 8 * 1024;
const changesPerCost = 4;

export class KeyChanges {
  readonly #ports: KeyChangesPorts;
  readonly #calls: LeaderCalls;

  readonly #search: LeaderCall<SearchRequest, SearchPage> = {
    ...searchCall,
    handle: async (partition, request, deadlineAt) => {
      const { clock, limits } = this.#ports;
      // A new leader may not yet have applied all that its predecessor had.
      while ((this.#leading(partition)?.machineState().appliedIndex ?? Infinity) < request.position.index) {
        if (clock.monotonicMs() >= deadlineAt) return undefined;
        await sleep(clock, limits.leaderRetryDelayMs);
      }
      return this.#readPage(() => this.#leading(partition), request, deadlineAt);
    },
  };

  readonly #authors: LeaderCall<AuthorsRequest, Authors> = {
    ...authorsCall,
    handle: (partition, request, deadlineAt) =>
      this.#pace(
        () => this.#leading(partition),
        request,
        deadlineAt,
        (replica) => findAuthors(replica, request.ids),
      ),
  };

  constructor(ports: KeyChangesPorts) {
    this.#ports = ports;
    this.#calls = new LeaderCalls(ports);
  }

  register(server: RpcRegistry): void {
    this.#calls.register(server, this.#search);
    this.#calls.register(server, this.#authors);
    server.register(spansRpc, () => this.#ownSpans());
    server.register(replicaSearchRpc, async ({ partition, payload, remainingMs }) => {
      const { clock, limits, nodeId } = this.#ports;
      const deadlineAt = clock.monotonicMs() + Math.min(remainingMs, limits.requestTimeoutMsMax);
      return (await this.#searchReplica(nodeId, { partition, payload, deadlineAt })) ?? null;
    });
  }

  /** Resolves by the deadline. A partition that cannot be searched has a horizon in the report. */
  read(query: ChangesQuery): Promise<ChangesReport> {
    return new ClusterSearch(query, {
      ...this.#ports,
      search: (args) => this.#calls.ask(this.#search, args),
      authors: (args) => this.#calls.ask(this.#authors, args),
      spans: (nodeId, deadlineAt) => this.#spans(nodeId, deadlineAt),
      searchReplica: (nodeId, args) => this.#searchReplica(nodeId, args),
    }).run();
  }

  async #spans(nodeId: NodeId, deadlineAt: number): Promise<readonly LogSpan[]> {
    const { clock, transport } = this.#ports;
    if (nodeId === this.#ports.nodeId) return this.#ownSpans();
    const leftMs = Math.ceil(deadlineAt - clock.monotonicMs());
    return leftMs > 0 ? ((await tryCall(transport, nodeId, spansRpc, null, leftMs)) ?? []) : [];
  }

  #ownSpans(): LogSpan[] {
    return this.#ports.map.partitions.flatMap(({ id: partition }) => {
      const replica = this.#searchable(partition);
      if (replica === undefined) return [];
      const { firstIndex } = replica.status();
      return {
        partition,
        generation: generationOf(replica),
        firstIndex,
        appliedIndex: replica.machineState().appliedIndex,
      };
    });
  }

  async #searchReplica(
    nodeId: NodeId,
    { partition, payload, deadlineAt }: LeaderCallArgs<SearchRequest>,
  ): Promise<SearchPage | undefined> {
    const { clock, transport } = this.#ports;
    if (nodeId === this.#ports.nodeId) {
      const ofGeneration = (): Replica | undefined => {
        const replica = this.#searchable(partition);
        return replica !== undefined && generationOf(replica) === payload.generation ? replica : undefined;
      };
      return this.#readPage(ofGeneration, payload, deadlineAt);
    }
    const leftMs = Math.ceil(deadlineAt - clock.monotonicMs());
    const request = { partition, payload, remainingMs: remainingAtPeer(this.#ports, nodeId, leftMs) };
    return (await tryCall(transport, nodeId, replicaSearchRpc, request, leftMs)) ?? undefined;
  }

  #readPage(source: ReplicaSource, request: SearchRequest, deadlineAt: number): Promise<SearchPage | undefined> {
    const { clock, frameBytesMax } = this.#ports;
    const bytesMax = Math.min(pageBytesMax, frameBytesMax / 2);
    const memory = new RequestMemory(this.#ports.memory);
    const begin = (replica: Replica): LogSearch<SearchPage> =>
      findChanges(replica, request, { clock, bytesMax, memory });
    return this.#pace(source, request, deadlineAt, begin).finally(() => memory.finish(0));
  }

  /** Runs a search in slices, for up to half its time, so that a partial result still arrives. */
  async #pace<Result>(
    source: ReplicaSource,
    { account }: SearchRequest | AuthorsRequest,
    deadlineAt: number,
    begin: (replica: Replica) => LogSearch<Result>,
  ): Promise<Result | undefined> {
    const { clock, takeSchedulerTurn, onCorruption } = this.#ports;
    const replica = source();
    if (replica === undefined) return undefined;
    const turn = { account: decodeAccount(account), deadlineAt: (clock.monotonicMs() + deadlineAt) / 2 };
    const search = begin(replica);
    try {
      for (let cost = sliceCost; ;) {
        const refusal = await takeSchedulerTurn(Math.floor(cost), turn);
        if (source() !== replica) return undefined;
        const hasTime = refusal === undefined && clock.monotonicMs() < turn.deadlineAt;
        for (cost = 0; cost < sliceCost;) {
          const step = search.next(hasTime);
          if (step.done === true) return step.value;
          cost += 1 + step.value.bytes / bytesPerCost + step.value.changes.length / changesPerCost;
        }
      }
    } catch (error) {
      onCorruption(error);
      return undefined;
    }
  }

  /** A split's child has no revision base until it opens, and an unverified log may differ from the leader's. */
  #searchable(partition: PartitionId): Replica | undefined {
    const replica = this.#ports.replica(partition);
    return replica?.isStopped === false && !replica.isUnverified && replica.range().isOpen ? replica : undefined;
  }

  #leading(partition: PartitionId): Replica | undefined {
    const replica = this.#ports.replica(partition);
    return replica?.leads === true && !replica.isStopped ? replica : undefined;
  }
}

function generationOf(replica: Replica): number {
  return replica.committedConfiguration().generation;
}
