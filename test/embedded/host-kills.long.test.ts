/** Four processes work on one directory while its host is killed again and again. */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { open } from '../../src/embedded/open.ts';
import { readHost } from '../../src/embedded/rendezvous.ts';
import { seededRandom } from '../seed.ts';
import { runModule, scratchDirectory, type Application } from './application.ts';

const kills = 20;
const random = seededRandom('host-kills');

/** Each line is written before the next call, so a kill leaves at most one call of each loop unreported. */
const worker = (log: string): string => `
  import { appendFileSync } from 'node:fs';
  const note = (...words) => appendFileSync(${JSON.stringify(log)}, words.join(' ') + '\\n');
  const store = await open(directory, { shared: true, timeoutMs: 60000 });
  const repeat = async (work) => { for (let n = 1; ; n += 1) await work(n); };
  await Promise.all([
    repeat(async (n) => note('own', process.pid, n, (await store.increment('own/' + process.pid)).value)),
    repeat(async () => note('common', (await store.increment('common')).value)),
    repeat(async (n) => {
      await store.transaction(async (tx) => {
        const [total, own] = await Promise.all(['total', 'paid/' + process.pid].map((key) => tx.get(key)));
        tx.set('total', String(Number(total?.text() ?? 0) + 1));
        tx.set('paid/' + process.pid, String(Number(own?.text() ?? 0) + 1));
      });
      note('paid', process.pid, n);
    }),
    repeat(() => store.withLock('job', async () => {
      note('enter', process.pid);
      await store.set('guarded', String(Number((await store.get('guarded'))?.text() ?? 0) + 1));
      note('leave', process.pid);
    }, { ttl: '1h' })),
  ]);`;

it(`loses and repeats no write, and has one host, through ${kills} kills`, { timeout: 600_000 }, async () => {
  const [directory, log] = [join(scratchDirectory(), 'data'), join(scratchDirectory(), 'log')];
  const living = new Map<number, Application>();
  const killed = new Set<number>();
  const start = (): void => {
    const application = runModule(worker(log), directory);
    living.set(application.child.pid as number, application);
  };
  const kill = async (pid: number): Promise<void> => {
    const { child, exited } = living.get(pid) as Application;
    // Noted first, because its lock is free as soon as it is dead.
    appendFileSync(log, `killing ${pid}\n`);
    child.kill('SIGKILL');
    expect(await exited).toEqual({ code: null, stdout: '', stderr: '' });
    living.delete(pid);
    killed.add(pid);
  };
  /** Waits for the next host. No other may announce itself while that one lives. */
  const nextHost = async (isReady: boolean): Promise<number> => {
    for (let first: number | undefined; ; await sleep(10)) {
      for (const { child, printed } of living.values()) expect([child.exitCode, printed.stderr]).toEqual([null, '']);
      const host = readHost(directory);
      if (host === undefined || killed.has(host.pid)) continue;
      expect(host.pid).toBe((first ??= host.pid));
      if (host.isReady || !isReady) return host.pid;
    }
  };
  const lines = (): string[][] =>
    readFileSync(log, 'utf8')
      .split('\n')
      .map((line) => line.split(' '));

  for (let n = 0; n < 4; n += 1) start();
  for (let round = 0; round < kills; round += 1) {
    // The first kills hit the creation of the directory, and every other one after that a takeover.
    const isServing = round >= 4 && round % 2 === 1;
    const pid = await nextHost(isServing);
    await sleep(random.between(0, 400));
    expect(await nextHost(false)).toBe(pid);
    await kill(pid);
    start();
  }
  const hasWorked = (pid: number): boolean => lines().some(([kind, who]) => kind === 'leave' && who === String(pid));
  await expect.poll(() => [...living.keys()].every(hasWorked), { timeout: 120_000, interval: 300 }).toBe(true);
  for (const pid of living.keys()) await kill(pid);

  const store = await open(directory, { timeoutMs: 60_000 });
  const stored = new Map<string, number>();
  for await (const { key, text } of store.scan()) stored.set(key, Number(text()));
  await store.close();
  const all = lines();
  const ofKind = (wanted: string): number[][] =>
    all.flatMap(([kind, ...rest]) => (kind === wanted ? [rest.map(Number)] : []));

  expect(ofKind('own').filter(([, n, value]) => n !== value)).toEqual([]);
  for (const kind of ['own', 'paid']) {
    for (const pid of killed) {
      const acknowledged = ofKind(kind).filter(([who]) => who === pid).length;
      expect([0, 1]).toContain((stored.get(`${kind}/${pid}`) ?? 0) - acknowledged);
    }
  }
  expect(stored.get('total')).toBe([...killed].reduce((sum, pid) => sum + (stored.get(`paid/${pid}`) ?? 0), 0));
  const common = ofKind('common').flat();
  expect(new Set(common).size).toBe(common.length);
  for (const [key, acknowledged] of Object.entries({ common: common.length, guarded: ofKind('leave').length })) {
    expect(stored.get(key)).toBeGreaterThanOrEqual(acknowledged);
    expect(stored.get(key)).toBeLessThanOrEqual(acknowledged + killed.size);
  }
  const dying = new Set<string | undefined>([undefined]);
  let holder: string | undefined;
  for (const [kind, pid] of all) {
    if (kind === 'killing') dying.add(pid);
    if (kind === 'enter') expect(dying.has(holder), `${pid} took the lock of ${holder}`).toBe(true);
    if (kind === 'leave') expect(pid).toBe(holder);
    if (kind === 'enter' || kind === 'leave') holder = kind === 'enter' ? pid : undefined;
  }
});
