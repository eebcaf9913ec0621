/** Lists the changes to a key or a prefix that the Raft logs still hold, and serves the searches of other nodes. */
import { sleep } from '../../../base/clock.ts';
import type { LiveMap } from '../../../cluster/map/live-map.ts';
import type { Replica } from '../../../cluster/replica/replica.ts';
import { LeaderCalls, type LeaderCall, type LeaderCallsPorts } from '../../../cluster/routing/leader-calls.ts';
import { decodeAccount } from '../../../cluster/scheduler/account.ts';
import type { TakeTurn } from '../../../cluster/scheduler/request-queue.ts';
import type { PartitionId } from '../../../core/ports/ids.ts';
import type { RpcRegistry } from '../../../network/rpc/server.ts';
import { RequestMemory, type MemoryBudget } from '../memory-budget.ts';
import { ClusterSearch, type ClusterSearchPorts } from './cluster-search.ts';
import { findAuthors, findChanges, type LogSearch } from './log-search.ts';
import { authorsCall, searchCall } from './messages.ts';
import type { Authors, AuthorsRequest, SearchPage, SearchRequest } from './messages.ts';
import type { ChangesQuery, ChangesReport } from './types.ts';

export interface KeyChangesPorts extends LeaderCallsPorts, Pick<ClusterSearchPorts, 'point'> {
  readonly map: LiveMap;
  /** Undefined unless the local replica can be read. */
  readonly replica: (partition: PartitionId) => Replica | undefined;
  readonly takeTurn: TakeTurn;
  readonly frameBytesMax: number;
  readonly memory: MemoryBudget;
  readonly onCorruption: (error: unknown) => void;
}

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
      const { clock, limits, frameBytesMax } = this.#ports;
      // A new leader may not yet have applied all that its predecessor had.
      while ((this.#leading(partition)?.machineState().appliedIndex ?? Infinity) < request.position.index) {
        if (clock.monotonicMs() >= deadlineAt) return undefined;
        await sleep(clock, limits.leaderRetryDelayMs);
      }
      const bytesMax = Math.min(pageBytesMax, frameBytesMax / 2);
      const memory = new RequestMemory(this.#ports.memory);
      const begin = (replica: Replica): LogSearch<SearchPage> =>
        findChanges(replica, request, { clock, bytesMax, memory });
      return this.#pace(partition, request, deadlineAt, begin).finally(() => memory.finish(0));
    },
  };

  readonly #authors: LeaderCall<AuthorsRequest, Authors> = {
    ...authorsCall,
    handle: (partition, request, deadlineAt) =>
      this.#pace(partition, request, deadlineAt, (replica) => findAuthors(replica, request.ids)),
  };

  constructor(ports: KeyChangesPorts) {
    this.#ports = ports;
    this.#calls = new LeaderCalls(ports);
  }

  register(server: RpcRegistry): void {
    this.#calls.register(server, this.#search);
    this.#calls.register(server, this.#authors);
  }

  /** Resolves by the deadline. A partition that cannot be searched has a horizon in the report. */
  read(query: ChangesQuery): Promise<ChangesReport> {
    return new ClusterSearch(query, {
      ...this.#ports,
      search: (args) => this.#calls.ask(this.#search, args),
      authors: (args) => this.#calls.ask(this.#authors, args),
    }).run();
  }

  /** Runs a search in slices, for up to half its time, so that a partial result still arrives. */
  async #pace<Result>(
    partition: PartitionId,
    { account }: SearchRequest | AuthorsRequest,
    deadlineAt: number,
    begin: (replica: Replica) => LogSearch<Result>,
  ): Promise<Result | undefined> {
    const { clock, takeTurn, onCorruption } = this.#ports;
    const replica = this.#leading(partition);
    if (replica === undefined) return undefined;
    const turn = { account: decodeAccount(account), deadlineAt: (clock.monotonicMs() + deadlineAt) / 2 };
    const search = begin(replica);
    try {
      for (let cost = sliceCost; ;) {
        const refusal = await takeTurn(Math.floor(cost), turn);
        if (this.#leading(partition) !== replica) return undefined;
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

  #leading(partition: PartitionId): Replica | undefined {
    const replica = this.#ports.replica(partition);
    return replica?.leads === true && !replica.isStopped ? replica : undefined;
  }
}
