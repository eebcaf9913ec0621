/** Single faults of an archive, on virtual time. */
import { describe, expect, test, vi } from 'vitest';
import { isoTime, parseName } from '../../../src/archive/names.ts';
import { verify } from '../../../src/archive/read/verify.ts';
import { dayMs } from '../fake-cluster.ts';
import { ArchiveWorld, hourMs, type Machine } from './world.ts';

vi.mock('node:zlib', async (original) => (await import('./sync-zlib.ts')).withoutThreads(await original()));

const allClocks: Machine[] = ['node', 'writer', 'disk'];
const clockSets: Machine[][] = [['node'], ['node', 'writer'], allClocks];
const messages = (world: ArchiveWorld): string => world.errors.map(({ message }) => message).join('\n');
const basesAskedOf = ({ cluster }: ArchiveWorld): number => cluster.requests.filter(({ since }) => !since).length;

async function afterDailyRuns(days: number, world = new ArchiveWorld()): Promise<ArchiveWorld> {
  for (let day = 1; day <= days; day += 1) {
    await world.time.advance(dayMs);
    expect(await world.runScript(`day ${day}`)).toBe(true);
  }
  return world;
}

describe.each(clockSets.map((machines) => ({ machines })))('with wrong clocks on $machines', ({ machines }) => {
  test.each(['has a point', 'has none', 'follows an idle hour'])('a later mistake that %s is undone', async (kind) => {
    const world = await afterDailyRuns(1);
    if (kind === 'follows an idle hour') {
      await world.time.advance(hourMs);
      await world.finish(world.follow().close());
    }
    const atMs = world.nowMs;
    await world.time.advance(2000);
    if (kind === 'has a point') await world.runScript('mistake');
    world.setClocks(machines, -20_000);
    await world.runScript('mistake');
    const { state, refusal } = await world.restore(atMs);
    expect(state).toEqual({ a: 'day 1' });
    expect(refusal).toContain('A clock was wrong');
  });

  test('one run in the future does not hide the points after it', async () => {
    const world = await afterDailyRuns(1);
    world.setClocks(machines, 400 * dayMs);
    await world.runScript('future');
    world.setClocks(machines, 0);
    await afterDailyRuns(3, world);
    expect((await world.restore(world.nowMs - hourMs)).state).toEqual({ a: 'day 2' });
  });

  test('a jump in either direction deletes nothing', async () => {
    const world = await afterDailyRuns(3);
    const names = world.names();
    for (const days of [-400, 0, 400]) {
      world.setClocks(machines, days * dayMs);
      const backup = world.follow();
      await world.time.advance(5 * hourMs);
      await world.finish(backup.close());
    }
    expect(world.names()).toEqual(expect.arrayContaining(names));
  });
});

test('if no clock tells which of two points precedes a time, the refusal names the later one', async () => {
  const world = await afterDailyRuns(1);
  world.setClocks(allClocks, 2 * hourMs);
  await world.runScript('fast');
  world.setClocks(allClocks, 0);
  await world.runScript('good');
  const atMs = world.nowMs + 600_000;
  await world.time.advance(3 * hourMs);
  const { state, refusal } = await world.restore(atMs);
  expect(state).toEqual({ a: 'day 1' });
  const [, named = ''] = /later point (\S+Z)/.exec(refusal ?? '') ?? [];
  expect((await world.restore(Date.parse(named))).state).toEqual({ a: 'good' });
});

test('an undo ends on none of several points that follow a step back of all clocks', async () => {
  const world = await afterDailyRuns(1);
  const atMs = world.nowMs + 60_000;
  await world.time.advance(120_000);
  world.setClocks(allClocks, -hourMs);
  for (const value of ['mistake', 'another mistake']) {
    await world.runScript(value);
    await world.time.advance(5000);
  }
  expect((await world.restore(atMs)).state).toEqual({ a: 'day 1' });
});

describe("the store's clock", () => {
  test.each([-1, 1])('places the points of a node that was %i h ahead', async (hours) => {
    const world = await afterDailyRuns(1);
    const times: number[] = [];
    for (let run = 0; run < 7; run += 1) {
      await world.time.advance(hourMs / 3);
      world.setClocks(['node'], run < 4 && (hours < 0 || run < 1) ? hours * hourMs : 0);
      await world.runScript(String(run));
      times.push(world.nowMs);
    }
    for (const [run, atMs] of times.entries()) expect((await world.restore(atMs)).state).toEqual({ a: String(run) });
  });

  test('causes a refusal if it alone dates the point later', async () => {
    const world = await afterDailyRuns(1);
    await world.time.advance(hourMs);
    world.setClocks(['node', 'writer'], -20_000);
    await world.runScript('mistake');
    expect((await world.restore(world.nowMs - 5000)).refusal).toContain('may have later writes');
  });

  test('is ignored in a copy', async () => {
    const world = await afterDailyRuns(2);
    for (const file of world.disk.files.values()) file.storedAtMs = world.nowMs + dayMs;
    expect(await world.restore(world.nowMs)).toMatchObject({ state: { a: 'day 2' }, warnings: [], refusal: undefined });
  });
});

describe("a node's clock", () => {
  test('that keeps jumping ahead is reported, deletes nothing, and causes no run of bases', async () => {
    const world = await afterDailyRuns(3);
    const names = world.names();
    const backup = world.follow();
    for (let jump = 1; jump <= 8; jump += 1) {
      world.setClocks(['node'], jump * 30 * dayMs);
      world.put('a', String(jump));
      await world.time.advance(hourMs);
    }
    await world.finish(backup.close());
    expect(world.names()).toEqual(expect.arrayContaining(names));
    expect(world.names('base')).toHaveLength(4);
    expect(messages(world)).toContain('clock');
  });

  test("that is far ahead of the writer's does not keep expired chains", async () => {
    const world = new ArchiveWorld();
    world.setClocks(['writer'], -400 * dayMs);
    const backup = world.follow({ keepMs: hourMs });
    await world.time.advance(12 * hourMs);
    await world.finish(backup.close());
    expect(world.ageOf(world.names()[0]!)).toBeLessThan(5 * hourMs);
  });
});

describe('close()', () => {
  test("takes a daily script's bases, and deletes the expired ones", async () => {
    const world = new ArchiveWorld();
    world.keepMs = 2 * dayMs;
    world.disk.delayMs = () => 10;
    await afterDailyRuns(7, world);
    expect(world.names('base').map((name) => Math.round(world.ageOf(name) / dayMs))).toEqual([3, 2, 1, 0]);
    expect([messages(world), world.confirmations]).toEqual(['', 7]);
  });

  test('reports a base for which it had no time, and stores it with a longer limit', async () => {
    const world = await afterDailyRuns(1);
    world.disk.delayMs = (operation, name) => (operation === 'write' && name.includes('.base.') ? 30_000 : 0);
    await afterDailyRuns(1, world);
    expect(messages(world)).toContain('closeTimeoutMs');
    expect(await world.finish(world.follow({ closeTimeoutMs: 60_000 }).close(), 60_000)).toBe(true);
    expect(world.names('base')).toHaveLength(2);
  });

  test.each(['before', 'after'])('replaces a chain whose file was truncated %s the start', async (when) => {
    const world = await afterDailyRuns(1);
    world.disk.delayMs = () => 10;
    const backup = world.follow();
    if (when === 'after') await world.time.advance(5000);
    world.disk.truncate(world.names()[0]!);
    world.put('a', 'last');
    expect(await world.finish(backup.close())).toBe(true);
    expect((await world.restore()).state).toEqual({ a: 'last' });
  });

  test('is false if it cannot replace such a chain', async () => {
    const world = await afterDailyRuns(1);
    world.disk.truncate(world.names()[0]!);
    world.disk.refuses = (operation, name) => operation === 'write' && name.includes('.base.');
    expect(await world.runScript('last')).toBe(false);
  });

  test.each(['close', 'flush'] as const)('does not take a round that began before %s() for its own', async (call) => {
    const world = await afterDailyRuns(1);
    world.disk.delayMs = (operation) => (operation === 'write' ? 2000 : 0);
    const backup = world.follow();
    await world.time.advance(100);
    world.put('a', 'last');
    expect(await world.finish<unknown>(backup[call]())).toBeTruthy();
    expect((await world.restore()).state).toEqual({ a: 'last' });
  });

  test('ends after 10 s if the store hangs, which is reported meanwhile', async () => {
    const world = await afterDailyRuns(1);
    world.disk.delayMs = () => Infinity;
    const backup = world.follow();
    await world.time.advance(hourMs);
    const reported = messages(world);
    expect(await world.finish(backup.close())).toBe(false);
    await world.finish(backup.ended);
    expect(reported).toContain('is taking over');
  });
});

describe('a store', () => {
  test.each(['continues', 'has expired'])('that is full is freed by a shorter keep if the log %s', async (log) => {
    const world = new ArchiveWorld();
    const backup = world.follow({ everyMs: dayMs / 4 });
    await world.time.advance(6 * dayMs);
    await world.finish(backup.close());
    if (log === 'has expired') world.cluster.compact();
    world.disk.capacityBytes = world.disk.usedBytes;
    world.disk.delayMs = () => 10;
    expect(await world.runScript('refused')).toBe(false);
    world.keepMs = dayMs;
    expect(await world.runScript('stored')).toBe(true);
    expect((await world.restore()).state).toEqual({ a: 'stored' });
    expect((await verify(await world.contents())).errors).toEqual([]);
  });

  test('that has been full for longer than keep loses its oldest chains, but none while it only refuses', async () => {
    const world = await afterDailyRuns(4);
    const bases = world.names('base');
    await world.time.advance(10 * dayMs);
    world.disk.refuses = (operation) => operation === 'write';
    expect(await world.runScript('refused')).toBe(false);
    expect(world.names('base')).toEqual(bases);
    world.disk.heal();
    world.disk.capacityBytes = world.disk.usedBytes;
    await afterDailyRuns(1, world);
    expect(world.ageOf(world.names('base').at(-1)!)).toBeLessThan(hourMs);
    expect((await verify(await world.contents())).errors).toEqual([]);
  });

  test('that truncates a file is noticed by the next flush', async () => {
    const world = new ArchiveWorld();
    const backup = world.follow();
    await world.finish(backup.flush());
    world.disk.truncate(world.names()[0]!);
    world.put('a', 'last');
    const point = await world.finish(backup.flush());
    expect((await world.restore(point.getTime())).state).toEqual({ a: 'last' });
  });

  test('that refuses everything becomes known to the nodes, but not as a success', async () => {
    const world = new ArchiveWorld();
    world.disk.refuses = () => true;
    expect(await world.runScript('refused')).toBe(false);
    expect(world.cluster.requests).toMatchObject([{ holdMs: expect.any(Number) as number, confirm: true }]);
    expect(world.confirmations).toBe(0);
  });

  test('that refuses bases is offered them ever less often', async () => {
    const world = new ArchiveWorld();
    world.disk.refuses = (operation, name) => operation === 'write' && name.includes('.base.');
    world.follow({ everyMs: 1000 });
    await world.time.advance(60_000);
    expect(basesAskedOf(world)).toBeLessThanOrEqual(5);
    world.disk.heal();
    await world.time.advance(10_000);
    expect(world.names('base')).toHaveLength(1);
  });

  test('that refuses to read its oldest base restores the newest point, and names that base', async () => {
    const world = await afterDailyRuns(1);
    world.cluster.compact();
    await world.runScript('new');
    const [oldest = ''] = world.names('base');
    world.disk.refuses = (operation, name) => operation === 'read' && name === oldest;
    expect(await world.restore(undefined, { hasFaults: true })).toMatchObject({
      state: { a: 'new' },
      warnings: [expect.stringContaining(oldest)],
    });
    const refused = world.restore(parseName(oldest)!.timeMs, { hasFaults: true });
    await expect(refused).rejects.toMatchObject({ code: 'refused' });
  });

  test.each([
    ['to read old files', (operation: string, days: number) => operation === 'read' && days > 1.5],
    ['to delete recent files', (operation: string, days: number) => operation === 'remove' && days < 4.5],
  ])('that refuses %s does not grow without end', async (_, refuses) => {
    const world = new ArchiveWorld();
    world.keepMs = dayMs;
    world.disk.refuses = (operation, name) => !!parseName(name) && refuses(operation, world.ageOf(name) / dayMs);
    await afterDailyRuns(8, world);
    expect(world.ageOf(world.names()[0]!)).toBeLessThan(6 * dayMs);
  });
});

test.each(['still', 'no longer'])(
  'a key that expired while a store was idle stays so if it is %s idle',
  async (kind) => {
    const world = new ArchiveWorld();
    const startMs = world.nowMs;
    world.put('short', 'v', hourMs);
    world.put('long', 'v', 3 * hourMs);
    const backup = world.follow();
    await world.time.advance(4 * hourMs);
    if (kind === 'no longer') world.put('a', 'later');
    await world.finish(backup.close());
    const atMs = startMs + 2 * hourMs;
    expect((await world.restore(atMs)).state, isoTime(atMs)).toEqual({
      long: expect.stringMatching(/^v\/36000\d\d$/) as string,
    });
  },
);
