/** With default settings, transfers fill a distant link, finish on a thin one, and do not wait for each other. */
import { describe, expect, it } from 'vitest';
import { defaults } from '../../../src/config/config.ts';
import { LinkWorld, MiB } from './link-world.ts';
import { p1 } from './snapshot-world.ts';

const rate = defaults.placement.moveBytesPerSecondMax;

describe('a transfer', () => {
  it.each([0, 150, 300])('reaches four fifths of the move rate at a round trip of %i ms', async (roundTripMs) => {
    const world = new LinkWorld();
    world.link().roundTripMs = roundTripMs;
    world.stagingMs = 10;
    world.send({ bytes: 320 * MiB });
    await world.clock.advance((1000 * 320 * MiB) / rate / 0.8);
    expect(world.installedAt.get(1)).toBeGreaterThan((990 * 320 * MiB) / rate);
    expect(world.link().bytesSent).toBe(320 * MiB);
  });

  it('has a bounded window when its receiver stalls', async () => {
    const world = new LinkWorld();
    world.link().roundTripMs = 900;
    world.send({ bytes: 1024 * MiB });
    await world.clock.advance(15_000);
    world.stagingMs = 4000;
    await world.clock.advance(15_000);
    expect(world.link().bytesInFlightMax).toBe(8 * MiB);
    expect(world.host().readings().ended).toMatchObject({ failed: 0, refused: 0 });
  });

  it.each([
    { bytesPerSecond: 200_000, recordBytes: 1024 },
    { bytesPerSecond: 200_000, recordBytes: MiB },
    { bytesPerSecond: 20_000, recordBytes: 1024 },
    { bytesPerSecond: 20_000, recordBytes: MiB },
  ])('fills a thin link without a timeout: %o', async ({ bytesPerSecond, recordBytes }) => {
    const world = new LinkWorld();
    Object.assign(world.link(), { bytesPerSecond, roundTripMs: 50 });
    world.send({ bytes: 2 * MiB, recordBytes });
    await world.clock.advance((1000 * 2 * MiB) / bytesPerSecond / 0.8);
    expect(world.host().readings().ended).toMatchObject({ installed: 1, failed: 0, refused: 0 });
    expect(world.link().bytesInFlightMax).toBeLessThan(2 * bytesPerSecond);
  });

  it('goes on when its link becomes thin', async () => {
    const world = new LinkWorld();
    world.send({ bytes: 8 * MiB });
    await world.clock.advance(300);
    world.link().bytesPerSecond = 20_000;
    await world.clock.advance(450_000);
    expect(world.host().readings().ended).toMatchObject({ installed: 1, failed: 0, refused: 0 });
  });

  it('keeps its chunks large if only the disk is slow', async () => {
    const world = new LinkWorld();
    world.stagingMs = 1000;
    world.send({ bytes: 16 * MiB });
    await world.clock.advance(2 * 64 * 3000);
    expect(world.installedAt.has(1)).toBe(true);
  });

  it('resumes within a large record', async () => {
    const world = new LinkWorld();
    world.link().bytesPerSecond = 20_000;
    world.send({ bytes: MiB, recordBytes: MiB });
    for (let outages = 0; outages < 4; outages += 1) {
      world.link().isFrozen = false;
      await world.clock.advance(20_000);
      world.link().isFrozen = true;
      await world.clock.advance(2000);
    }
    expect(world.installedAt.has(1)).toBe(true);
    expect(world.link().bytesSent).toBeLessThan(1.1 * MiB);
  });
});

describe('a transfer between healthy nodes', () => {
  const troubles = [{ isFrozen: true }, { bytesPerSecond: 20_000 }, { bytesPerSecond: MiB }];

  it.each(troubles)('does not wait at the sender for those over a link with %o', async (trouble) => {
    const world = new LinkWorld();
    Object.assign(world.link('n2'), trouble);
    for (let partition = 1; partition <= 20; partition += 1) world.send({ partition, bytes: 100 * MiB });
    for (let partition = 21; partition <= 30; partition += 1) world.send({ partition, to: 'n3', bytes: MiB });
    await world.clock.advance(4500);
    expect(world.installedAt.size).toBe(10);
  });

  it.each(troubles.slice(1))('does not wait at the receiver for those over a link with %o', async (trouble) => {
    const world = new LinkWorld();
    Object.assign(world.link('n2'), trouble);
    for (const partition of [1, 2]) world.send({ partition, bytes: 100 * MiB });
    await world.clock.advance(100);
    world.send({ partition: 3, from: 'n3', bytes: MiB });
    await world.clock.advance(4000);
    expect([...world.installedAt.keys()]).toEqual([3]);
    await world.clock.advance(10_000);
    expect(world.host().readings().ended).toMatchObject({ failed: 0, refused: 0, busy: 0 });
  });

  it('waits for those that use the rate', async () => {
    const world = new LinkWorld();
    for (const partition of [1, 2]) world.send({ partition, bytes: 64 * MiB });
    world.send({ partition: 3, to: 'n3', bytes: MiB });
    await world.clock.advance(7000);
    expect(world.snapshotsOpened).toBe(2);
    await world.clock.advance(3000);
    expect(world.installedAt.size).toBe(3);
  });
});

it('an interrupted transfer does not lose its progress in the queue', async () => {
  const world = new LinkWorld();
  world.link().bytesPerSecond = 100_000;
  for (const partition of [1, 2, 3, 4]) world.send({ partition, bytes: 3 * MiB });
  await world.clock.advance(20_000);
  world.link().isFrozen = true;
  await world.clock.advance(3000);
  world.link().isFrozen = false;
  await world.clock.advance(200_000);
  expect([world.installedAt.size, world.snapshotsOpened]).toEqual([4, 4]);
});

describe('transfers that were installed although their last response was lost', () => {
  async function loseLastResponses(matchIndex: number): Promise<LinkWorld> {
    const world = new LinkWorld();
    world.follower.matchIndex = matchIndex;
    world.link().losesResponseTo = 'snapshot.end';
    for (const partition of [1, 2]) world.send({ partition, bytes: MiB });
    await world.clock.advance(defaults.snapshots.chunkTimeoutMs + 3000);
    world.link().losesResponseTo = undefined;
    expect(world.host().readings().ended).toMatchObject({ installed: 0, failed: 2 });
    return world;
  }

  it('give up their slots and the log once the leader sees that the follower has the data', async () => {
    const world = await loseLastResponses(500);
    expect(world.host().pinnedIndex(p1)).toBeUndefined();
    world.send({ partition: 3, bytes: MiB });
    await world.clock.advance(1000);
    expect(world.installedAt.has(3)).toBe(true);
  });

  it('stay resumable until then', async () => {
    const world = await loseLastResponses(100);
    expect(world.host().pinnedIndex(p1)).toBe(101);
  });
});
