/**
 * A store from `open` syncs each write before it acknowledges it, as `process/storage/fsync.long.test.ts` and
 * `process/storage/power-cut.long.test.ts` check for servers. A temporary store does not sync, so it shows that the
 * checks can fail.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { FaultyDisks } from '../tools/chaos/disk.ts';
import { straceMissing, unsyncedLogFiles, watchSyncs } from '../process/support/strace.ts';
import { answeredTooEarly, type Interval } from '../process/support/sync-calls.ts';
import { root, runNode, scratchDirectory, startModule, startShared, type Driven } from './application.ts';

const writes = 10;

/** `LD_PRELOAD` takes no path with spaces, which a scratch directory has. */
function prepareDisks(): FaultyDisks | string {
  const folder = mkdtempSync(join(tmpdir(), 'flotilla-power-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return FaultyDisks.prepare(folder);
}

/** Reads the position of the trace in the process that makes each write, just before and after it. */
async function acknowledgedTooEarly(host: Driven, writer: Driven): Promise<string[]> {
  const trace = join(scratchDirectory(), 'strace');
  const watch = await watchSyncs([host.child.pid ?? 0], trace);
  const now = `process.getBuiltinModule('node:fs').statSync(${JSON.stringify(trace)}).size`;
  const intervals: Interval[] = [];
  for (let n = 0; n < writes; n += 1) {
    const timed = `({ sentAt: ${now}, _: await store.set('key/${n}', 'value'), answeredAt: ${now} })`;
    intervals.push((await writer.ask(timed)) as Interval);
  }
  return answeredTooEarly(intervals, await watch.stop(), 1);
}

it('has synced each write of the host and of a guest before it is acknowledged', async ({ skip }) => {
  skip(straceMissing() !== undefined, straceMissing());
  const directory = scratchDirectory();
  const [host, guest] = [await startShared(directory), await startShared(directory)];
  expect(await acknowledgedTooEarly(host, host)).toEqual([]);
  expect(await acknowledgedTooEarly(host, guest)).toEqual([]);
  expect(unsyncedLogFiles(host.child.pid ?? 0)).toEqual([]);
});

it('does not sync the writes of a temporary store', async ({ skip }) => {
  skip(straceMissing() !== undefined, straceMissing());
  const directory = scratchDirectory();
  const host = await startModule('const store = await open()', directory, { env: { TMPDIR: directory } });
  expect((await acknowledgedTooEarly(host, host)).length).toBeGreaterThan(writes / 2);
});

it.for(['', 'shared: true'])(
  'keeps acknowledged writes through a power cut, with { %s }',
  async (options, { skip }) => {
    const disks = prepareDisks();
    if (typeof disks === 'string') return skip(`${disks}: surviving a power cut was NOT checked`);
    const directory = scratchDirectory();
    const code = `const store = await open(directory, { timeoutMs: 60000, ${options} }); const acknowledged = []`;
    const application = await startModule(code, directory, { env: disks.environment('n1') });
    disks.set('n1', { syncDelayMs: 10 });
    const write = `async (_, writer) => { for (let n = 0; ; n += 1) acknowledged.push(await put(writer + '/' + n)); }`;
    await application.ask(
      `{ const put = (key) => store.set(key, key).then(() => key); Array.from({ length: 8 }, ${write}); }`,
    );
    await expect.poll(() => application.ask('acknowledged.length')).toBeGreaterThan(200);
    const acknowledged = (await application.ask('acknowledged')) as string[];
    await application.kill();
    disks.cutPower(directory);

    const store = await open(directory, { timeoutMs: 30_000 });
    const entries = await store.getMany(acknowledged).finally(() => store.close());
    expect(entries.map((entry) => entry?.text())).toEqual(acknowledged);
  },
);

it("keeps a command's write, and an abandoned lease, through a power cut", async ({ skip }) => {
  const disks = prepareDisks();
  if (typeof disks === 'string') return skip(`${disks}: surviving a power cut was NOT checked`);
  const [directory, env] = [scratchDirectory(), disks.environment('n1')];
  const application = await startShared(directory, { env });
  await application.ask(`(held = await store.lease({ ttl: '1h' }), store.set('leased', '', { lease: held }))`);
  // The system may write the journal at any time, here before the lease is abandoned.
  await application.ask(
    `{
    const [fs, run] = [await import('node:fs'), directory + '/embedded/run/'];
    fs.fsyncSync(fs.openSync(run + fs.readdirSync(run).find((name) => name.endsWith('.leases'))));
    held.abandon();
  }`.replaceAll('\n', ' '),
  );
  await application.kill();
  disks.cutPower(directory);
  const put = ['put', 'command', '', '--data', directory, '--timeout', '30s'];
  expect(await runNode([join(root, 'dist/flotilla.js'), ...put], { env }).exited).toMatchObject({ code: 0 });
  disks.cutPower(directory);

  const store = await open(directory, { timeoutMs: 30_000 });
  const entries = await store.getMany(['leased', 'command']).finally(() => store.close());
  expect(entries.map((entry) => entry?.text())).toEqual(['', '']);
});
