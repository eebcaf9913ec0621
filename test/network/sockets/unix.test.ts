/** A probe tells a listener from one that is gone, also while it is going. */
import { mkdtempSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { listenUnix, probeUnix } from '../../../src/network/sockets/unix.ts';
import { skipWithout } from '../../system.ts';

function listen() {
  skipWithout('Unix sockets');
  const folder = mkdtempSync(join(tmpdir(), 'flotilla-'));
  const path = join(folder, 'host.sock');
  const server = listenUnix(path, (socket) => socket.destroy())!;
  onTestFinished(() => {
    server.close();
    rmSync(folder, { recursive: true });
  });
  return { path, server };
}

it('connects to a listener, even if that closes each connection at once', async () => {
  const probed = await probeUnix(listen().path);
  expect(probed).toBeInstanceOf(Socket);
  (probed as Socket).destroy();
});

it('finds a listener gone that closes before it has accepted the connection', async () => {
  const { path, server } = listen();
  const probing = probeUnix(path);
  server.close();
  expect(await probing).toBe('gone');
});
