/** `flotilla/level` on a node process: the suite of `abstract-level`, the example, and an outage. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { FlotillaLevel } from '../../../src/libraries/adapters/level.ts';
import { startCluster, type TestCluster } from '../../start-cluster.ts';

/** What tape's object stream reports. */
interface TapeRow {
  readonly type: 'test' | 'assert' | 'end';
  readonly id: number;
  readonly test?: number;
  readonly ok?: boolean;
  readonly skip?: boolean;
  readonly todo?: boolean;
  readonly name?: string;
}

const require = createRequire(import.meta.url);
const tape = require('tape') as { createHarness(): { createStream(options: object): Readable } };
const suite = require('abstract-level/test') as (options: {
  test: unknown;
  factory: (options?: object) => unknown;
}) => void;

let cluster: TestCluster;
let urls: string[];
beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, partitions: 3 });
  urls = cluster.nodes.map(({ url }) => url);
});
afterAll(() => cluster.close());

test('passes the suite of abstract-level, as a database and as a sublevel', { timeout: 600_000 }, async () => {
  const databases: FlotillaLevel[] = [];
  onTestFinished(async () => {
    await Promise.allSettled(databases.map((db) => db.close()));
  });
  const harness = tape.createHarness();
  const rows: TapeRow[] = [];
  const report = harness.createStream({ objectMode: true }).on('data', (row: TapeRow) => rows.push(row));
  suite({
    test: harness,
    factory(options) {
      const db = new FlotillaLevel(urls, { ...options, namespace: `suite-${databases.length}`, timeoutMs: 30_000 });
      databases.push(db);
      return db;
    },
  });
  await once(report, 'end');

  const [tests, assertions, ends] = ['test', 'assert', 'end'].map((type) => rows.filter((row) => row.type === type));
  const failures = assertions!.filter(({ ok }) => ok !== true);
  expect(failures.map((row) => ({ ...row, test: tests!.find(({ id }) => id === row.test)?.name }))).toEqual([]);
  expect(rows.filter(({ skip, todo }) => skip === true || todo === true)).toEqual([]);
  // These change only with the version of abstract-level or with the manifest, which selects the tests.
  expect([tests!.length, ends!.length, assertions!.length]).toEqual([1392, 1392, 4378]);
});

test('the example prints the same on level and on a cluster', async () => {
  const example = fileURLToPath(new URL('../../../docs/examples/level.js', import.meta.url));
  const run = (...words: string[]) => promisify(execFile)(process.execPath, [example, ...words]);
  const printed = { stdout: '1900 Lord Jim\n1883 Treasure Island\n', stderr: '' };
  expect([await run(), await run(urls.join(','))]).toEqual([printed, printed]);
  const db = new FlotillaLevel(urls, { namespace: 'level-example' });
  onTestFinished(() => db.close());
  expect(await db.sublevel('books').keys().all()).toEqual(['b1', 'b2', 'b3', 'b4']);
});

test('an iterator reports an outage, and afterwards continues without a gap', async () => {
  const db = new FlotillaLevel(urls, { namespace: 'outage', failFast: true, timeoutMs: 30_000 });
  onTestFinished(() => db.close());
  const keys = Array.from({ length: 250 }, (_, index) => String(1000 + index));
  await db.batch(keys.map((key) => ({ type: 'put', key, value: key })));
  const iterator = db.keys({ limit: 240 });
  const seen = await iterator.nextv(10);

  await Promise.all(cluster.nodes.map((node) => node.kill()));
  seen.push(...(await iterator.nextv(200)));
  expect(seen).toEqual(keys.slice(0, 100));
  const lost = { code: 'LEVEL_CONNECTION_LOST', cause: { name: 'FlotillaError', code: 'unreachable' } };
  await expect(iterator.next()).rejects.toMatchObject(lost);
  await expect(iterator.next()).rejects.toMatchObject(lost);
  await expect(db.put('k', 'v')).rejects.toMatchObject(lost);

  await Promise.all(cluster.nodes.map((node) => node.restart()));
  await cluster.waitReady();
  expect([...seen, ...(await iterator.all())]).toEqual(keys.slice(0, 240));
});
