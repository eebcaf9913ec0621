/** Moves and repairs under writers that never stop, on whole nodes whose logs may hold 256 KiB in all. */
import { expect, test } from 'vitest';
import { encodeCommand } from '../../../src/core/kv/command.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { put } from '../../core/kv/partition.ts';
import { Nodes, p1 } from './world.ts';

const budgetBytes = 256 * 1024;
const valueBytes = 2000;
const keys = 50;
/** A snapshot takes 10 s, and a follower with a slow disk receives about 16 kB/s. */
const settings = {
  raft: {
    logKeepBytes: 2048,
    logBytesMax: budgetBytes / 64,
    promotionLagMax: 10,
    appendBytesMax: 4096,
    inflightBytesMax: 16_384,
  },
  snapshots: { chunkBytes: 8192, pauseFactor: 0 },
  placement: { moveBytesPerSecondMax: 10_000 },
};

/** Two clients that together write 80 kB/s unless they are delayed. */
class Load {
  readonly nodes: Nodes;
  readonly outcomes = new Set<string>();
  logBytesMax = 0;
  delayed = 0;
  #writes = 0;

  static async start(count: number): Promise<Load> {
    const load = new Load(await Nodes.start({ nodes: count, replicationFactor: 3, settings }));
    await load.nodes.lead(load.member(0));
    for (let client = 0; client < 2; client += 1) void load.#write();
    await load.nodes.until(() => load.#writes > keys);
    return load;
  }

  private constructor(nodes: Nodes) {
    this.nodes = nodes;
  }

  member(position: number): NodeId {
    return this.nodes.members[position]!;
  }

  get leader() {
    return this.nodes.replica(this.nodes.leaders()[0]!);
  }

  /** The state of the replica on that node, as its leader sees it. */
  stateOf(nodeId: string): string | undefined {
    if (this.nodes.leaders().length !== 1) return undefined;
    const { progress, lastIndex, configuration } = this.leader.status();
    const found = progress.find(({ replicaId }) => configuration.hosts.get(replicaId) === nodeId);
    if (found?.state !== 'replicate') return found?.state;
    if (lastIndex - found.matchIndex > settings.raft.promotionLagMax) return 'lagging';
    return configuration.voters.includes(found.replicaId) ? 'voting' : 'near';
  }

  async until(nodeId: string, state: string): Promise<void> {
    expect(await this.nodes.untilEvent(() => this.stateOf(nodeId) === state, 120_000), `${nodeId} ${state}`).toBe(true);
  }

  /** Returns the node that receives the replica, once its transfer has begun. */
  async beginMove(): Promise<NodeId> {
    const admin = this.nodes.node(this.member(0)).admin()!;
    const change = { type: 'remove_node', nodeId: this.member(2) } as const;
    this.nodes.world.scheduler.maySettlePromises();
    await this.nodes.done(admin.changeCluster(change, { dryRun: false, deadlineAt: admin.nowMs() + 5000 }));
    await this.until(this.nodes.others[0]!, 'snapshot');
    return this.nodes.others[0]!;
  }

  snapshotsTo(nodeId: string): number {
    return this.nodes.asked.filter((asked) => asked.endsWith(`>${nodeId} snapshot.end`)).length;
  }

  /** The writes that are delayed within that time. */
  async delayedWithin(ms: number): Promise<number> {
    const before = this.delayed;
    await this.nodes.run(ms);
    return this.delayed - before;
  }

  async #write(): Promise<void> {
    const { nodes } = this;
    const { scheduler } = nodes.world;
    const operation = put(`k${(this.#writes += 1) % keys}`, 'v'.repeat(valueBytes));
    const request = { type: 'write', key: operation.key, body: encodeCommand(operation) } as const;
    const startedAt = nodes.now();
    const node = nodes.node(this.member(0));
    scheduler.maySettlePromises();
    const { type } = await node.execute(request, { route: 'forward', deadlineAt: startedAt + 5000, hops: 0 });
    this.outcomes.add(type);
    if (nodes.now() - startedAt > 20) this.delayed += 1;
    this.logBytesMax = Math.max(this.logBytesMax, node.replica(p1)!.logBytes);
    scheduler.after(50, () => void this.#write());
  }
}

test('a move ends with one snapshot and within the budget, although the new replica is slower than the writers', async () => {
  const load = await Load.start(4);
  const target = await load.beginMove();
  load.nodes.slow.add(target);
  await load.until(target, 'voting');
  expect([load.snapshotsTo(target), [...load.outcomes]]).toEqual([1, ['done']]);
  expect(load.logBytesMax).toBeLessThan(budgetBytes + 8 * valueBytes);
  // It delays writes until it has once been near the end of the log, which is closer than its promotion needs.
  const lagOf = ({ progress, lastIndex } = load.leader.status()) =>
    lastIndex - Math.min(...progress.map(({ matchIndex }) => matchIndex));
  await load.nodes.until(() => lagOf() <= settings.raft.promotionLagMax / 2, 10_000);
  await load.nodes.run(1000);
  expect(await load.delayedWithin(3000), 'a slow voter delays no write').toBe(0);
});

test('a move ends after a change of leader during its transfer', async () => {
  const load = await Load.start(4);
  const target = await load.beginMove();
  await load.nodes.run(4000);
  await load.nodes.lead(load.member(1));
  await load.until(target, 'voting');
  expect([...load.outcomes]).toEqual(['done']);
});

test('a voter that was away catches up within the space that its leader can spare', async () => {
  const load = await Load.start(3);
  const { nodes } = load;
  const { diskFreeBytesMin, diskFreeBytesMargin } = nodes.world.config.storage;
  const away = nodes.node(load.member(2));
  away.kill();
  await nodes.run(3000);
  // The simulated free space stays the same, so only a disk without any spare space limits the log.
  nodes.node(load.member(0)).disk.setFreeBytes(diskFreeBytesMin + diskFreeBytesMargin / 2);
  await nodes.run(2000);
  load.logBytesMax = 0;
  away.start();
  await nodes.run(12_000);
  expect(load.logBytesMax).toBeLessThan(budgetBytes / 4);
  nodes.node(load.member(0)).disk.setFreeBytes();
  await load.until(away.nodeId, 'voting');
  expect([...load.outcomes]).toEqual(['done']);
});

test('a transfer that stalls stops delaying writes and holding the log', async () => {
  const load = await Load.start(4);
  const target = await load.beginMove();
  expect(await load.delayedWithin(5000)).toBeGreaterThan(0);
  load.nodes.hung.add(target);
  await load.nodes.run(13_000);
  expect(await load.delayedWithin(20_000)).toBe(0);
  expect(load.leader.logBytes).toBeLessThan(budgetBytes / 4);
});
