/** The process that runs a node's DNS lookups can fail in any way, and holds nothing of the node's. */
import { mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { lookUpIsolated } from '../../../src/base/system-lookup.ts';

/** An address resolves without a name server. */
const lookUp = (): Promise<readonly string[]> => lookUpIsolated('127.0.0.1');

function children(): number[] {
  const pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  return pids.map(Number).filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/stat`, 'utf8').match(/\(flotilla-dns\) \w (\d+)/)?.[1] === String(process.pid);
    } catch {
      return false;
    }
  });
}

async function startChild(): Promise<number> {
  expect(await lookUp()).toEqual(['127.0.0.1']);
  return children()[0]!;
}

afterEach(async () => {
  vi.useRealTimers();
  for (const pid of children()) process.kill(pid, 'SIGKILL');
  await expect.poll(children).toEqual([]);
  // The channel closes after the process has ended.
  await new Promise((resolve) => setImmediate(resolve));
});

it('holds no file of a database, and no working directory', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-dns-child-'));
  const database = new ClassicLevel(directory);
  onTestFinished(() => database.close().then(() => rmSync(directory, { recursive: true })));
  await database.open();
  const pid = await startChild();
  const held = readdirSync(`/proc/${pid}/fd`).map((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`));
  expect(held.filter((path) => path.startsWith(directory))).toEqual([]);
  expect(readlinkSync(`/proc/${pid}/cwd`)).toBe('/');
});

it('is replaced when it dies', async () => {
  const pid = await startChild();
  process.kill(pid, 'SIGSTOP');
  const lost = lookUp();
  process.kill(pid, 'SIGKILL');
  await expect(lost).rejects.toMatchObject({ code: 'EAI_AGAIN' });
  expect(await startChild()).not.toBe(pid);
});

it('is killed and replaced when it hangs', async () => {
  const pid = await startChild();
  process.kill(pid, 'SIGSTOP');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const lost = lookUp();
  vi.advanceTimersByTime(10_000);
  vi.useRealTimers();
  await expect(lost).rejects.toMatchObject({ code: 'EAI_AGAIN' });
  await expect.poll(children).toEqual([]);
  await startChild();
});

it('is not needed when it cannot be started', async () => {
  const { execPath } = process;
  onTestFinished(() => void (process.execPath = execPath));
  process.execPath = '/nonexistent/node';
  expect(await lookUp()).toEqual(['127.0.0.1']);
});
