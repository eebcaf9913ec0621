/** Uses the command line as shell scripts do with the newest release. They must also work with the working tree. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { connect, type Store } from '../../../src/client/connect.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { start, type Running, type StartOptions } from '../../cli/program.ts';
import { launch } from './builds.js';

type Flotilla = (words: readonly string[], options?: StartOptions) => Running;

/** Acts as `ssh -t` does. The notice of a script ends with SIGUSR2, in place of its 10 s. */
const unattendedTerminal = `
  process.stdin.isTTY = process.stdout.isTTY = true;
  const notice = new AbortController();
  process.on('SIGUSR2', () => notice.abort());
  const { timeout } = AbortSignal;
  AbortSignal.timeout = (ms) => (ms === 10_000 ? notice.signal : timeout(ms));`;

export async function runShellScripts(build: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-scripts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [port, peerPort] = await freePorts(2);
  const member = { nodeId: 'n1', peer: `127.0.0.1:${peerPort}`, http: `http://127.0.0.1:${port}` };
  const labels = { zone: 'a', rack: '7' };
  const bootstrap = { partitions: 1, replicationFactor: 1, nodes: [{ ...member, labels }] };
  const config = { nodeId: 'n1', http: { port }, peer: { port: peerPort }, labels, bootstrap };
  const { node, ready } = await launch(build, directory, config);
  onTestFinished(() => node.kill());
  await ready;
  const server = `127.0.0.1:${port}`;
  const store = connect(server, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());
  const flotilla: Flotilla = (words, options) =>
    start(words, {
      ...options,
      script: join(build, 'dist/flotilla.js'),
      environment: { ...options?.environment, FLOTILLA_SERVER: server },
    });
  await readColumns(flotilla);
  await deleteWhileRewritten(flotilla, store);
  await passEmptyVariables(flotilla, store, join(directory, 'certificates'));
}

async function readColumns(flotilla: Flotilla): Promise<void> {
  /** As `awk` splits them. */
  const fieldsOf = async (words: readonly string[], line: number): Promise<string[] | undefined> => {
    const { stdout } = await flotilla([...words, '--timeout', '60s']).finished;
    return stdout.split('\n')[line]?.trim().split(/ +/);
  };
  expect.soft((await fieldsOf(['node', 'ls'], 1))?.slice(6).sort()).toEqual(['rack=7', 'zone=a']);
  expect.soft((await fieldsOf(['partition', 'ls'], 1))?.slice(6)).toEqual(['n1']);
}

async function deleteWhileRewritten(flotilla: Flotilla, store: Store): Promise<void> {
  await Promise.all(['session/idle', 'session/busy'].map((key) => store.set(key, 'old')));
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(unattendedTerminal)}`;
  const options = { environment: { NODE_OPTIONS }, detached: true, interactive: true };
  const running = flotilla(['del', '--prefix', 'session/', '--timeout', '60s'], options);
  await running.prints(/Deleting in 10 s[^]*\[y\/N\]/);
  await store.set('session/busy', 'new');
  running.child.kill('SIGUSR2');
  await running.prints(/deleted \d/);
  running.child.stdin?.end();
  expect.soft([(await running.finished).code, await store.count('session/')]).toEqual([0, 0]);
}

async function passEmptyVariables(flotilla: Flotilla, store: Store, directory: string): Promise<void> {
  const input = JSON.stringify({ key: 'imported', value: 'v' });
  const imported = await flotilla(['import', '-', '--prefix', '', '--into', '', '--timeout', '60s'], { input })
    .finished;
  expect.soft([imported.code, await store.has('imported')]).toEqual([0, true]);

  await flotilla(['init', '--nodes', 'n1=127.0.0.1', '--out', directory]).finished;
  const renewed = await flotilla(['cert', 'renew', '', '--dir', directory]).finished;
  expect.soft(renewed.stdout).toContain('Renewed n1');
}
