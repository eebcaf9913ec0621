import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { connect, createServer } from 'node:tls';
import { expect, it, onTestFinished, vi } from 'vitest';
import { listen } from '../../../src/network/sockets/listen.ts';
import { bytesFlushed } from '../../../src/network/sockets/write-progress.ts';
import { createCa } from '../../../src/network/pki/certificates.ts';
import { issue } from './pki.ts';

// test/server/http/server/connection.test.ts covers the partial writes that a real handle reports.
it.each([undefined, null, { bytesWritten: 7 }, { bytesWritten: 7n, writeQueueSize: 0n }])(
  'counts completed writes when _handle is %o',
  (handle) => {
    let completeWrite = (): void => undefined;
    const stream = new Writable({ write: (_chunk, _encoding, done) => (completeWrite = done) });
    stream.write('abc');
    stream.write('defg');
    const socket = Object.assign(stream, { _handle: handle, bytesWritten: 7 }) as unknown as Socket;
    expect(bytesFlushed(socket)).toBe(0);
    completeWrite();
    expect(bytesFlushed(socket)).toBe(3);
  },
);

it('counts the progress within one large write on a TLS socket', async () => {
  const { cert, key, ca } = await issue(await createCa(), 'n1');
  const server = createServer({ cert, key });
  const reader = connect({ host: '127.0.0.1', port: await listen(server, { host: '127.0.0.1', port: 0 }), ca });
  const [writer] = (await once(server, 'secureConnection')) as [Socket];
  onTestFinished(() => {
    writer.destroy();
    reader.destroy();
    server.close();
  });
  const mebibyte = 1024 * 1024;
  writer.write(Buffer.alloc(96 * mebibyte));
  const before = bytesFlushed(writer);
  reader.on('data', () => reader.bytesRead > 16 * mebibyte && reader.pause());
  await vi.waitUntil(() => reader.isPaused(), { timeout: 20_000 });
  expect(bytesFlushed(writer)).toBeGreaterThan(before);
  expect(writer.writableLength).toBeGreaterThan(0);
});
