/** `flotilla dev` as a new user sees it: the status block, a killed leader, and a clean exit. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { freePortBlock, freePorts } from '../../../src/testing/ports.ts';
import { run, said, start, type Running } from '../../cli/program.ts';

let temporary: string;
let port: number;
let dev: Running | undefined;
let joined: Running | undefined;
beforeEach(async () => {
  temporary = mkdtempSync(join(tmpdir(), 'flotilla-dev-test-'));
  port = await freePortBlock([0, 1, 2, 100, 101, 102]);
});
afterEach(async ({ task }) => {
  const failed = task.result?.state === 'fail';
  for (const running of [dev, joined]) {
    // A timeout's message does not show where the command stalled.
    if (failed && running !== undefined) process.stderr.write(`${running.stdout()}\n${running.stderr()}\n`);
    running?.child.kill('SIGKILL');
    await running?.finished;
  }
  dev = undefined;
  joined = undefined;
  rmSync(temporary, { recursive: true });
});

function startDev(words: readonly string[], environment: Readonly<Record<string, string>> = {}): Running {
  dev = start(['dev', '--port', String(port), ...words], { environment: { TMPDIR: temporary, ...environment } });
  return dev;
}

/** The nodes' process ids, from the status block. */
function pids(block: string): number[] {
  return [...block.matchAll(/^ {2}n\d+ +(\d+) /gm)].map((match) => Number(match[1]));
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

async function untilGone(processes: readonly number[]): Promise<void> {
  while (processes.some(isAlive)) await delay(20);
}

describe('flotilla dev', () => {
  it('prints one aligned block, reports a killed leader and its return, and stops cleanly', async () => {
    const running = startDev(['--ephemeral']);
    await running.prints(/stop +Ctrl-C\n/);
    const block = running.stdout();
    expect(block).toMatch(
      /^\nFlotilla \d+\.\d+\.\d+: 3 nodes, 12 partitions, 3 replicas each\. All partitions ready in \d+\.\d s\.\n/,
    );
    const rows = block.split('\n').filter((line) => /^ {2}(node|n\d) /.test(line));
    expect(rows).toHaveLength(4);
    for (const column of ['process', 'page/API', 'data', 'log', 'leads']) {
      const starts = rows[0]?.indexOf(column) ?? -1;
      for (const row of rows.slice(1)) expect(row.slice(starts - 1, starts + 1)).toMatch(/^ \S$/);
    }
    for (const offset of [0, 1, 2]) expect(block).toContain(`http://127.0.0.1:${port + offset}`);
    expect(block).toContain(`curl -X PUT localhost:${port + 1}/v1/kv/hello -d world`);

    const [, victim, name] = /kill -9 (\d+) +\((n\d) leads \d+ partitions?\)/.exec(block) ?? [];
    process.kill(Number(victim), 'SIGKILL');
    const [, lost, file] = await running.prints(
      /^(n\d) lost, \d+ partitions? re-elected in \d+ ms\n +restart it with: npx flotilla start --config (\S+)\n/m,
    );
    expect(lost).toBe(name);
    const back = start(['start', '--config', file ?? '']);
    await running.prints(new RegExp(`^${name ?? ''} is back$`, 'm'));
    back.child.kill('SIGTERM');
    expect((await back.finished).code).toBe(0);

    running.child.kill('SIGINT');
    const { code, stderr } = await running.finished;
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    await untilGone(pids(block));
    expect(readdirSync(temporary)).toEqual([]);
  });

  it('reports a node that joins, and shows it at its next start', async () => {
    const words = ['--nodes', '1', '--partitions', '4', '--data', join(temporary, 'data')];
    const first = startDev(words);
    await first.prints(/stop +Ctrl-C\n/);
    const [http = 0, peer = 0] = await freePorts(2);
    const address = `http://127.0.0.1:${port}`;
    const listening = ['--port', String(http), '--peer-port', String(peer), '--data', join(temporary, 'n4')];
    joined = start(['start', '--node-id', 'n4', ...listening, '--join', address]);
    await joined.prints(/^ready nodeId=n4 /m);
    await first.prints(new RegExp(`^n4 is up: http://127.0.0.1:${http}$`, 'm'));
    first.child.kill('SIGINT');
    expect((await first.finished).code).toBe(0);

    const second = startDev(words);
    await second.prints(/stop +Ctrl-C\n/);
    expect(second.stdout()).toMatch(/^ {2}n4 joined later and is (up|down); it must be started separately: http:/m);
    second.child.kill('SIGINT');
    expect((await second.finished).code).toBe(0);
  });

  it('starts again after authentication was enabled, and reports no false outage', async () => {
    const words = ['--partitions', '1', '--data', join(temporary, 'data')];
    const first = startDev(words);
    await first.prints(/stop +Ctrl-C\n/);
    const server = { FLOTILLA_SERVER: `127.0.0.1:${port}` };
    const created = await run(['token', 'create', 'admin', '--role', 'admin'], { environment: server });
    const environment = { ...server, FLOTILLA_TOKEN: created.stdout.trim() };
    expect(await run(['auth', 'enable', '--insecure'], { environment })).toMatchObject({ code: 0 });
    first.child.kill('SIGINT');
    await first.finished;

    const second = startDev(words);
    await second.prints(/3 nodes ready\. The cluster requires a token[^]*stop +Ctrl-C\n/);
    process.kill(pids(second.stdout())[0]!, 'SIGKILL');
    await second.prints(/^n1 lost\n +restart it with/m);
  });

  it('keeps its data, and refuses to start another cluster on its port or over its data', async () => {
    const words = ['--nodes', '1', '--data', join(temporary, 'data')];
    const first = startDev(words);
    await first.prints(/stop +Ctrl-C\n/);
    const url = `http://127.0.0.1:${port}/v1/kv/hello`;
    expect((await fetch(url, { method: 'PUT', body: 'world' })).status).toBe(201);
    const taken = await run(['dev', '--ephemeral', '--port', String(port)], { environment: { TMPDIR: temporary } });
    expect(said(taken.stderr)).toEqual([
      expect.stringMatching(/^flotilla: .*listener.*: the port is in use; choose another with --port$/),
    ]);
    expect(taken).toMatchObject({ code: 1, stdout: '' });
    first.child.kill('SIGINT');
    expect((await first.finished).code).toBe(0);

    const second = startDev(words);
    await second.prints(/stop +Ctrl-C\n/);
    expect(await (await fetch(url)).text()).toBe('world');
    second.child.kill('SIGINT');
    expect((await second.finished).code).toBe(0);

    const other = await run(['dev', '--port', String(port), '--data', join(temporary, 'data')]);
    expect(said(other.stderr)).toEqual([
      expect.stringMatching(
        /^flotilla: .*data holds a cluster with a different layout \(1 nodes? .*; requested: 3 nodes .*\): choose another/,
      ),
    ]);
    expect(other.code).toBe(1);
    expect(readdirSync(temporary)).toEqual(['data']);
  });

  it("bootstraps the environment's cluster, recognizes it later, and leaves no node when it is killed", async () => {
    for (const signal of ['SIGINT', 'SIGKILL'] as const) {
      const running = startDev(['--data', join(temporary, 'data')], { FLOTILLA_BOOTSTRAP_REPLICATION_FACTOR: '1' });
      await running.prints(/stop +Ctrl-C\n/);
      expect(running.stdout(), signal).toContain('3 nodes, 12 partitions, 1 replica each.');
      const nodes = pids(running.stdout());
      expect(nodes).toHaveLength(3);
      running.child.kill(signal);
      expect((await running.finished).code).toBe(signal === 'SIGINT' ? 0 : null);
      await untilGone(nodes);
    }
  });

  it('leaves no hung node when it is killed', async () => {
    const running = startDev(['--ephemeral', '--nodes', '1']);
    await running.prints(/stop +Ctrl-C\n/);
    const node = pids(running.stdout())[0]!;
    onTestFinished(() => {
      if (isAlive(node)) process.kill(node, 'SIGKILL');
    });
    process.kill(node, 'SIGSTOP');
    running.child.kill('SIGKILL');
    await expect.poll(() => isAlive(node)).toBe(false);
  });

  it('refuses settings that it chooses for each node itself', async () => {
    const { code, stderr } = await run(['dev', '--set', 'http.port=1', '--set', 'raft.tickMs=0']);
    expect(said(stderr)).toEqual([
      'flotilla: bad configuration: http.port (--set): flotilla dev sets this for each node; use flotilla start to set it yourself',
      'flotilla: bad configuration: raft.tickMs (--set): expected a duration from 1 ms to 1 s (a bare number is whole milliseconds), found 0',
    ]);
    expect(code).toBe(2);
  });
});
