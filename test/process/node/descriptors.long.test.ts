/** A node with a low open file limit refuses surplus connections and keeps writing. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { RawConnection } from '../../server/http/http-client.ts';

const descriptors = 256;
const program = fileURLToPath(new URL('../../../dist/flotilla.js', import.meta.url));

async function startLimitedNode(): Promise<{ url: string; peerUrl: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-descriptors-'));
  const [http, peer] = await freePorts(2);
  const member = { nodeId: 'n1', http: `http://127.0.0.1:${http}`, peer: `127.0.0.1:${peer}` };
  const config = {
    nodeId: 'n1',
    dataDir: join(directory, 'data'),
    http: { port: http },
    peer: { port: peer },
    bootstrap: { partitions: 1, replicationFactor: 1, nodes: [member] },
  };
  const file = join(directory, 'config.json');
  writeFileSync(file, JSON.stringify(config));
  const command = [`ulimit -n ${descriptors} && exec "$@"`, 'sh', process.execPath, program, 'start', '--config', file];
  const child = spawn('sh', ['-c', ...command], { stdio: ['ignore', 'pipe', 'ignore'] });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true });
  });
  expect(String(await Promise.race([once(child.stdout, 'data'), exited]))).toContain('ready');
  return { url: member.http, peerUrl: `http://${member.peer}` };
}

it.skipIf(process.platform === 'win32')('survives more connections than it has descriptors', async () => {
  const { url, peerUrl } = await startLimitedNode();
  const store = connect(url, { timeoutMs: 60_000 });
  const connections: RawConnection[] = [];
  onTestFinished(() => {
    for (const connection of connections) connection.destroy();
    return store.close();
  });
  await store.set('k', 'v');
  let watching = 0;
  for (let n = 0; n < descriptors; n += 1) {
    const watcher = await RawConnection.open(url);
    connections.push(watcher);
    watcher.write('GET /v1/watch?key=quiet HTTP/1.1\r\nHost: x\r\n\r\n');
    if ((await watcher.answer())?.status === 200) watching += 1;
  }
  for (let n = 0; n < descriptors; n += 1) {
    connections.push(await RawConnection.open(url), await RawConnection.open(peerUrl));
  }
  // Enough to need several new log segments.
  for (let n = 0; n < 40; n += 1) await store.set(`k${n}`, Buffer.alloc(1_000_000, n));
  expect(watching).toBe(48);
});
