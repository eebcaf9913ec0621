/** Only the address given to `connect` works, as behind a port forward. The nodes advertise addresses that do not. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createConnection, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { HttpClient } from '../../../src/testing/http.ts';
import { freePorts } from '../../../src/testing/ports.ts';
import { everyPartitionReads } from '../../../src/testing/readiness.ts';
import { launch, workingTree } from '../../release/support/builds.js';
import { steadyLeaders } from '../support/steady-settings.ts';

/** Accepts connections and never responds. Returns its port. */
async function silentListener(): Promise<number> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as AddressInfo).port;
}

/** Never accepts, and its backlog is full, so Linux drops connection attempts as a firewall does. Returns its port. */
async function droppingListener(): Promise<number> {
  const program = `
    const server = require('node:net').createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
      require('node:worker_threads').parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
  const worker = new Worker(program, { eval: true });
  const [port] = (await once(worker, 'message')) as [number];
  // The queue holds one connection more than the backlog.
  const queued = [0, 1].map(() => createConnection(port, '127.0.0.1'));
  onTestFinished(async () => {
    for (const socket of queued) socket.destroy();
    await worker.terminate();
  });
  await Promise.all(queued.map((socket) => once(socket, 'connect')));
  return port;
}

/** Starts three nodes that advertise the given ports, and returns the real URL of the first. */
async function startNodes(advertised: readonly number[]): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-addresses-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const ports = await freePorts(6);
  const nodes = advertised.map((port, i) => ({
    nodeId: `n${i + 1}`,
    http: `http://127.0.0.1:${port}`,
    peer: `127.0.0.1:${ports[i + 3]}`,
  }));
  const launched = await Promise.all(
    nodes.map(({ nodeId }, i) =>
      launch(workingTree, directory, {
        nodeId,
        http: { host: '127.0.0.1', port: ports[i] },
        peer: { host: '127.0.0.1', port: ports[i + 3] },
        // After an election, a retry would wait for the stopped clock.
        raft: steadyLeaders,
        bootstrap: { partitions: 6, replicationFactor: 3, nodes },
      }),
    ),
  );
  for (const { node } of launched) onTestFinished(() => node.kill());
  await Promise.all(launched.map(({ ready }) => ready));
  const [url, client] = [`http://127.0.0.1:${ports[0]}`, new HttpClient()];
  await everyPartitionReads({ client, url, timeoutMs: 60_000 }).finally(() => client.close());
  return url;
}

test('no call waits for advertised addresses that never respond, or that drop connection attempts', async () => {
  const url = await startNodes([await silentListener(), await droppingListener(), await silentListener()]);

  // The client's clock is stopped while calls run. A call that waits for a dead address therefore never times out,
  // and the test hangs. Between rounds the clock jumps, so that the client's probes fail and are scheduled again.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const realNow = performance.now.bind(performance);
  let skippedMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => realNow() + skippedMs);
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks());
  const store = connect(url, { timeoutMs: 60_000 });
  onTestFinished(() => store.close());

  const keys = Array.from({ length: 30 }, (_, i) => `key-${i}`);
  for (let round = 1; round <= 6; round += 1) {
    const value = String(round);
    for (const key of keys) await store.set(key, value);
    expect(await Promise.all(keys.map(async (key) => (await store.get(key))?.text()))).toEqual(keys.map(() => value));
    const counts = await Promise.all(keys.map(async (key) => (await store.increment(`count/${key}`)).value));
    expect(counts).toEqual(keys.map(() => value));
    // These have no key to route by, so the client may send them to any node that it knows.
    for (let i = 0; i < 4; i += 1) {
      expect(await store.batch([{ op: 'put', key: 'batched', value }])).toMatchObject([{ type: 'put' }]);
      expect(await store.get('absent', { consistency: 'stale' })).toBeUndefined();
      for await (const { text } of store.scan({ prefix: 'key-' })) expect(text()).toBe(value);
    }
    skippedMs += 20_000;
    await vi.advanceTimersByTimeAsync(20_000);
  }
});
