/** Compares the reported changes with a model that knows only what the clients asked for. */
import { expect, test } from 'vitest';
import { sessionId, sessionKey } from '../../../src/api/session-keys.ts';
import type { DeleteOperation } from '../../../src/core/kv/commands/delete.ts';
import type { PutOperation } from '../../../src/core/kv/commands/put.ts';
import { RequestMemory } from '../../../src/server/service/memory-budget.ts';
import { Random } from '../../tools/simulator/random.ts';
import { del, match, put } from '../../core/kv/partition.ts';
import { asToken, search, text, wallMs } from './key-changes-world.ts';
import { context, numbered, SplitWorld } from './split-world.ts';
import { Client } from './transaction-world.ts';

interface ExpectedChange {
  /** The value of a put, or else the type. */
  readonly effect: string;
  readonly tokenId: string | undefined;
  readonly fromMs: number;
  readonly toMs: number;
}

const keys = numbered('k', 12);
const impossible = match(999_999);
/** A transaction finishes after its response, and each election loses a little log time. */
const slackMs = 40;

class Model {
  readonly #world: SplitWorld;
  readonly #random: Random;
  /** Newest first. */
  readonly #history = new Map(keys.map((key) => [key, [] as ExpectedChange[]]));
  #serial = 0;
  #startedAtMs = 0;

  constructor(world: SplitWorld, random: Random) {
    this.#world = world;
    this.#random = random;
  }

  async step(): Promise<void> {
    const { nodes } = this.#world;
    const random = this.#random;
    this.#world.client = new Client(nodes, random.pick(nodes.all).nodeId);
    this.#startedAtMs = wallMs(nodes);
    await (random.chance(0.1) ? this.#writeShortLived() : this.#write());
    if (random.chance(0.1)) {
      const { id, replicas } = random.pick(nodes.world.map.partitions);
      this.#world.client.node.transferLeadership(id, random.pick(replicas).nodeId, 1000);
    }
    await nodes.run(200);
  }

  async #write(): Promise<void> {
    const { client } = this.#world;
    const { kv } = client;
    const random = this.#random;
    const serial = (this.#serial += 1);
    const session = sessionKey(sessionId(Math.floor(this.#startedAtMs), Buffer.alloc(10)), serial, 58);
    const idempotencyKey = random.pick([undefined, `request:${serial}`, session]);
    const caller = asToken(`token${serial}`, idempotencyKey);
    const kind = random.pick(['single', 'batch', 'then', 'otherwise']);
    const [unwritten, ...chosen] = random.shuffle(keys).slice(0, kind === 'single' ? 2 : random.whole(2, 5));
    const operations = chosen.map((key): PutOperation | DeleteOperation =>
      random.chance(0.2) ? del(key) : put(key, `v${serial}`),
    );
    const untaken = [put(unwritten!, 'untaken')];
    const send = (): Promise<unknown> => {
      if (kind === 'single') return new Promise((answer, fail) => kv.write(operations[0]!, caller, { answer, fail }));
      const failing = put(unwritten!, 'failed', { conditions: impossible });
      if (kind === 'batch') return kv.batch([failing, ...operations], caller, new RequestMemory(kv.memory));
      const compare = [
        { key: failing.key, revision: 999_999, exists: undefined, version: undefined, value: undefined },
      ];
      const branches =
        kind === 'then'
          ? { compare: [], then: operations, otherwise: untaken }
          : { compare, then: untaken, otherwise: operations };
      return kv.transaction({ type: 'transaction', ...branches }, caller);
    };
    expect(await client.done(send())).toMatchObject({ type: kind === 'batch' ? 'batch' : 'done' });
    if (idempotencyKey !== undefined) await client.done(send());
    for (const { type, key } of operations) {
      this.#record(text(key), type === 'put' ? `v${serial}` : type, idempotencyKey && caller.principal.id);
    }
  }

  async #writeShortLived(): Promise<void> {
    const { client, nodes } = this.#world;
    const key = this.#random.pick(keys);
    const lease = this.#random.chance(0.5)
      ? await client.done(client.kv.leases.grant({ ttlMs: 60_000 }, context))
      : undefined;
    await this.#world.write(put(key, 'v', lease?.type === 'lease' ? { lease: lease.id } : { ttlMs: 100 }));
    this.#record(key, 'v');
    if (lease?.type === 'lease') await client.done(client.kv.leases.revoke(lease.id, context));
    await nodes.run(2000);
    this.#record(key, lease === undefined ? 'expire' : 'delete');
  }

  #record(key: string, effect: string, tokenId?: string): void {
    const history = this.#history.get(key)!;
    if (effect === 'delete' && history[0]?.effect.startsWith('v') !== true) return;
    history.unshift({
      effect,
      tokenId,
      fromMs: this.#startedAtMs - slackMs,
      toMs: wallMs(this.#world.nodes) + slackMs,
    });
  }

  /** Returns the number of horizons. */
  async check(name: string, isCompacted: boolean): Promise<number> {
    const { nodes, client } = this.#world;
    const { changes, horizons } = await search(nodes, name, { at: client.node.nodeId });
    expect(horizons.filter(({ reason }) => !isCompacted || reason !== 'compacted')).toEqual([]);
    for (const key of name === '*' ? keys : [name]) {
      const history = this.#history.get(key)!;
      const shown = changes.filter((change) => text(change.key) === key);
      for (const [at, { type, value, tokenId, atMs }] of shown.entries()) {
        const expected = history[at]!;
        expect(type === 'put' ? text(value) : type).toBe(expected.effect);
        // The home of a transaction may have compacted its decision.
        if (!isCompacted || tokenId !== undefined) expect(tokenId).toBe(expected.tokenId);
        expect(atMs).toBeGreaterThan(expected.fromMs);
        expect(atMs).toBeLessThan(expected.toMs);
      }
      const owner = this.#world.backend.partitionOf(Buffer.from(key));
      const sinceMs = horizons.find(({ partition }) => partition === owner)?.sinceMs ?? 0;
      expect(history.slice(shown.length).filter(({ fromMs }) => fromMs > sinceMs)).toEqual([]);
    }
    const limit = this.#random.whole(1, 10);
    const first = await search(nodes, name, { limit });
    if (!isCompacted) {
      expect(first.more).toBe(changes.length > limit);
      for (const [at, { atMs }] of first.changes.entries()) expect(Math.abs(atMs - changes[at]!.atMs)).toBeLessThan(3);
    }
    return horizons.length;
  }
}

test.each([1, 2, 3, 4, 5, 6])('seed %i: the report agrees with the model', async (seed) => {
  const isCompacted = seed % 2 === 0;
  const raft = isCompacted ? { logKeepEntries: 60, compactEntriesMin: 5 } : {};
  const world = await SplitWorld.start({
    nodes: 4,
    replicationFactor: 3,
    partitions: 2,
    sockets: seed > 4,
    settings: { raft },
  });
  const random = new Random(seed);
  const model = new Model(world, random);
  let horizons = 0;
  for (let step = 1; step <= 150; step += 1) {
    // The last split makes a grandchild.
    if (step % 40 === 0) expect(await world.begin(step / 40)).toBe('accepted');
    await model.step();
    if (step % 5 === 0) horizons += await model.check(random.pick(['*', random.pick(keys)]), isCompacted);
  }
  expect(world.nodes.world.map.partitions).toHaveLength(5);
  expect(horizons > 0).toBe(isCompacted);
});
