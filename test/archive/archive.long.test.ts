/** Writing and reading an archive of a modelled cluster. */
import { copyFileSync, existsSync, readFileSync, rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test, vi } from 'vitest';
import { readBackup } from '../../src/api/backup/reader.ts';
import { ArchiveError } from '../../src/archive/archive-error.ts';
import { Catalog } from '../../src/archive/catalog.ts';
import { isoTime, markerName, nameFile, parseName, type ArchiveFile } from '../../src/archive/names.ts';
import { systemPorts } from '../../src/archive/ports.ts';
import { listPoints } from '../../src/archive/read/list.ts';
import { ArchiveContents } from '../../src/archive/read/contents.ts';
import { savePoint } from '../../src/archive/read/save-point.ts';
import { ArchiveRetention, retentionHorizonOf } from '../../src/archive/write/retention.ts';
import { dayMs, scratchDirectory, TestArchive } from './fake-cluster.ts';

/** A base with a=0, and increments with a=1 to a=3. */
async function fourPoints() {
  const archive = new TestArchive();
  for (const a of '0123') await archive.pointWith({ a });
  const names = archive.names();
  return { archive, names, times: names.map((name) => parseName(name)!.timeMs) };
}

const withToken = (name: string) => ({
  roles: [],
  tokens: [{ hash: 'a'.repeat(64), name, roles: [], createdAt: 1, expiresAt: 0 }],
});

function gate() {
  let [open, fail] = [() => {}, () => {}];
  const promise = new Promise<void>((resolve, reject) => {
    open = resolve;
    fail = () => reject(new Error('a node was lost'));
  });
  promise.catch(() => undefined);
  return { promise, open, fail };
}

async function listed(archive: TestArchive, prefix?: string): Promise<string[]> {
  const rows: string[] = [];
  const request = { fromMs: undefined, prefix: prefix === undefined ? undefined : Buffer.from(prefix) };
  for await (const row of listPoints(await ArchiveContents.of(archive.folder), request)) {
    rows.push(
      ('puts' in row ? `${row.type} +${row.puts} -${row.deletes}` : row.type) +
        ('restorable' in row && !row.restorable ? ' lost' : ''),
    );
  }
  return rows;
}

describe('a restore', () => {
  test('takes the newest point at or before its time', async () => {
    const { archive, times } = await fourPoints();
    expect(await archive.restore()).toMatchObject({ state: { a: '3' }, warnings: [] });
    expect(await archive.restore(times[2])).toMatchObject({ state: { a: '2' }, timeMs: times[2], warnings: [] });
    expect(await archive.restore(times[2]! - 1)).toMatchObject({
      state: { a: '1' },
      timeMs: times[1],
      warnings: [],
      refusal: undefined,
    });
    await expect(archive.restore(times[0]! - 1)).rejects.toThrow(`begins at ${isoTime(times[0]!)}`);
  });

  test("shortens TTLs by each partition's log time, whatever the wall clock did", async () => {
    const archive = new TestArchive();
    const { cluster } = archive;
    for (const key of 'abcdefgh') cluster.put(key, 'v', 10_000);
    await archive.point();
    cluster.wallMs += 3_600_000;
    cluster.logTimes[0]! += 4000;
    cluster.logTimes[1]! += 10_000;
    const timeMs = await archive.point();
    const { state } = await archive.restore();
    expect(state).toEqual(cluster.states.get(timeMs));
    expect(new Set(Object.values(state))).toEqual(new Set(['v/6000']));
    expect(Object.keys(state).length).toBeLessThan(8);
  });

  test('does not shorten TTLs by the downtime between a point and its time', async () => {
    const archive = new TestArchive();
    archive.cluster.put('a', 'v', 60_000);
    const timeMs = await archive.point();
    archive.cluster.wallMs += 3_600_000;
    await archive.point();
    expect((await archive.restore(timeMs + 1_800_000)).state).toEqual({ a: 'v/60000' });
  });

  test('shortens the TTLs of each partition by the idle time since its point, and by no more', async () => {
    const archive = new TestArchive();
    const { cluster } = archive;
    for (const key of 'abcdefgh') cluster.put(key, 'v', 60_000);
    await archive.point();
    const { timeMs } = parseName(archive.names()[0]!)!;
    cluster.pass(50_000);
    cluster.wallMs -= 30_000;
    await archive.point();
    expect(Object.values((await archive.restore(timeMs + 10_000)).state)).toEqual(Array(8).fill('v/50000'));
  });

  test('leaves the idle time to its reader, which counts from the point, unless TTLs are paused', async () => {
    const archive = new TestArchive();
    archive.cluster.put('a', 'v', 60_000);
    await archive.point();
    const { timeMs } = parseName(archive.names()[0]!)!;
    archive.cluster.pass(50_000);
    await archive.point();
    const request = { atMs: timeMs + 10_000, clusterId: undefined, isForRestore: true, directory: scratchDirectory() };
    const ttls: number[] = [];
    const { header } = await readBackup([readFileSync((await savePoint(archive.directory, request)).path)], {
      onRecords: (records) => void ttls.push(...records.map(({ ttlMs }) => ttlMs)),
    });
    expect([header.createdAt, ttls]).toEqual([isoTime(timeMs), [60_000]]);
  });

  test('has the credentials for which a node asks, even if the marker is lost', async () => {
    const archive = new TestArchive();
    archive.cluster.credentials = withToken('shop');
    for (const a of '01') await archive.pointWith({ a });
    rmSync(archive.path(markerName));
    const request = { atMs: undefined, clusterId: undefined, isForRestore: true, directory: scratchDirectory() };
    const { header } = await readBackup([readFileSync((await savePoint(archive.directory, request)).path)]);
    expect(header.credentials).toEqual(withToken('shop'));
  });

  test('takes no older point in the place of a lost base that began a new chain', async () => {
    const { archive } = await fourPoints();
    archive.cluster.compact();
    for (const a of '45') await archive.pointWith({ a });
    const base = parseName(archive.names('base')[1]!)!;
    rmSync(archive.path(base.name));
    await expect(archive.restore(base.timeMs)).rejects.toMatchObject({ code: 'corrupt', file: base.name });
  });

  test('follows the chain after the clock was set back, and an exact time still selects its point', async () => {
    const { archive, times } = await fourPoints();
    archive.cluster.wallMs = times[0]! - 500;
    await archive.pointWith({ a: '4' });
    expect((await archive.restore()).state).toEqual({ a: '4' });
    expect((await archive.restore(times[2])).state).toEqual({ a: '2' });
  });

  test('refuses a time at which the backup was not running, but not one at which the store was idle', async () => {
    const { archive, times } = await fourPoints();
    archive.cluster.pass(600_000);
    const idleUntil = await archive.point();
    archive.cluster.pass(600_000);
    const resumedAt = await archive.pointWith({ a: '4' });
    expect(await archive.restore(idleUntil - 1000)).toMatchObject({ timeMs: times[3], refusal: undefined });
    expect((await archive.restore(idleUntil + 60_000)).refusal).toContain(
      `gap until ${isoTime(resumedAt)} that begins at ${isoTime(idleUntil)}`,
    );
    expect((await archive.restore(resumedAt + 60_000)).refusal).toContain('The archive ends at');
    expect((await listed(archive)).slice(-3)).toEqual(['gap', 'increment +1 -0', 'current']);
  });

  test('has the newest credentials and the highest generation in the whole archive', async () => {
    const archive = new TestArchive();
    archive.cluster.credentials = withToken('revoked');
    const first = await archive.pointWith({ a: '0' });
    archive.cluster.generation = 3;
    await archive.pointWith({ a: '1' });
    archive.cluster.credentials = withToken('new');
    await archive.point();
    await archive.pointWith({ a: '2' });
    const expected = { generation: 3, credentials: withToken('new') };
    expect(await archive.restore(first)).toMatchObject({ state: { a: '0' }, header: expected });
    // The process was started again without --credentials, and then the marker was lost.
    archive.cluster.credentials = undefined;
    await archive.point();
    archive.cluster.credentials = withToken('unsaved');
    expect((await archive.restore(first)).header).toMatchObject(expected);
    rmSync(archive.path(markerName));
    expect((await archive.restore(first)).header).toMatchObject(expected);

    const restoredCopy = new TestArchive({ directory: archive.directory });
    restoredCopy.cluster.generation = 4;
    await restoredCopy.point();
    expect((await archive.restore(first, archive.cluster.clusterId)).header.generation).toBe(4);
  });

  test.each([0, 1])('has the highest generation if it is that of cluster %i of two', async (at) => {
    const one = new TestArchive();
    const archives = [one, new TestArchive({ directory: one.directory })];
    archives.sort((a, b) => a.cluster.clusterId.localeCompare(b.cluster.clusterId));
    archives[at]!.cluster.generation = 4;
    for (const archive of archives) await archive.point();
    expect((await one.restore(undefined, one.cluster.clusterId)).header.generation).toBe(4);
  });

  test('has a generation whose only base has failed', async () => {
    const archive = new TestArchive();
    const first = await archive.pointWith({ a: '0' });
    const { promise, fail } = gate();
    archive.cluster.baseGate = promise;
    archive.cluster.generation = 3;
    await archive.writer.round({ isAwaited: true });
    fail();
    await archive.writer.settled();
    expect((await archive.restore(first)).header.generation).toBe(3);
  });

  test('has the generation of the newest base if the newest file is corrupt', async () => {
    const archive = new TestArchive();
    const first = await archive.pointWith({ a: '0' });
    archive.cluster.generation = 3;
    for (const a of '12') await archive.pointWith({ a });
    rmSync(archive.path(markerName));
    truncateSync(archive.path(archive.names().at(-1)));
    expect((await archive.restore(first)).header.generation).toBe(3);
  });

  test.each(['content', 'end'])('warns if a file that may have revoked a token has lost its %s', async (part) => {
    const archive = new TestArchive();
    archive.cluster.credentials = withToken('revoked');
    const first = await archive.pointWith({ a: '0' });
    archive.cluster.credentials = withToken('new');
    await archive.pointWith({});
    rmSync(archive.path(markerName));
    const path = archive.path(archive.names().at(-1));
    writeFileSync(path, part === 'end' ? gunzipSync(readFileSync(path)).subarray(0, -10) : '');
    expect((await archive.restore(first)).warnings.join()).toContain('It may have revoked tokens.');
  });

  test('asks for the cluster if there are several', async () => {
    const { archive } = await fourPoints();
    const empty = new TestArchive({ directory: archive.directory });
    empty.cluster.pass(dayMs);
    await empty.point();
    const refused = archive.restore();
    await expect(refused).rejects.toMatchObject({ code: 'choose_cluster' });
    for (const { cluster } of [archive, empty]) await expect(refused).rejects.toThrow(cluster.clusterId);
    expect((await archive.restore(undefined, archive.cluster.clusterId.slice(0, 12))).state).toEqual({ a: '3' });
  });
});

describe('a file that is', () => {
  const damages: Record<string, (path: string, other: { archive: TestArchive; names: string[] }) => void> = {
    missing: (path) => rmSync(path),
    truncated: (path) => truncateSync(path, readFileSync(path).length - 10),
    empty: (path) => truncateSync(path),
    altered: (path) =>
      writeFileSync(path, gunzipSync(readFileSync(path)).toString().replace('"keysMax":1', '"keysMax":2')),
    'of another cluster': (path, { archive, names }) => copyFileSync(archive.path(names[1]), path),
    'a copy of another file': (path) => copyFileSync(join(dirname(path), markerName), path),
  };

  describe.each(Object.keys(damages))('%s', (kind) => {
    test.each([0, 2, 3])('as file %i is named, with the newest point that is left', async (at) => {
      const { archive, names, times } = await fourPoints();
      damages[kind]!(archive.path(names[at]), await fourPoints());
      const advice = at === 0 ? 'No point' : `can be restored is ${isoTime(times[at - 1]!)}`;
      for (const atMs of [undefined, times[at]! + 500]) {
        const error: unknown = await archive.restore(atMs).catch((thrown: unknown) => thrown);
        expect(error).toBeInstanceOf(ArchiveError);
        expect(error).toMatchObject({ code: 'corrupt', file: names[at] });
        expect((error as Error).message).toContain(advice);
      }
      expect(await archive.verify()).toEqual({
        errors: [expect.stringContaining(names[at]!)],
        strays: [],
        times: times.slice(0, at),
      });
      if (at > 0) expect((await archive.restore(times[at - 1])).state).toEqual({ a: String(at - 1) });
    });
  });

  test.each(['missing', 'empty'])('%s just after the chosen point is named in a refusal', async (kind) => {
    const { archive, names, times } = await fourPoints();
    damages[kind]!(archive.path(names[2]), { archive, names });
    expect(await archive.restore(times[1]! + 500)).toMatchObject({
      state: { a: '1' },
      refusal: expect.stringContaining(names[2]!) as unknown,
    });
  });

  test('the marker fails a restore if it is corrupt, and causes a warning if it is missing', async () => {
    const { archive, times } = await fourPoints();
    truncateSync(archive.path(markerName), 30);
    await expect(archive.restore()).rejects.toThrow(new RegExp(`${markerName} is truncated.*${isoTime(times[3]!)}`));
    rmSync(archive.path(markerName));
    expect(await archive.restore()).toMatchObject({
      state: { a: '3' },
      warnings: [expect.stringContaining(markerName)],
    });
    expect((await archive.verify()).errors).toEqual([expect.stringContaining(`${markerName} is missing`)]);
  });

  test('a corrupt base is bypassed from the one before it', async () => {
    const { archive } = await fourPoints();
    archive.cluster.pass(dayMs);
    for (const a of '456') await archive.pointWith({ a });
    const [, second] = archive.names('base');
    truncateSync(archive.path(second), 400);
    expect(await archive.restore()).toMatchObject({ state: { a: '6' }, warnings: [expect.stringContaining(second!)] });
    rmSync(archive.path(second));
    expect((await archive.verify()).errors).toEqual([expect.stringContaining(`${second!} is missing`)]);
  });

  test('an increment is not taken for a whole backup, but a base is one', async () => {
    const { archive, names } = await fourPoints();
    expect((await readBackup([readFileSync(archive.path(names[0]))])).keys).toBe(1);
    await expect(readBackup([readFileSync(archive.path(names[1]))])).rejects.toThrow('This is an increment');
  });
});

describe('the backup process', () => {
  test('adds no file while the store is idle, even if the log moves on', async () => {
    const { archive, names } = await fourPoints();
    let timeMs = 0;
    for (let round = 0; round < 3; round += 1) {
      archive.cluster.renew();
      timeMs = await archive.pointWith({});
    }
    expect(archive.names()).toEqual(names);
    expect(await archive.restore()).toMatchObject({ timeMs, state: { a: '3' } });
  });

  test('continues from the marker of a second process, and not from its own last point', async () => {
    const archive = new TestArchive();
    await archive.pointWith({ a: 'v' });
    const first = archive.writer;
    archive.writer = archive.newWriter();
    await archive.pointWith({ b: 'v' });
    archive.writer = first;
    await archive.pointWith({ c: 'v' });
    expect(await listed(archive)).toEqual(['base +1 -0', 'increment +1 -0', 'increment +1 -0', 'current']);
  });

  test('keeps storing increments during a base, which count once it is complete', async () => {
    const archive = new TestArchive();
    const { cluster, writer } = archive;
    const { promise, open } = gate();
    cluster.baseGate = promise;
    for (const a of '012') {
      cluster.put('a', a);
      expect(await writer.round()).toBeUndefined();
    }
    expect(archive.names('increment')).toHaveLength(2);
    await expect(archive.restore()).rejects.toThrow('has no complete base yet');
    expect(cluster.requests.some(({ stored }) => stored)).toBe(false);
    open();
    await writer.settled();
    expect((await archive.restore()).state).toEqual({ a: '2' });
    for (let round = 0; round < 2; round += 1) await archive.point();
    expect(cluster.requests.at(-1)?.stored).toBe(true);
  });

  test('begins a new chain when its position has expired, and a failed base leaves the old one to restore', async () => {
    const { archive } = await fourPoints();
    const { cluster, writer } = archive;
    const { promise, fail } = gate();
    cluster.baseGate = promise;
    cluster.compact();
    for (const a of '45') {
      cluster.put('a', a);
      await writer.round();
    }
    fail();
    await writer.settled();
    expect(await archive.restore()).toMatchObject({
      state: { a: '3' },
      warnings: [expect.stringContaining('not complete')],
    });
    cluster.baseGate = Promise.resolve();
    await archive.pointWith({ b: '1' });
    expect(await archive.restore()).toMatchObject({ state: { a: '5', b: '1' }, warnings: [] });
    expect((await archive.verify()).errors).toEqual([]);
  });

  test('takes only one base when both a new chain and the daily one are due', async () => {
    const { archive } = await fourPoints();
    archive.cluster.pass(dayMs);
    await archive.pointWith({});
    archive.cluster.compact();
    await archive.pointWith({ a: '4' });
    expect(archive.names('base')).toHaveLength(2);
  });

  test('does not link a base if log time has gone back since', async () => {
    const { archive } = await fourPoints();
    const { cluster } = archive;
    for (const key of 'bcdefg') cluster.put(key, 'v', dayMs + 100);
    cluster.pass(dayMs);
    await archive.point();
    const backup = cluster.backup.bind(cluster);
    vi.spyOn(cluster, 'backup').mockImplementation((request) => {
      for (const at of [0, 1]) cluster.logTimes[at]! += request.since === undefined ? 200 : -150;
      return backup(request);
    });
    const timeMs = await archive.point();
    expect(archive.names('base')).toHaveLength(2);
    expect((await archive.restore()).state).toEqual(cluster.states.get(timeMs));
  });

  test.each([
    ['an increment is missing', 1, rmSync],
    ['an increment is truncated', 2, (path: string) => truncateSync(path, readFileSync(path).length - 5)],
    ['the base is truncated', 0, (path: string) => truncateSync(path, readFileSync(path).length - 5)],
  ])('takes a new base when it starts and %s', async (_, at, damage) => {
    const { archive, names } = await fourPoints();
    damage(archive.path(names[at]));
    expect((await listed(archive)).slice(-2)).toEqual(['increment +1 -0 lost', 'current lost']);
    archive.writer = archive.newWriter();
    for (const a of '456') await archive.pointWith({ a });
    expect(archive.errors.at(-1)).toContain('a new base follows');
    expect((await archive.restore()).state).toEqual({ a: '6' });
  });

  test('lists puts and deletes, also of one prefix', async () => {
    const archive = new TestArchive();
    await archive.pointWith({ 'a/1': 'v', 'a/2': 'v', b: 'v' });
    await archive.pointWith({ b: 'w' });
    for (const key of ['a/1', 'a/2']) archive.cluster.delete(key);
    await archive.pointWith({ c: 'v' });
    expect(await listed(archive)).toEqual(['base +3 -0', 'increment +1 -0', 'increment +1 -2', 'current']);
    expect(await listed(archive, 'a/')).toEqual(['base +2 -0', 'increment +0 -2', 'current']);
  });
});

describe('retention', () => {
  test('keeps what any time within its period needs, and files that it does not know', async () => {
    const archive = new TestArchive({ keepMs: 2 * dayMs });
    const times: number[] = [];
    for (let step = 0; step < 12; step += 1) {
      archive.cluster.pass(dayMs / 2);
      times.push(await archive.pointWith({ a: String(step) }));
      if (step === 0)
        for (const name of ['notes.txt', '.flotilla-0123456789abcdef.partial']) writeFileSync(archive.path(name), '');
      if (step === 1) utimesSync(archive.path('.flotilla-0123456789abcdef.partial'), 0, 0);
      await archive.point();
    }
    const report = await archive.verify();
    expect(report).toMatchObject({ errors: [], strays: ['notes.txt'] });
    expect(report.times[0]).toBeGreaterThan(times[2]!);
    expect(existsSync(archive.path('.flotilla-0123456789abcdef.partial'))).toBe(false);
    expect((await archive.restore(archive.cluster.wallMs - 2 * dayMs)).state).toEqual({ a: '7' });
  });

  test('keeps the chain before a base that has become corrupt', async () => {
    const archive = new TestArchive({ keepMs: dayMs });
    const day = async (a: string): Promise<number> => {
      archive.cluster.pass(dayMs);
      for (let round = 0; round < 4; round += 1) await archive.point();
      return archive.pointWith({ a });
    };
    await day('0');
    const timeMs = await day('1');
    const [, second] = archive.names('base');
    truncateSync(archive.path(second), readFileSync(archive.path(second)).length - 5);
    await day('2');
    expect([...new Set(archive.errors)]).toEqual([
      expect.stringContaining(`${second!} is truncated`),
      expect.stringContaining('a new base follows'),
    ]);
    expect((await archive.restore(timeMs)).state).toEqual({ a: '1' });
  });

  test.each([
    ['intact', 'full', true],
    ['corrupt', 'full', false],
    ['corrupt', 'stalled', false],
    ['unavailable', 'stalled', false],
    ['refused', 'stalled', false],
  ] as const)('if the next base is %s and the store is %s, deletes a chain: %s', async (finding, store, deletes) => {
    const { archive, names } = await fourPoints();
    const { cluster, folder } = archive;
    cluster.compact();
    for (const a of '456') await archive.pointWith({ a });
    vi.spyOn(folder, 'check').mockImplementation(async ({ name }) => {
      if (finding !== 'intact') throw new ArchiveError(finding, 'It cannot be read.', { file: name });
    });
    const { signal } = new AbortController();
    const retention = new ArchiveRetention({ folder, clock: systemPorts.clock, keepMs: 1, signal, onError: vi.fn() });
    if (store === 'full') retention.noteFull();
    retention.maybeStart({ marker: await folder.readMarker(), nodeMs: cluster.wallMs, isStalled: store === 'stalled' });
    await retention.task.running;
    expect(existsSync(archive.path(names[0]))).toBe(!deletes);
  });

  test("keeps the base of another process's branch", () => {
    const file = (kind: 'base' | 'increment', order: number, previous?: number) => {
      const idOf = (number: number): string => String(number).repeat(16);
      return nameFile({
        kind,
        order,
        timeMs: order,
        id: idOf(order),
        previous: previous === undefined ? undefined : idOf(previous),
        base: undefined,
      });
    };
    /** The last base is the one that has expired. */
    const horizon = (...files: ArchiveFile[]): number => {
      const catalog = Catalog.of(
        files.map(({ name }) => name),
        undefined,
      );
      return retentionHorizonOf(
        catalog,
        catalog.files.findLast(({ kind }) => kind === 'base')!,
      ).order;
    };
    expect(horizon(file('base', 1), file('base', 2), file('increment', 5, 2))).toBe(2);
    expect(horizon(file('base', 1), file('base', 2), file('increment', 4, 1), file('increment', 5, 2))).toBe(1);
    // The second base stays for the last point, and so does the point after it, which needs the first.
    const branches = [file('increment', 3, 1), file('base', 4), file('increment', 5, 2)];
    expect(horizon(file('base', 1), file('base', 2), ...branches)).toBe(1);
  });

  test('keeps the only chain, however old it is', async () => {
    const { archive, names } = await fourPoints();
    const { promise, fail } = gate();
    archive.cluster.baseGate = promise;
    fail();
    archive.cluster.pass(30 * dayMs);
    archive.writer = archive.newWriter();
    for (let round = 0; round < 4; round += 1) await archive.point();
    expect(archive.names()).toEqual(expect.arrayContaining(names));
    expect((await archive.restore()).state).toEqual({ a: '3' });
  });
});
