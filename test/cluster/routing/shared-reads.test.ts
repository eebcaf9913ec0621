/** `read.many` between a few nodes with scripted replicas: who is asked, with which stamp, and what is left over. */
import { encode } from '@msgpack/msgpack';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { buildPartitionMap } from '../../../src/cluster/map/partition-map.ts';
import type { ReplicaOutcome } from '../../../src/cluster/replica/outcomes.ts';
import type { PeerStamp } from '../../../src/cluster/stamps/confirmers.ts';
import { LeaderHints } from '../../../src/cluster/routing/hints.ts';
import type { StampedReplicas } from '../../../src/cluster/routing/local-replicas.ts';
import { readManyRpc, type ReadRequest } from '../../../src/cluster/routing/shared-read-messages.ts';
import { SharedReads } from '../../../src/cluster/routing/shared-reads.ts';
import type { NodeId, PartitionId } from '../../../src/core/ports/ids.ts';
import { RpcServer } from '../../../src/network/rpc/server.ts';
import { remoteFailure } from '../../../src/network/transport/requests.ts';
import { bootstrap } from '../bootstrap/initial-members.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { freeLinks, hint, limits, overTheWire, write } from './router-world.ts';

const map = buildPartitionMap({ ...bootstrap(3), partitions: 6 });
const range = { from: Buffer.from('a'), to: undefined, reverse: false, keysOnly: false, limit: 9, bytesMax: 100 };
const reads = map.partitions.map(({ id }): ReadRequest => ({ type: 'range', partition: id, range }));
const frameBytesMax = 64 * 1024;

/** n1 leads partitions 1 and 2, n2 leads 3 and 4, and n3 leads 5 and 6. All calls go through n1. */
class World {
  readonly clock = new VirtualClock();
  readonly asked: string[] = [];
  /** The stamp with which each partition was read. */
  readonly stamps = new Map<number, PeerStamp | undefined>();
  readonly termStamps: Record<string, number> = { n1: 10, n2: 20, n3: 30 };
  readonly servers = new Map<string, RpcServer>();
  readonly stuck = new Set<number>();
  readonly deposed = new Set<number>();
  readonly unknown = new Set<number>();
  readonly responseBytes: number[] = [];
  confirmers = ['n2', 'n3'];
  valueBytes = 1;
  readonly caller = this.#node('n1');

  constructor() {
    for (const name of ['n2', 'n3']) this.#node(name);
  }

  /** The node that served each read, or `-`. */
  async read(bytesEach?: number): Promise<{ readonly served: string; readonly tookMs: number }> {
    const options = { deadlineAt: this.clock.monotonicMs() + 500, ...(bytesEach && { bytesEach }) };
    const { outcome, tookMs } = await this.clock.until(this.caller.read(reads, options), 1000);
    return { served: outcome.map((one) => (one?.type === 'values' ? one.origin.nodeId : '-')).join(' '), tookMs };
  }

  #node(name: string): SharedReads {
    const nodeId = name as NodeId;
    const replicas: StampedReplicas = {
      hosts: () => true,
      staleRead: () => undefined,
      leader: (id) => (this.unknown.has(id) ? undefined : hint(`n${Math.ceil(id / 2)}`, 1)),
      isConfirmableBy: (_, peer) => this.confirmers.includes(peer),
      read: (partition, _, { stamp }, answer) => {
        this.stamps.set(partition, stamp);
        if (!this.stuck.has(partition)) answer(this.#outcome(name, partition));
      },
    };
    const request = async (to: NodeId, kind: string, payload: unknown): Promise<unknown> => {
      this.asked.push(to);
      const serving = this.servers.get(to)!.onRequest(nodeId, kind, overTheWire(payload), 'main');
      const response = await serving.catch((error: unknown) => {
        throw remoteFailure((error as Error).message);
      });
      this.responseBytes.push(encode(response).length);
      return overTheWire(response);
    };
    const ports = { nodeId, map, hints: new LeaderHints(), replicas, clock: this.clock, limits, frameBytesMax };
    const termStamp = (): number => this.termStamps[name]!;
    const shared = new SharedReads({
      ...ports,
      termStamp,
      links: freeLinks,
      transport: { request, connected: () => true, roundTripMs: () => 0 },
    });
    this.servers.set(name, new RpcServer());
    shared.register(this.servers.get(name)!);
    return shared;
  }

  #outcome(name: string, partition: PartitionId): ReplicaOutcome {
    if (this.deposed.has(partition)) return { type: 'not_leader', partition, hint: undefined };
    const record = { value: Buffer.alloc(this.valueBytes), contentType: '', revision: 7, generation: 1, expiresAt: 0 };
    const page = { values: [{ key: Buffer.from('k'), record }], moreAfter: undefined };
    return { type: 'values', origin: { partition, ...hint(name, 1) }, page, logTime: 5 };
  }
}

describe('term stamps', () => {
  test('one request per node carries the caller’s stamp, and a response’s stamp goes to the local reads', async () => {
    const world = new World();
    expect(await world.read()).toEqual({ served: 'n1 n1 n2 n2 n3 n3', tookMs: 0 });
    expect(world.asked).toEqual(['n2', 'n3']);
    expect(world.stamps.get(1)).toEqual({ nodeId: 'n2', termStamp: 20 });
    expect(world.stamps.get(6)).toEqual({ nodeId: 'n1', termStamp: 10 });
  });

  test('each call samples the stamps again', async () => {
    const world = new World();
    await world.read();
    Object.assign(world.termStamps, { n1: 11, n2: 21 });
    await world.read();
    expect([1, 6].map((id) => world.stamps.get(id)?.termStamp)).toEqual([21, 11]);
  });

  test('a local read waits for the node that can confirm it', async () => {
    const world = Object.assign(new World(), { confirmers: ['n3'] });
    await world.read();
    expect(world.stamps.get(1)).toEqual({ nodeId: 'n3', termStamp: 30 });
  });

  test('a local read that no single node can confirm starts at once', () => {
    const world = Object.assign(new World(), { confirmers: [] });
    void world.caller.read(reads, { deadlineAt: 2000 });
    expect([world.stamps.has(1), world.stamps.get(1)]).toEqual([true, undefined]);
  });
});

describe('reads that are left to the caller', () => {
  test('stuck partitions cost neither their neighbours nor the local reads their outcome', async () => {
    const world = new World();
    for (const id of [3, 5]) world.stuck.add(id);
    const reading = world.caller.read(reads, { deadlineAt: 2000 });
    await world.clock.advance(50);
    expect(world.stamps.has(1)).toBe(true);
    world.stuck.clear();
    expect(await world.read()).toEqual({ served: 'n1 n1 n2 n2 n3 n3', tookMs: 0 });
    const { outcome } = await world.clock.until(reading, 950);
    expect(outcome.map((one) => one?.type)).toEqual(['values', 'values', undefined, 'values', undefined, 'values']);
  });

  test('a stuck local partition ends at the deadline', async () => {
    const world = new World();
    world.stuck.add(1);
    expect(await world.read()).toEqual({ served: '- n1 n2 n2 n3 n3', tookMs: 500 });
  });

  test('a wrong or unknown leader', async () => {
    const world = new World();
    for (const id of [1, 4]) world.deposed.add(id);
    world.unknown.add(5);
    expect(await world.read()).toEqual({ served: '- n1 n2 - - n3', tookMs: 0 });
  });

  test('a response stays within one frame', async () => {
    const world = Object.assign(new World(), { valueBytes: frameBytesMax / 2 });
    expect((await world.read()).served).toBe('n1 n1 n2 - n3 -');
    expect(Math.max(...world.responseBytes)).toBeLessThan(frameBytesMax);
  });

  test('each node keeps to the caller’s limit, except for its first outcome', async () => {
    const world = Object.assign(new World(), { valueBytes: 999 });
    expect((await world.read(1000)).served).toBe('n1 n1 n2 n2 n3 n3');
    expect((await world.read(100)).served).toBe('n1 - n2 - n3 -');
  });

  test('a node that is starting or shutting down serves nothing, and is asked again', async () => {
    const world = new World();
    world.servers.set('n2', new RpcServer('the node is starting'));
    await world.servers.get('n3')!.drain();
    for (let call = 0; call < 2; call += 1) expect((await world.read()).served).toBe('n1 n1 - - - -');
    expect(world.asked).toHaveLength(4);
  });
});

describe('the wire form', () => {
  const rpc = readManyRpc('n2' as NodeId, map);
  const request = { reads, termStamp: 1, remainingMs: 1, bytesMax: 1 };
  const sent = (changes: object): unknown => overTheWire(rpc.encodeRequest!({ ...request, ...changes }));

  test('a range for many partitions is sent once', () => {
    expect(sent({})).toMatchObject({ reads: [{ partition: 1, repeatIn: [2, 3, 4, 5, 6] }] });
  });

  test('any list of reads arrives unchanged', async () => {
    const partition = fc.integer({ min: 1, max: 6 });
    const read = fc.oneof(
      fc.record({ type: fc.constant('read'), key: fc.constantFrom(Buffer.from('a'), Buffer.from('b')) }),
      fc.record({ type: fc.constant('range'), partition, range: fc.constantFrom(range, { ...range, limit: 1 }) }),
      partition.map((id) => ({ type: 'point', partition: id })),
      partition.map((id) => ({ type: 'point', partition: id, ignoresIntents: true })),
    );
    const property = fc.property(fc.array(read), (list) => {
      expect(overTheWire(rpc.decodeRequest(sent({ reads: list }))?.reads)).toEqual(overTheWire(list));
    });
    await fc.assert(property, { numRuns: 200 });
  });

  test.each([
    ['a write', sent({ reads: [write()] })],
    ['a stale read', sent({ reads: [{ type: 'stale', key: Buffer.from('k') }] })],
    ['no stamp', sent({ termStamp: undefined })],
    ['a bad partition', sent({ reads: [reads[0], { ...reads[0], partition: -1 }] })],
    ['no list', { ...request, reads: 1 }],
  ])('a request with %s is malformed', (_, payload) => {
    expect(rpc.decodeRequest(payload)).toBeUndefined();
  });

  test('an empty page is sent as numbers, and keeps all that it says', () => {
    const key = Uint8Array.of(1);
    const ends = [{}, { point: { generation: 2, index: 9 } }, { moreAfter: key }, { lockedAt: key }];
    const outcomes = reads.map((_, at) => {
      const origin = { partition: (at + 1) as PartitionId, ...hint('n2', 3) };
      const page = { values: [], moreAfter: undefined, ...ends[at] };
      return at > 3 ? undefined : ({ type: 'values', origin, page, logTime: 5 } as const);
    });
    const response = { nodeId: 'n2' as NodeId, outcomes, termStamp: 1 };
    const encoded = overTheWire(rpc.encodeResponse!(response)) as { outcomes: unknown[] };
    expect(encoded.outcomes[0]).toEqual([3, 5]);
    expect(rpc.decodeResponse(encoded, request)).toEqual(response);
  });

  test('a response with too few outcomes is malformed', () => {
    expect(rpc.decodeResponse({ nodeId: 'n2', outcomes: [null], termStamp: 1 }, request)).toBeUndefined();
  });
});
