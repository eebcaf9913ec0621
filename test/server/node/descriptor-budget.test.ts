/** Everything that holds file descriptors is bounded. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { fitToDescriptors } from '../../../src/server/node/descriptor-budget.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import { Segment } from '../../../src/storage/wal/segment.ts';
import { send } from '../http/http-client.ts';
import { frontConfig, startFront } from '../http/start-front.ts';
import { RawPeer, rawListener } from '../../network/transport/raw-peer.ts';
import {
  addressOf,
  helloFrom,
  nodeA,
  nodeB,
  quickConfig,
  startNode,
  until,
  Witness,
} from '../../network/transport/world.ts';

const config = frontConfig({});

it.each([
  [128, 8, 6, 8],
  [256, 64, 48, 16],
  [1024, 448, 336, 64],
])('lowers the limits to fit %i descriptors', (descriptors, connectionsMax, watchersMax, pendingConnectionsMax) => {
  expect(fitToDescriptors(config, descriptors)).toMatchObject({
    config: { limits: { connectionsMax }, watch: { watchersMax }, transport: { pendingConnectionsMax } },
    notices: [expect.stringContaining(`limits.connectionsMax to ${connectionsMax}`)],
  });
});

it.each([32_768, Infinity])('keeps the defaults with %d descriptors', (descriptors) => {
  expect(fitToDescriptors(config, descriptors)).toEqual({ config, notices: [] });
});

it('closes the connection of a surplus watcher', async () => {
  const front = await startFront();
  onTestFinished(() => front.close());
  front.node.watchOutcome = () => ({ type: 'too_many', detail: 'too many' });
  const response = await send(front.baseUrl, { path: '/v1/watch?key=k', headers: { Connection: 'keep-alive' } });
  expect(response).toMatchObject({ status: 429, headers: { connection: 'close' } });
});

it('limits peer connections from nodes without a cluster, and still accepts members', async () => {
  const limits = { ...quickConfig, pendingConnectionsMax: 2, silenceTimeoutMs: 60_000, handshakeTimeoutMs: 60_000 };
  const [node, joining] = await Promise.all([startNode(nodeA, new Witness(), { config: limits }), rawListener()]);
  onTestFinished(() => node.close().then(() => joining.close()));
  node.setPeers([addressOf(nodeB, joining)]);
  const accepted = [];
  for (const name of ['s1', 's2', 's3', nodeB, 'member']) {
    const peer = await RawPeer.dial(node.port);
    peer.sendHello(helloFrom(name as NodeId, nodeA, name === 'member' ? {} : { clusterId: undefined }));
    await until('the handshake ends', () => peer.closed || peer.frames.length > 0);
    if (peer.frames[0]?.type === 'hello') accepted.push(name);
  }
  expect(accepted).toEqual(['s1', 's2', nodeB, 'member']);
});

it('reads a long log with few open segments', () => {
  const directory = fs.mkdtempSync(join(tmpdir(), 'flotilla-segments-'));
  const segments = Array.from({ length: 50 }, (_, number) => new Segment(directory, { number, salt: 0 }, 1));
  onTestFinished(() => {
    vi.restoreAllMocks();
    for (const segment of segments) segment.close();
    fs.rmSync(directory, { recursive: true });
  });
  for (const { path, number } of segments) fs.writeFileSync(path, Buffer.of(number));
  // The limit is per process: displace the segments that other test files left open.
  for (const segment of segments) segment.read(0, 1);
  for (const segment of segments) segment.close();
  const [opened, closed] = [vi.spyOn(fs, 'openSync'), vi.spyOn(fs, 'closeSync')];
  for (const segment of [...segments, ...segments]) expect(segment.read(0, 1)[0]).toBe(segment.number);
  expect(opened.mock.calls.length - closed.mock.calls.length).toBe(16);
});
