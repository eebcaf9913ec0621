/**
 * Each kind of participant in a replica move is killed, under writes. Each move completes, the directory matches
 * the groups, no acknowledged write is lost, and the drained node keeps no data. The simulator does the same at every
 * step (`test/server/node/move-kills.long-simulated.test.ts`).
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { RecordKind } from '../../../src/storage/format/keys.ts';
import { openLevelDatabase } from '../../../src/storage/leveldb/level-database.ts';
import { openWriteAheadLog } from '../../../src/storage/wal/write-ahead-log.ts';
import { startCluster, type TestCluster, type TestNode } from '../../start-cluster.ts';

const KiB = 1024;
const drained = 'n2';
const settings = {
  // The log is compacted, so new replicas need a snapshot, which takes a while.
  raft: { logKeepEntries: 5, logKeepBytes: 64 * KiB, compactEntriesMin: 5 },
  snapshots: { chunkBytes: 16 * KiB, retryDelayMs: 50 },
  // One move at a time, slow enough that each step can be observed.
  placement: { movesMax: 1, stepMs: 250, moveBytesPerSecondMax: 128 * KiB },
};
/** The value sizes before and during the moves, chosen so that each transfer takes half a second. */
const largeBytes = 4 * KiB;
const smallBytes = 256;
const valuesPerPartition = 15;
const withinMs = 60_000;

interface Move {
  readonly partition: number;
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly step: string;
}

type Role = 'mover' | 'source' | 'target' | 'leader';

const kills: readonly (readonly [step: string, Role])[] = [
  ['learner', 'leader'],
  ['catch_up', 'target'],
  ['voters', 'source'],
  ['voters', 'mover'],
];

/**
 * n2 hosts three quarters of the partitions. There are more moves than kills, because some moves complete while a victim
 * restarts or this process stalls.
 */
const partitions = 16;

test('every move ends despite kills', async () => {
  const cluster = await startCluster({ nodes: 4, partitions, settings, failover: true });
  try {
    const writes = new Writes(cluster);
    await writes.some(valuesPerPartition * partitions);
    const goingOn = writes.start();
    const source = nodeOf(cluster, drained);
    const other = nodeOf(cluster, 'n1');
    expect((await cluster.request('DELETE', `/v1/cluster/nodes/${drained}`, { node: other })).status).toBe(202);

    const met = new Set<number>();
    for (const [step, role] of kills) {
      // If this process stalled before the kill, the move may have finished. The test then waits for another one.
      for (let wasOver = true; wasOver;) {
        const move = await moveAt(cluster, step, met);
        const victim = await nodeIn(cluster, role, move);
        await victim.kill();
        wasOver = doneMoves(cluster).includes(move.partition);
        met.add(move.partition);
        await victim.restart();
      }
    }

    await comesToRest(cluster, other);
    await writes.stop();
    await goingOn;
    await writes.readAll(nodeOf(cluster, 'n3'));
    await Promise.all([source.kill('SIGTERM'), other.kill('SIGTERM')]);
    expect(await remainsOn(source)).toEqual([]);
    expect(await remainsOn(other)).not.toEqual([]);
  } finally {
    await cluster.close();
  }
});

/** A move at this step that was not seen before. */
async function moveAt(cluster: TestCluster, step: string, met: ReadonlySet<number>): Promise<Move> {
  let found: Move | undefined;
  await vi.waitUntil(
    async () => {
      const moves = await movesOf(cluster);
      found = moves?.find((move) => move.step === step && !met.has(move.partition));
      return found !== undefined;
    },
    { timeout: withinMs, interval: 50 },
  );
  return found as Move;
}

/** Undefined while the metadata group has no leader. */
async function movesOf(cluster: TestCluster, node?: TestNode): Promise<readonly Move[] | undefined> {
  const answer = await cluster.request('GET', '/v1/cluster/operations', node && { node }).catch(() => undefined);
  return answer?.status === 200 ? (answer.json() as { readonly operations: readonly Move[] }).operations : undefined;
}

async function nodeIn(cluster: TestCluster, role: Role, { partition, from, to }: Move): Promise<TestNode> {
  if (role === 'source') return nodeOf(cluster, drained);
  if (role === 'target') return nodeOf(cluster, to.find((nodeId) => !from.includes(nodeId)) ?? '');
  return vi.waitUntil(() => cluster.leaderOf(role === 'mover' ? 0 : partition), withinMs);
}

function nodeOf(cluster: TestCluster, nodeId: string): TestNode {
  const node = cluster.nodes.find((one) => one.nodeId === nodeId);
  if (node === undefined) throw new Error(`there is no node ${nodeId}`);
  return node;
}

/** According to the logs of all nodes. */
function doneMoves(cluster: TestCluster): readonly number[] {
  const lines = cluster.nodes.flatMap((node) => node.stderr().split('\n'));
  const done = lines.filter((line) => line.includes('"replica move finished"'));
  return done.map((line) => (JSON.parse(line) as { readonly partition: number }).partition);
}

async function comesToRest(cluster: TestCluster, node: TestNode): Promise<void> {
  await vi.waitUntil(
    async () => {
      const { nodes } = (await cluster.request('GET', '/v1/cluster', { node })).json() as {
        readonly nodes: readonly { readonly nodeId: string; readonly state: string }[];
      };
      const isGone = nodes.some(({ nodeId, state }) => nodeId === drained && state === 'removed');
      return isGone && (await movesOf(cluster, node))?.length === 0 && (await disagreement(cluster, node)).length === 0;
    },
    { timeout: 2 * withinMs, interval: 250 },
  );
}

interface Replicas {
  readonly leader: string | null;
  readonly replicas: readonly { readonly nodeId: string; readonly role: string; readonly matchIndex: number }[];
}

/** The partitions whose directory entry differs from the leader's configuration, in which all members must vote. */
async function disagreement(cluster: TestCluster, node: TestNode): Promise<readonly number[]> {
  const differing: number[] = [];
  for (let partition = 0; partition <= partitions; partition += 1) {
    const answer = await cluster.request('GET', `/v1/cluster/partitions/${partition}`, { node });
    const { leader, replicas } = answer.json() as Replicas;
    const names = replicas.map(({ nodeId }) => nodeId).toSorted();
    // A leader reports a match index of 0 for a non-member.
    const are = replicas.every(({ role, matchIndex }) => (role === 'leader' || role === 'follower') && matchIndex > 0);
    if (leader === null || !are || names.join() !== 'n1,n3,n4') differing.push(partition);
  }
  return differing;
}

/** The stored keys of all partitions, except the records that destroyed replicas leave behind. */
async function remainsOn(node: TestNode): Promise<readonly string[]> {
  const found: string[] = [];
  const kept: readonly number[] = [RecordKind.dead, RecordKind.machineState];
  const range = { from: Buffer.alloc(0), to: Buffer.alloc(32, 0xff), keysOnly: true };
  const optionsOf = (name: string) => ({
    directory: join(node.dataDir, name),
    config: defaults.storage,
    mayCreate: false,
    after: () => () => undefined,
    onFailure: (error: unknown) => {
      throw error;
    },
  });
  const log = await openWriteAheadLog(optionsOf('log'));
  const state = await openLevelDatabase(optionsOf('state'));
  for (const [name, database] of Object.entries({ log, state })) {
    for await (const [key] of database.scan(range)) {
      if (key.readUInt32BE(0) <= partitions && !kept.includes(key.readUInt8(4)))
        found.push(`${name} ${key.toString('hex')}`);
    }
    await database.close();
  }
  return found;
}

/** Puts new keys through the running members in turn, and retries each until it is acknowledged. */
class Writes {
  readonly #cluster: TestCluster;
  readonly #written = new Map<string, string>();
  /** The drained node, once it has reported its removal. It keeps running, but refuses every put. */
  #removed: TestNode | undefined;
  #named = 0;
  #countAtStart = 0;
  #isOver = false;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  async some(count: number): Promise<void> {
    const until = this.#named + count;
    const writer = async (): Promise<void> => {
      while (this.#named < until) await this.#put(largeBytes);
    };
    await Promise.all(Array.from({ length: 8 }, writer));
  }

  async start(): Promise<void> {
    this.#countAtStart = this.#written.size;
    while (!this.#isOver) {
      await this.#put(smallBytes);
      await sleep(50);
    }
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    // Some writes were acknowledged during the moves.
    expect(this.#written.size).toBeGreaterThan(this.#countAtStart);
    // Consecutive puts go to different nodes, so every member must accept one.
    await this.some(this.#cluster.nodes.length);
  }

  async readAll(node: TestNode): Promise<void> {
    for (const [key, value] of this.#written) {
      const answer = await this.#cluster.request('GET', `/v1/kv/${key}`, {
        node,
        headers: { 'Flotilla-Route': 'forward' },
      });
      expect(`${key} ${answer.status} ${answer.text() === value}`).toBe(`${key} 200 true`);
    }
  }

  async #put(bytes: number): Promise<void> {
    this.#named += 1;
    const turn = this.#named;
    const key = `key-${turn}`;
    const body = `${key} `.padEnd(bytes, '.');
    await vi.waitUntil(
      async () => {
        const members = this.#cluster.nodes.filter((node) => node.state === 'running' && node !== this.#removed);
        const node = members[turn % members.length];
        const headers = { 'Flotilla-Route': 'forward' };
        const answer = await this.#cluster
          .request('PUT', `/v1/kv/${key}`, { ...(node && { node }), body, headers })
          .catch(() => undefined);
        if (answer?.text().includes(`Node ${drained} was removed`) === true) this.#removed = node;
        return answer?.status === 200 || answer?.status === 201;
      },
      { timeout: withinMs, interval: 50 },
    );
    this.#written.set(key, body);
  }
}
