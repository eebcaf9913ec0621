/** Detects a client that has stopped reading, with a real socket and a clock that the test controls. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import { HttpConnection } from '../../../../src/server/http/server/connection.ts';
import { ConnectionAccount } from '../../../../src/server/http/server/connection-account.ts';
import { allowAll } from '../../../../src/server/service/access.ts';

/** More than the socket buffers hold. */
const answerBytes = 32 * 1024 * 1024;

it('a client has stalled when it reads nothing, but not when it reads a large response slowly', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const accepted = once(server, 'connection') as Promise<[Socket]>;
  const reader = connect((server.address() as AddressInfo).port, '127.0.0.1').pause();
  const [socket] = await accepted;
  const connection = new HttpConnection(socket, new ConnectionAccount(allowAll, '1'), () => undefined);
  let now = 0;
  const aSecondLater = (): number => connection.stalledMs((now += 1000));
  expect([aSecondLater(), aSecondLater()]).toEqual([0, 0]);

  socket.write(Buffer.alloc(answerBytes));
  expect(aSecondLater()).toBe(0);
  // The kernel keeps accepting bytes for a moment.
  await expect.poll(() => aSecondLater()).toBe(3000);

  let bytes = 0;
  reader.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > answerBytes / 2) reader.pause();
  });
  reader.resume();
  await expect.poll(() => aSecondLater()).toBe(0);
  expect(socket.writableLength).toBe(answerBytes);

  reader.removeAllListeners('data').resume();
  await expect.poll(() => socket.writableLength).toBe(0);
  expect(aSecondLater()).toBe(0);
  reader.destroy();
  socket.destroy();
  server.close();
});
