/** Uses the command line as shell scripts do with the newest release. They must also work with the working tree. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';
import { start, type Running, type StartOptions } from '../../cli/program.ts';
import { launch } from './builds.js';

type Flotilla = (words: readonly string[], options?: StartOptions) => Running;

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
  const flotilla: Flotilla = (words, options) =>
    start(words, {
      ...options,
      script: join(build, 'dist/flotilla.js'),
      environment: { ...options?.environment, FLOTILLA_SERVER: server },
    });
  await readColumns(flotilla);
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
