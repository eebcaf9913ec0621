/** A split host on n1, which leads the parent (partition 1, three replicas) and its child (partition 2, one replica). */
import type { GroupView } from '../../../src/cluster/admin/group-members.ts';
import { LiveMap } from '../../../src/cluster/map/live-map.ts';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { SplitRecord } from '../../../src/cluster/map/split-records.ts';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import { nodeAccount } from '../../../src/cluster/scheduler/account.ts';
import type { Replica } from '../../../src/cluster/replica/replica.ts';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import { LeaderCalls } from '../../../src/cluster/routing/leader-calls.ts';
import type { LeaderRequest } from '../../../src/cluster/routing/requests.ts';
import type { RowStorage } from '../../../src/cluster/split/rows.ts';
import { SplitHost } from '../../../src/cluster/split/split-host.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { defaults } from '../../../src/config/config.ts';
import { decodeCommand, encodeCommand } from '../../../src/core/kv/command.ts';
import type { SplitCommand } from '../../../src/core/kv/commands/split-codec.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { put } from '../../core/kv/partition.ts';
import { upper } from '../../core/kv/split-partition.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { viewOf } from '../controller/move-world.ts';
import { World } from '../replica/world.ts';
import { failure, limits } from '../routing/router-world.ts';

const n1 = 'n1' as NodeId;
/** Also the id under which each of the two worlds stores its partition. */
export const parentId = 1 as PartitionId;
export const childId = 2 as PartitionId;

/** A load holds a quarter of this. */
export const frameBytesMax = 4096;

const caller = { deadlineAt: Infinity, account: nodeAccount };

export class SplitScene {
  readonly parent: World;
  readonly child: World;
  readonly host: SplitHost;
  readonly record: SplitRecord;
  /**
   * What the split has done: `read` for a read of rows from storage, and otherwise the name of a step, as in `load 2`.
   * The parent's `narrow` is not listed.
   */
  readonly actions: string[] = [];
  /** Runs once an action has taken effect. The split learns of the result when this has resolved. */
  after: (action: string) => unknown = () => undefined;
  /** What the child's leader knows of its members. */
  childView: GroupView = viewOf({ voters: { 1: 'n1' } });
  /** The partitions of which n1 has a replica. */
  readonly hosted = new Set([parentId, childId]);
  readonly failures: unknown[] = [];
  readonly #map = new LiveMap(buildPartitionMap({ ...bootstrap(3), partitions: 1 }));

  static async start(): Promise<SplitScene> {
    const parent = await World.start();
    const child = await World.start(['n1']);
    child.isChild = true;
    child.host(n1);
    await parent.elect('n1');
    await child.elect('n1');
    return new SplitScene(parent, child);
  }

  private constructor(parent: World, child: World) {
    this.parent = parent;
    this.child = child;
    const members = { replicas: child.members, preferredLeader: n1 };
    this.record = { child: childId, parent: parentId, ...upper, incarnation: 1, ...members, phase: 'copy', sinceMs: 0 };
    const replicas = {
      hosts: () => true,
      replica: (partition: PartitionId) => this.#replica(partition),
      leader: (partition: PartitionId) => this.#replica(partition)?.leader(),
      execute: (partition: PartitionId, request: LeaderRequest) => this.#execute(partition, request),
      staleRead: () => undefined,
    };
    const transport = { connected: () => false, roundTripMs: () => 0, request: () => Promise.reject(failure(false)) };
    const ports = { nodeId: n1, map: this.#map, clock: parent.clock, replicas, transport };
    this.host = new SplitHost({
      ...ports,
      calls: new LeaderCalls({ ...ports, hints: new LeaderHints(), limits }),
      storage: this.#storage(),
      members: { view: () => Promise.resolve(this.childView) },
      levels: { active: () => 6 },
      config: { ...defaults, transport: { ...defaults.transport, frameBytesMax } },
      freeBytes: () => undefined,
      isLow: () => false,
      logger: silentLogger,
      onFailure: (error) => void this.failures.push(error),
    });
  }

  /** Records the split in the map, which starts it. */
  begin(): void {
    this.#map.merge({ nodes: [], partitions: [], splits: [{ record: this.record, revision: 2 }] });
  }

  /** Ticks of 50 ms. */
  async ticks(count: number): Promise<void> {
    for (let tick = 0; tick < count; tick += 1) {
      await this.parent.ticks(1);
      await this.child.ticks(1);
    }
  }

  async until(action: string): Promise<void> {
    for (let tick = 0; !this.actions.includes(action); tick += 1) {
      if (tick === 200) throw new Error(`no ${action} after ${this.actions.join(', ')}`, { cause: this.failures });
      await this.ticks(1);
    }
  }

  /** Resolves with whether the parent has applied the write. */
  put(key: string, value: string): Promise<boolean> {
    const leader = this.parent.node('n1');
    return new Promise((resolve) => {
      leader.submit(
        { body: encodeCommand(put(key, value)) },
        { ...caller, answer: (outcome) => resolve(outcome.type === 'done' && outcome.result.type === 'put') },
      );
    });
  }

  inChild(key: string): string | undefined {
    const record = this.child.storage('n1').state(parentId).get(Buffer.from(key));
    return record && Buffer.from(record.value).toString();
  }

  #worldOf(partition: PartitionId): World {
    return partition === childId ? this.child : this.parent;
  }

  #replica(partition: PartitionId): Replica | undefined {
    return this.hosted.has(partition) ? this.#worldOf(partition).node('n1') : undefined;
  }

  async #report<Result>(action: string, work: Promise<Result>): Promise<Result> {
    const result = await work;
    this.actions.push(action);
    await this.after(action);
    return result;
  }

  #execute(partition: PartitionId, request: LeaderRequest): Promise<ReplicaOutcome> {
    if (request.type !== 'write') throw new Error(`unexpected ${request.type}`);
    const command = decodeCommand(request.body).command as SplitCommand;
    const replica = this.#worldOf(partition).node('n1');
    const proposed = new Promise<ReplicaOutcome>((answer) =>
      replica.submit({ body: request.body }, { ...caller, answer }),
    );
    return this.#report(command.step === 'load' ? `load ${command.loads}` : command.step, proposed);
  }

  #storage(): RowStorage {
    const of = (partition: PartitionId) => this.#worldOf(partition).storage('n1');
    const read = <Rows>(partition: PartitionId, rows: Promise<Rows>) =>
      partition === parentId ? this.#report('read', rows) : rows;
    return {
      state: (partition) => of(partition).state(parentId),
      values: (partition, range) => read(partition, of(partition).values(parentId, range)),
      rememberedResults: (partition, range) => read(partition, of(partition).rememberedResults(parentId, range)),
      leaseIndex: (partition, index, range) => read(partition, of(partition).leaseIndex(parentId, index, range)),
    };
  }
}
