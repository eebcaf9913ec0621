/** Starts the command as a process supervisor does. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freePorts } from '../../src/testing/ports.ts';

export const withoutExecve = { NODE_OPTIONS: '--import=data:text/javascript,process.execve=undefined' };

export function start(file: string, words: string[], environment: object) {
  const child = spawn(file, words, { env: { PATH: process.env['PATH'], ...environment } });
  onTestFinished(() => void child.kill('SIGKILL'));
  let printed = '';
  child.stdout.on('data', (chunk: Buffer) => (printed += chunk.toString()));
  let logged = '';
  child.stderr.on('data', (chunk: Buffer) => (logged += chunk.toString()));
  // The event waits for every process that holds the output.
  return { child, closed: once(child, 'close'), printed: () => printed, logged: () => logged };
}

export async function nodeWords(project: string): Promise<string[]> {
  const [port, peerPort] = await freePorts(2);
  return ['start', '--data', mkdtempSync(join(project, 'data-')), '--port', `${port}`, '--peer-port', `${peerPort}`];
}

/** Kills and restarts a hung node, on a Node.js that cannot replace its process. Files go into `project`. */
export async function expectRestartOfHungNode(file: string, project: string): Promise<void> {
  const words = await nodeWords(project);
  // Only the process that listens hangs.
  const hang = join(project, 'hang.cjs');
  writeFileSync(
    hang,
    `process.on('SIGUSR2', () => setImmediate(() => {
        if (!process.getActiveResourcesInfo().includes('TCPServerWrap')) return;
        require('node:fs').writeSync(1, 'hangs');
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120000);
      }));`,
  );
  const environment = { NODE_OPTIONS: `${withoutExecve.NODE_OPTIONS} --require ${JSON.stringify(hang)}` };
  const first = start(file, words, environment);
  await expect.poll(first.printed).toContain('ready nodeId=');
  first.child.kill('SIGUSR2');
  await expect.poll(first.printed).toContain('hangs');
  first.child.kill('SIGKILL');
  await once(first.child, 'exit');

  const second = start(file, words, environment);
  const output = (): string => second.printed() + second.logged();
  await expect.poll(output).toMatch(/ready nodeId=|flotilla: /);
  expect(output()).toContain('ready nodeId=');
  second.child.kill('SIGKILL');
  await second.closed;
}
