/** Continuous backups of real processes: to S3 under kills, and to a directory beside an embedded store. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  cpSync,
  createReadStream,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { z } from 'zod';
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { followBackup } from '../../../src/archive/backup.ts';
import { savePoint } from '../../../src/archive/read/save-point.ts';
import { openStore } from '../../../src/archive/stores/open-store.ts';
import { collection } from '../../../src/libraries/collections/collection.ts';
import { connect, FlotillaError, type Store } from '../../../src/client/connect.ts';
import { queue } from '../../../src/libraries/queue/queue.ts';
import { startCluster, type ClusterOptions, type TestCluster } from '../../start-cluster.ts';
import { scratchDirectory, stateOf, type State } from '../../archive/fake-cluster.ts';
import { run, start, type Running, type StartOptions } from '../../cli/program.ts';
import { bucket, hasS3Server, S3Server } from '../support/s3-server.ts';

const { open } = (await import(
  new URL('../../../dist/lib/embedded.js', import.meta.url).href
)) as typeof import('../../../src/embedded/open.ts');
const patience = { timeout: 90_000, interval: 50 };
const accounts = 8;

async function openCluster(options: ClusterOptions) {
  const cluster = await startCluster({ ...options, failover: true });
  const server = cluster.nodes.map(({ url }) => url).join();
  const store = connect(server, { timeoutMs: 30_000 });
  onTestFinished(() => store.close().then(() => cluster.close()));
  return { cluster, server, store };
}

function follow(words: readonly string[], options: StartOptions = {}): Running {
  const follower = start(['backup', ...words, '--follow', '--json'], options);
  onTestFinished(() => void follower.child.kill('SIGKILL'));
  return follower;
}

async function untilStored(follower: Running, files: number, kind = 'increment'): Promise<void> {
  const count = (): number => follower.stdout().split(`"${kind}"`).length;
  const goal = count() + files;
  await vi.waitFor(() => expect(count(), follower.stderr()).toBeGreaterThanOrEqual(goal), patience);
}

async function stateAt(archive: string, atMs?: number): Promise<State> {
  const { path } = await savePoint(archive, {
    atMs,
    clusterId: undefined,
    isForRestore: false,
    directory: scratchDirectory(),
  });
  const records: BackupRecord[] = [];
  await readBackup(createReadStream(path), { onRecords: (batch) => void records.push(...batch) });
  return stateOf(records.filter(({ value }) => value.length < 1000));
}

/** Each transaction moves money, records an order with an index, and adds its job. */
function startShop(store: Store) {
  const orders = collection(store, 'orders', {
    schema: z.object({ account: z.number() }),
    indexes: { account: { fields: ['account'] } },
  });
  const jobs = queue(store, 'ship');
  let isStopped = false;
  let pause: Promise<void> | undefined;
  const sell = async (id: string, from: number): Promise<void> => {
    await store.transaction(async (tx) => {
      tx.increment(`bank/${from}`, { by: -1 });
      tx.increment(`bank/${(from + 3) % accounts}`);
      await orders.in(tx).set(id, { account: from });
      await jobs.in(tx).add({}, { id });
    });
  };
  const sellers = orders.buildIndexes().then(() =>
    Promise.all(
      ['a', 'b', 'c'].map(async (name, seller) => {
        for (let count = 0; !isStopped; count += 1) {
          await sleep(100);
          await pause;
          await sell(`${name}${count}`, (count + 2 * seller) % accounts).catch((error: unknown) =>
            expect(error).toBeInstanceOf(FlotillaError),
          );
        }
      }),
    ),
  );
  return {
    pauseDuring: (task: Promise<void>) => (pause = task),
    stop: () => {
      isStopped = true;
      return sellers;
    },
  };
}

/** Returns the number of orders. */
function checkShop(state: State): number {
  const under = (prefix: string) => Object.entries(state).filter(([key]) => key.startsWith(prefix));
  const ids = (prefix: string) =>
    under(prefix)
      .map(([key]) => /\w+$/.exec(key)![0])
      .toSorted();
  expect(under('bank/').reduce((sum, [, value]) => sum + Number(value), 0)).toBe(0);
  const orders = ids('orders/records/');
  for (const prefix of ['orders/index/', 'ship/jobs/', 'ship/waiting/']) expect(ids(prefix), prefix).toEqual(orders);
  return orders.length;
}

describe.skipIf(!hasS3Server)('in S3', () => {
  let s3: S3Server;
  beforeAll(async () => {
    s3 = await S3Server.open();
    for (const [name, value] of Object.entries(s3.environment)) vi.stubEnv(name, value);
  });
  afterAll(() => s3.close());

  test(
    'every point is consistent although a node, the command and the server are killed',
    { timeout: 400_000 },
    async () => {
      const { cluster, server, store } = await openCluster({ partitions: 4 });
      const archive = `s3://${bucket}/shop/eu`;
      const restart = (): Running => follow([archive, '--every', '200ms', '--server', server]);
      const shop = startShop(store);
      let follower = restart();
      await untilStored(follower, 4);
      const node = await cluster.mostLeading();
      await node.kill();
      await untilStored(follower, 4);
      follower.child.kill('SIGKILL');
      // No point is taken while the command is down.
      await shop.pauseDuring(node.restart());
      follower = restart();
      await untilStored(follower, 4);
      await s3.kill();
      await expect.poll(() => follower.stderr(), patience).toContain(`s3://${bucket}/shop/eu/`);
      await store.set('during-outage', 'written');
      await shop.pauseDuring(s3.start());
      await untilStored(follower, 4);
      const basing = untilStored(follower, 1, 'base');
      await store.cluster.splitPartition(1);
      await basing;
      await untilStored(follower, 4);
      await shop.stop();
      follower.child.kill('SIGTERM');
      expect(await follower.finished).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('stopped at the point') as string,
      });

      expect(await run(['backup', archive, '--verify'])).toMatchObject({ code: 0 });
      const { stdout } = await run(['backup', archive, '--list', '--json']);
      const rows = stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line) as { time: string; restorable?: boolean });
      const counts: number[] = [];
      for (const { time } of rows.filter(({ restorable }) => restorable))
        counts.push(checkShop(await stateAt(archive, Date.parse(time))));
      expect(counts).toEqual(counts.toSorted((one, other) => one - other));
      expect(new Set(counts).size).toBeGreaterThan(15);
      expect(counts.at(-1)).toBe(await store.count('orders/records/'));
      const metrics = (await cluster.request('GET', '/metrics', { node: cluster.nodes[2]! })).text();
      const newest = 1000 * Number(/^flotilla_backup_newest_point_timestamp_seconds (.*)/m.exec(metrics)?.[1]);
      expect(newest).toBeGreaterThan(Date.parse(rows.at(-5)!.time));
    },
  );

  test('a listing from a name on has sizes and times, as in a directory', async () => {
    for (const files of [`s3://${bucket}/listed`, scratchDirectory()].map(openStore)) {
      onTestFinished(() => files.close());
      const startMs = Date.now() - 2000;
      for (const name of ['10', '11', '200']) await files.write(`c/${name}`, Readable.from([Buffer.from(name)]));
      const listed = await files.listFrom('c', '11');
      expect(Object.fromEntries(listed.map(({ name, bytes }) => [name, bytes]))).toEqual({ 11: 2, 200: 3 });
      expect(listed.every(({ storedAtMs }) => storedAtMs > startMs && storedAtMs < Date.now() + 2000)).toBe(true);
    }
  });

  test('a base of several parts restores, and wrong settings end the command', async () => {
    const { server, store } = await openCluster({ nodes: 1, partitions: 1 });
    const value = randomBytes(1_000_000);
    for (let count = 0; count < 20; count += 1) await store.set(`large/${count}`, value);
    const follower = followBackup(store, `s3://${bucket}/./large/`);
    await follower.flush();
    await follower.close();
    const data = scratchDirectory();
    expect((await run(['restore', `s3://${bucket}/./large`, '--data', data, '--timeout', '60s'])).stdout).toContain(
      'restored 20 keys',
    );

    const noBucket = await follow(['s3://absent/x', '--server', server]).finished;
    expect(noBucket).toMatchObject({ code: 1, stderr: expect.stringContaining('s3://absent/x') as string });
    const environment = { AWS_SECRET_ACCESS_KEY: 'wrong' };
    expect((await follow([`s3://${bucket}/x`, '--server', server], { environment }).finished).code).toBe(1);
  });
});

describe('in a directory', () => {
  test('the command follows an embedded store while its application comes and goes', async () => {
    const cwd = scratchDirectory();
    const write = async (value: string): Promise<void> => {
      const store = await open(join(cwd, 'data'), { timeoutMs: 30_000 });
      await store.set('k', value).finally(() => store.close());
    };
    await write('0');
    cpSync(join(cwd, 'data'), join(cwd, 'copy'), { recursive: true });
    const follower = follow(['backups', '--every', '200ms', '--data', 'data'], { cwd });
    await untilStored(follower, 1, 'base');
    for (const value of '132') {
      if (value === '2') {
        // The directory is replaced by an older copy.
        renameSync(join(cwd, 'data'), join(cwd, 'replaced'));
        renameSync(join(cwd, 'copy'), join(cwd, 'data'));
      }
      await write(value);
      await expect.poll(() => stateAt(join(cwd, 'backups')), patience).toEqual({ k: value });
    }
    follower.child.kill('SIGINT');
    expect((await follower.finished).code).toBe(0);
    const [folder = ''] = readdirSync(join(cwd, 'backups'));
    for (const name of ['', ...readdirSync(join(cwd, 'backups', folder))]) {
      expect(statSync(join(cwd, 'backups', folder, name)).mode & 0o077).toBe(0);
    }
    for (const name of ['restored', 'tmp']) mkdirSync(join(cwd, name));
    const options = { cwd, environment: { TMPDIR: join(cwd, 'tmp') } };
    const restored = await run(['restore', `backups/${folder}`, '--data', 'restored', '--timeout', '60s'], options);
    expect(restored).toMatchObject({
      code: 0,
      stderr: expect.stringMatching(/^flotilla: using the point \S+Z of cluster/) as string,
    });
    expect((await run(['get', 'k', '--data', 'restored', '--timeout', '60s'], options)).stdout.trim()).toBe('2');
    expect(readdirSync(join(cwd, 'tmp'))).toEqual([]);
  });

  test('an application keeps writing while its archive fails, and the backup resumes', async () => {
    const archive = join(scratchDirectory(), 'backups');
    writeFileSync(archive, 'not a directory');
    const store = await open();
    const errors: Error[] = [];
    const follower = followBackup(store, archive, { every: '100ms', onError: (error) => errors.push(error) });
    onTestFinished(() => follower.close().then(() => store.close()));
    await expect(follower.flush()).rejects.toMatchObject({ name: 'ArchiveError', code: 'refused' });
    await store.set('k', 'v');
    expect([follower.newestPoint, errors.length]).toEqual([undefined, 1]);
    rmSync(archive);
    await expect.poll(() => follower.newestPoint, patience).toBeInstanceOf(Date);
    await store.set('last', 'v');
    expect(await follower.close()).toBe(true);
    expect(await stateAt(archive)).toEqual({ k: 'v', last: 'v' });
    await expect(follower.flush()).rejects.toMatchObject({ code: 'closed' });

    // The cluster's own folder stands for its archive.
    await store.set('k', 'w');
    await followBackup(store, join(archive, readdirSync(archive)[0]!)).close();
    expect(await stateAt(archive)).toMatchObject({ k: 'w' });
  });
});

describe('from one node to a directory', () => {
  let cluster: TestCluster;
  let server: string;
  beforeAll(async () => {
    cluster = await startCluster({ nodes: 1, partitions: 1, settings: { backup: { bytesPerSecondMax: 2 ** 20 } } });
    server = cluster.nodes[0]!.url;
  });
  afterAll(() => cluster.close());

  test('the command fails if it cannot store its last point', async () => {
    const archive = join(scratchDirectory(), 'backups');
    const follower = follow([archive, '--every', '200ms', '--server', server]);
    await untilStored(follower, 1, 'base');
    const marker = join(archive, readdirSync(archive)[0]!, 'current.increment.ndjson.gz');
    await expect.poll(() => gunzipSync(readFileSync(marker)).toString(), patience).toContain('"root"');
    follower.child.kill('SIGSTOP');
    renameSync(archive, `${archive}-moved`);
    writeFileSync(archive, '');
    for (const signal of ['SIGTERM', 'SIGCONT'] as const) follower.child.kill(signal);
    expect((await follower.finished).code).not.toBe(0);
    expect(follower.stderr()).not.toContain('stopped at the point');
  });

  test('the command stops although its directory hangs', async () => {
    const archive = scratchDirectory();
    const follower = follow([archive, '--every', '1h', '--server', server]);
    await untilStored(follower, 1, 'base');
    const marker = join(archive, readdirSync(archive)[0]!, 'current.increment.ndjson.gz');
    await expect.poll(() => gunzipSync(readFileSync(marker)).toString(), patience).toContain('"root"');
    // Opening a pipe without a writer never returns.
    rmSync(marker);
    execFileSync('mkfifo', [marker]);
    follower.child.kill('SIGTERM');
    expect((await follower.finished).code).not.toBe(0);
    expect(follower.stderr()).toContain('could not store a last point');
  });

  test('the command ends when another cluster has the address', async () => {
    const follower = follow([scratchDirectory(), '--every', '200ms', '--server', server]);
    await untilStored(follower, 1, 'base');
    const [node] = cluster.nodes;
    follower.child.kill('SIGSTOP');
    await node!.kill();
    rmSync(node!.dataDir, { recursive: true });
    await node!.restart();
    follower.child.kill('SIGCONT');
    expect(await follower.finished).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('Another cluster has taken over') as string,
    });
  });

  test('the command ends at once for a wrong address, but outlasts a cluster that fails during its first base', async () => {
    await using store = connect(server, { timeoutMs: 30_000 });
    for (let count = 0; count < 4; count += 1) await store.set(`large/${count}`, randomBytes(1_000_000));
    const archive = scratchDirectory();
    const follower = follow([archive, '--server', server]);
    await expect.poll(() => readdirSync(archive), patience).toHaveLength(1);
    await cluster.nodes[0]!.kill();
    expect((await follow([archive, '--server', server]).finished).code).toBe(5);
    await expect.poll(() => follower.stderr(), patience).toContain('No node can be reached');
    await cluster.nodes[0]!.restart();
    await expect.poll(() => follower.stderr(), patience).toContain('resumed with the point');
  });
});
