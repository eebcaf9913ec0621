/** A receiver's response to each message from a sender that may be late, wrong or hostile. */
import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { AssertionError } from '../../../src/base/assert.ts';
import { plainBytesOf } from '../../../src/cluster/snapshot/copy-size.ts';
import { VirtualClock } from '../virtual-clock.ts';
import { machineState, stateOf } from './snapshot-fakes.ts';
import { founding, limits, n1, n3, p1, Receiving } from './snapshot-world.ts';
import { serve } from '../../network/rpc/serve.ts';

const id = { partition: 1, from: 1, to: 2, term: 5, index: 100 };
const state = machineState(100, stateOf(4));
const begin = {
  ...id,
  snapshotTerm: 2,
  configurationIndex: 0,
  configuration: new Uint8Array(founding),
  machineState: state,
};
const key = (name: string) => new Uint8Array(Buffer.from(name));
const records = (...keys: string[]) => new Uint8Array(Buffer.from(JSON.stringify(keys.map((name) => [name, 'v']))));
const first = { ...id, sequence: 0, after: null, last: key('b'), offset: 0, records: records('a', 'b') };
const second = { ...id, sequence: 1, after: key('b'), last: key('d'), offset: 0, records: records('c', 'd') };
const end = { ...id, last: key('d'), keys: state.keys, bytes: state.bytes };

class Scene {
  readonly clock = new VirtualClock();
  readonly node = new Receiving(this.clock);

  /** Without letting time pass. */
  start(kind: string, payload: unknown, from: NodeId = n1): Promise<unknown> {
    return serve(this.node.receiver, `snapshot.${kind}`, payload, from);
  }

  async ask(kind: string, payload: unknown, from: NodeId = n1): Promise<unknown> {
    const { outcome } = await this.clock.until(this.start(kind, payload, from), 1000);
    return outcome;
  }
}

const go = (after: Uint8Array | null, sequence: number) =>
  expect.objectContaining({ type: 'go', after, sequence }) as unknown;
const staged = expect.objectContaining({ type: 'staged' }) as unknown;
const refusal = { type: 'refused', reason: expect.any(String) as string };

describe('a receiver', () => {
  it('responds to a repeated begin, chunk and end as to the original', async () => {
    const scene = new Scene();
    const begins = [scene.start('begin', begin), scene.start('begin', begin)];
    await scene.clock.advance(5);
    expect(await Promise.all(begins)).toEqual([go(null, 0), go(null, 0)]);
    const firsts = [scene.start('chunk', first), scene.start('chunk', first)];
    await scene.clock.advance(5);
    expect(await Promise.all(firsts)).toEqual([staged, staged]);
    expect(await scene.ask('chunk', first)).toEqual(staged);
    expect(await scene.ask('chunk', second)).toEqual(staged);
    expect(await scene.ask('chunk', first)).toEqual(staged);
    expect(await scene.ask('begin', begin)).toEqual(go(key('d'), 2));
    const ends = [scene.start('end', end), scene.start('end', end)];
    await scene.clock.advance(5);
    expect(await Promise.all(ends)).toEqual([{ type: 'installed' }, { type: 'installed' }]);
    expect(scene.node.installed).toHaveLength(1);
    expect(scene.node.staging.chunks).toBe(2);
    expect(scene.node.staging.begun).toBe(1);
    expect(scene.node.staging.overlaps).toEqual([]);
  });

  describe('with little disk space', () => {
    const copyBytes = plainBytesOf(state);
    const noRoomFor = (bytes: number) => ({ type: 'refused', reason: `no room for ${bytes} bytes` });

    it('refuses a snapshot that does not fit, also midway, and resumes when there is enough', async () => {
      const scene = new Scene();
      scene.node.roomBytes = copyBytes - 1;
      expect(await scene.ask('begin', begin)).toEqual(noRoomFor(copyBytes));
      expect(scene.node.staging.begun).toBe(0);
      scene.node.roomBytes = copyBytes;
      expect(await scene.ask('begin', begin)).toEqual(go(null, 0));
      expect(await scene.ask('chunk', first)).toEqual(staged);
      expect(scene.node.receivedBytes).toBe(first.records.length);
      scene.node.roomBytes = second.records.length - 1;
      expect(await scene.ask('chunk', second)).toEqual(noRoomFor(second.records.length));
      expect(await scene.ask('begin', begin)).toEqual(refusal);
      expect(scene.node.staging.chunks).toBe(1);
      // Data that is already staged needs no more space.
      scene.node.roomBytes = copyBytes - 1;
      expect(await scene.ask('begin', begin)).toEqual(go(key('b'), 1));
      expect(await scene.ask('chunk', second)).toEqual(staged);
      expect(await scene.ask('end', end)).toEqual({ type: 'installed' });
    });

    it("goes by the sender's size on disk, unless only the sender compresses", async () => {
      const scene = new Scene();
      const compressed = { ...begin, diskSize: { bytes: 50, isCompressed: true } };
      scene.node.roomBytes = 50;
      expect(await scene.ask('begin', compressed)).toEqual(noRoomFor(copyBytes));
      scene.node.storageConfig.compression = true;
      expect(await scene.ask('begin', compressed)).toEqual(go(null, 0));
    });

    it('leaves the space to flush a memtable', async () => {
      const scene = new Scene();
      scene.node.storageConfig.writeBufferBytes = 10;
      scene.node.roomBytes = copyBytes;
      expect(await scene.ask('begin', begin)).toEqual(noRoomFor(copyBytes + 10));
      scene.node.roomBytes = Infinity;
      await scene.ask('begin', begin);
      scene.node.roomBytes = first.records.length;
      expect(await scene.ask('chunk', first)).toEqual(noRoomFor(first.records.length + 10));
    });

    it('deletes what it has staged if the estimate was too low, however often the sender retries', async () => {
      const scene = new Scene();
      const understated = { ...begin, diskSize: { bytes: 0, isCompressed: false } };
      await scene.ask('begin', understated);
      await scene.ask('chunk', first);
      scene.node.roomBytes = 1;
      expect(await scene.ask('chunk', second)).toEqual(refusal);
      for (let retry = 0; retry < 3; retry += 1) {
        expect(await scene.ask('begin', understated)).toEqual(refusal);
        await scene.clock.advance(limits.resumeMs / 2.5);
      }
      expect([scene.node.receiver.status(), scene.node.staging.staged.get(p1)?.size]).toEqual([[], 0]);
    });

    it('counts what other transfers are still to bring, and the chunks that they are staging', async () => {
      const scene = new Scene();
      scene.node.roomBytes = 2 * copyBytes - 1;
      expect(await scene.ask('begin', begin)).toEqual(go(null, 0));
      const other = { ...begin, partition: 2 };
      expect(await scene.ask('begin', other)).toEqual(noRoomFor(2 * copyBytes));
      expect(await scene.ask('chunk', first)).toEqual(staged);
      expect(scene.node.receiver.received()).toEqual([
        { partition: 1, bytes: expect.toSatisfy((n) => n > 0) as number },
      ]);
      expect(await scene.ask('begin', other)).toEqual(go(null, 0));
      scene.node.roomBytes = second.records.length;
      void scene.start('chunk', second);
      expect(await scene.ask('chunk', { ...first, partition: 2 })).toEqual(noRoomFor(2 * first.records.length));
    });
  });

  it('refuses chunks that conflict with those before them', async () => {
    const scene = new Scene();
    expect(await scene.ask('chunk', first)).toEqual(refusal);
    await scene.ask('begin', begin);
    expect(await scene.ask('chunk', { ...first, after: key('a') })).toEqual(refusal);
    const staging = scene.start('chunk', first);
    const conflicting = scene.start('chunk', { ...first, last: key('c') });
    expect(await scene.start('end', end)).toEqual(refusal);
    await scene.clock.advance(5);
    expect([await staging, await conflicting]).toEqual([staged, refusal]);
    expect(await scene.ask('chunk', { ...second, after: null })).toEqual(refusal);
    expect(await scene.ask('chunk', second)).toEqual(staged);
    expect(scene.node.staging.chunks).toBe(2);
    expect(scene.node.staging.overlaps).toEqual([]);
  });

  it('holds the early chunks of a transfer within its window, until the next attempt', async () => {
    const scene = new Scene();
    expect(await scene.ask('begin', begin)).toMatchObject({ windowBytes: limits.windowBytesMax });
    const early = scene.start('chunk', second);
    const excess = {
      ...id,
      sequence: 2,
      after: second.last,
      offset: 0,
      records: new Uint8Array(limits.windowBytesMax),
    };
    expect(await scene.ask('fragment', excess)).toEqual(refusal);
    await scene.ask('begin', begin);
    expect(await early).toEqual(refusal);
    const again = scene.start('chunk', second);
    expect(await scene.ask('chunk', first)).toEqual(staged);
    expect((await scene.clock.until(again, 100)).outcome).toEqual(staged);
    const abandoned = scene.start('chunk', { ...second, sequence: 5 });
    scene.node.receiver.stop();
    expect(await abandoned).toEqual(refusal);
  });

  it('accepts nothing after a restart until the records that it found are compared', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    scene.node.restart();
    expect(await scene.ask('begin', begin)).toEqual({ type: 'compare', last: Buffer.from('b') });
    expect(await scene.ask('chunk', first)).toEqual(refusal);
    expect(await scene.ask('chunk', { ...second, sequence: 0 })).toEqual(refusal);
    expect(await scene.ask('end', { ...end, last: null })).toEqual(refusal);
    const prefix = { last: key('b'), digest: first.records };
    expect(await scene.ask('begin', { ...begin, prefix })).toEqual(go(Buffer.from('b'), 0));
    expect(await scene.ask('chunk', { ...second, sequence: 0 })).toEqual(staged);
  });

  it('starts over after a restart if the digest is of the records up to another key', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    scene.node.restart();
    await scene.ask('begin', begin);
    const prefix = { last: key('c'), digest: first.records };
    expect(await scene.ask('begin', { ...begin, prefix })).toEqual(go(null, 0));
  });

  it('keeps a fragment although the transport reuses its buffer after the response', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    const lent = first.records.slice(0, 4);
    await scene.ask('fragment', { ...first, offset: 0, records: lent });
    lent.fill(0);
    expect(await scene.ask('chunk', { ...first, offset: 4, records: first.records.subarray(4) })).toEqual(staged);
    expect([...scene.node.staging.staged.get(p1)!.keys()]).toEqual(['a', 'b']);
  });

  it('joins overlapping fragments of two attempts', async () => {
    const scene = new Scene();
    const part = (offset: number, to?: number) => ({ ...first, offset, records: first.records.subarray(offset, to) });
    await scene.ask('begin', begin);
    await scene.ask('fragment', part(0, 4));
    expect(await scene.ask('begin', begin)).toMatchObject({ after: null, sequence: 0, offset: 4 });
    expect(await scene.ask('fragment', { ...part(4, 9), after: key('a') })).toEqual(refusal);
    await scene.ask('fragment', part(4, 6));
    await scene.ask('fragment', part(4, 9));
    expect(await scene.ask('chunk', part(7))).toEqual(staged);
    expect([...scene.node.staging.staged.get(p1)!.keys()]).toEqual(['a', 'b']);
  });

  it('is not ended by the late end of an earlier attempt while chunks are missing', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    expect(await scene.ask('end', end)).toEqual(refusal);
    expect(await scene.ask('end', { ...end, last: key('b'), keys: 3 })).toEqual(refusal);
    await scene.ask('chunk', second);
    expect(await scene.ask('end', end)).toEqual({ type: 'installed' });
  });

  it('accepts a later term or index, and refuses an earlier one and the chunks of the replaced transfer', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    const staging = scene.start('chunk', first);
    const later = { ...begin, term: 6, from: 3 };
    // It waits for the chunk that is being staged.
    expect(await scene.ask('begin', later, n3)).toEqual(go(null, 0));
    expect(await staging).toEqual(staged);
    expect(scene.node.staging.overlaps).toEqual([]);
    expect(await scene.ask('chunk', second)).toEqual(refusal);
    expect(await scene.ask('chunk', first)).toEqual(refusal);
    expect(await scene.ask('end', end)).toEqual(refusal);
    expect(await scene.ask('begin', begin)).toEqual(refusal);
    expect(await scene.ask('begin', later, n1)).toEqual(refusal);
    const newer = { ...later, index: 130, machineState: { ...state, appliedIndex: 130 } };
    expect(await scene.ask('begin', newer, n3)).toEqual(go(null, 0));
    expect(await scene.ask('begin', later, n3)).toEqual(refusal);
  });

  it('does not stage a chunk whose transfer was replaced while it waited for its turn', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    const staging = scene.start('chunk', first);
    const replacing = scene.start('begin', { ...begin, term: 6, from: 3 }, n3);
    const waiting = scene.start('chunk', second);
    await scene.clock.advance(10);
    expect(await Promise.all([staging, replacing, waiting])).toMatchObject([staged, go(null, 0), refusal]);
    expect(scene.node.staging.staged.get(p1)?.size).toBe(0);
  });

  it('does not stage a chunk whose replica has ended while it waited for its turn', async () => {
    const scene = new Scene();
    const preparing = scene.start('begin', begin);
    const waiting = scene.start('chunk', first);
    const ended = scene.node.receiver.end(p1);
    await scene.clock.advance(10);
    await Promise.all([preparing, ended]);
    expect([await waiting, scene.node.staging.chunks]).toEqual([refusal, 0]);
  });

  it('does not resume a transfer for another replica id', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    expect(await scene.ask('chunk', { ...second, to: 4 })).toEqual(refusal);
  });

  it.each([{ from: 3 }, { term: 6 }, { index: 101 }])(
    'does not continue a transfer with a chunk of %o',
    async (other) => {
      const scene = new Scene();
      await scene.ask('begin', begin);
      await scene.ask('chunk', first);
      expect(await scene.ask('chunk', { ...second, ...other })).toEqual(refusal);
    },
  );

  it('does not discard a transfer while a slow disk stages its chunk', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    scene.node.staging.delayMs = 2 * limits.resumeMs;
    const staging = scene.start('chunk', first);
    await scene.clock.advance(2 * limits.resumeMs);
    expect([await staging, scene.node.receiver.status().length]).toEqual([staged, 1]);
  });

  it('reports the end of a replica only once its chunk no longer uses storage', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    void scene.start('chunk', first);
    const stagedAtEnd = scene.node.receiver.end(p1)?.then(() => scene.node.staging.staged.get(p1)?.size);
    await scene.clock.advance(0);
    await scene.clock.advance(5);
    expect(await stagedAtEnd).toBe(2);
  });

  it('neither completes nor clears the staging area while a chunk is being staged', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    const staging = scene.start('chunk', second);
    expect(await scene.start('end', { ...end, last: first.last })).toEqual(refusal);
    scene.node.appliedIndex.set(p1, 200);
    expect(await scene.start('begin', begin)).toEqual({ type: 'not_needed' });
    await scene.clock.advance(5);
    expect([await staging, scene.node.staging.begun, scene.node.staging.overlaps]).toEqual([staged, 1, []]);
  });

  it('begins nothing during an installation, and then checks again whether the snapshot is needed', async () => {
    const scene = new Scene();
    scene.node.installMs = 300;
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    await scene.ask('chunk', second);
    const ending = scene.start('end', end);
    await scene.clock.advance(20);
    expect(await scene.ask('begin', begin)).toEqual({ type: 'not_needed' });
    expect(await ending).toEqual({ type: 'installed' });
    expect(scene.node.staging.begun).toBe(1);
  });

  it('begins nothing while it clears a snapshot that the replica did not need', async () => {
    const scene = new Scene();
    scene.node.installs = 'not_needed';
    scene.node.staging.delayMs = 100;
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    await scene.ask('chunk', second);
    expect(await scene.ask('end', end)).toEqual({ type: 'not_needed' });
    expect(await scene.ask('begin', { ...begin, term: 6 })).toEqual(go(null, 0));
    expect(scene.node.staging.overlaps).toEqual([]);
  });

  it('drops the staged data once it is no longer needed', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    scene.node.appliedIndex.set(p1, 200);
    expect(await scene.ask('begin', begin)).toEqual({ type: 'not_needed' });
    await scene.clock.advance(5);
    expect(scene.node.staging.staged.get(p1)?.size).toBe(0);
    expect(scene.node.receiver.status()).toEqual([]);
  });

  it('discards an abandoned transfer, on disk too', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    await scene.clock.advance(limits.resumeMs - 100);
    await scene.ask('chunk', first);
    await scene.clock.advance(limits.resumeMs - 100);
    expect(scene.node.receiver.status()).toMatchObject([
      { snapshot: id, node: 'n1', bytesStaged: first.records.length },
    ]);
    await scene.clock.advance(110);
    expect(scene.node.receiver.status()).toEqual([]);
    expect(scene.node.staging.staged.get(p1)?.size).toBe(0);
    expect(scene.clock.pendingTimers()).toBe(0);
  });

  it('keeps no view of a chunk', async () => {
    const scene = new Scene();
    const frame = new Uint8Array(1000);
    frame.set(key('b'));
    await scene.ask('begin', begin);
    await scene.ask('chunk', { ...first, last: frame.subarray(0, 1) });
    const answer = (await scene.ask('begin', begin)) as { after: Uint8Array };
    expect(answer.after.buffer.byteLength).toBe(1);
  });

  it('does not turn a bug into a refusal', async () => {
    const scene = new Scene();
    scene.node.staging.beginSnapshot = () => Promise.reject(new AssertionError('impossible'));
    await expect(scene.start('begin', begin)).rejects.toThrow('impossible');
  });

  it('refuses the end if its replica has stopped, so that the snapshot can be sent again', async () => {
    const scene = new Scene();
    scene.node.installs = 'stopped';
    await scene.ask('begin', begin);
    await scene.ask('chunk', first);
    await scene.ask('chunk', second);
    expect(await scene.ask('end', end)).toEqual(refusal);
    expect(scene.node.receiver.status()).toEqual([]);
    scene.node.installs = 'installed';
    expect(await scene.ask('begin', begin)).toEqual(go(null, 0));
  });

  it('refuses everything after stop', async () => {
    const scene = new Scene();
    await scene.ask('begin', begin);
    const waiting = scene.start('begin', { ...begin, term: 6 });
    scene.node.receiver.stop();
    expect(await scene.ask('chunk', first)).toEqual(refusal);
    await scene.clock.advance(10);
    expect(scene.clock.pendingTimers()).toBe(0);
    expect(await waiting).toBeDefined();
  });
});

describe('malformed messages are refused', () => {
  const broken = (whole: Readonly<Record<string, unknown>>, field: string): [string, unknown][] =>
    [undefined, null, -1, 1.5, 2 ** 53, '1', {}, [], new Uint8Array(5000)].map((value) => [
      `${field} ${value instanceof Uint8Array ? 'of 5000 bytes' : JSON.stringify(value)}`,
      { ...whole, [field]: value },
    ]);
  const without = (cases: [string, unknown][], ...good: string[]) => cases.filter(([name]) => !good.includes(name));
  const requests: Record<string, [string, unknown][]> = {
    begin: [
      ...Object.keys(begin).flatMap((field) => broken(begin, field)),
      ...Object.keys(state).map((field): [string, unknown] => [
        `machineState.${field}`,
        { ...begin, machineState: { ...state, [field]: -1 } },
      ]),
      ['a term before the entry', { ...begin, term: 1 }],
      ['a later configuration', { ...begin, configurationIndex: 101 }],
      ['another index', { ...begin, index: 101 }],
      ['a huge configuration', { ...begin, configuration: new Uint8Array(65 * 1024) }],
      ['the partition of the node', { ...begin, partition: 0xffff_ffff }],
      ['replica 0', { ...begin, to: 0 }],
    ],
    chunk: [
      ...without(
        Object.keys(first).flatMap((field) => broken(first, field)),
        'after null',
      ),
      ['no records', { ...first, records: new Uint8Array() }],
    ],
    end: without(
      Object.keys(end).flatMap((field) => broken(end, field)),
      'last null',
    ),
  };
  it.each(Object.entries(requests))('%s', async (kind, cases) => {
    const scene = new Scene();
    if (kind !== 'begin') await scene.ask('begin', begin);
    for (const [name, payload] of [...cases, ...[null, 7, 'x', [], key('x')].map((odd) => [String(odd), odd])]) {
      expect(await scene.start(kind, payload), String(name)).toEqual(refusal);
    }
    expect(scene.node.staging.chunks).toBe(0);
  });
});
