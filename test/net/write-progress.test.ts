import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { bytesFlushed } from '../../src/net/write-progress.ts';

// test/http/server/connection.test.ts covers the partial writes that a real handle reports.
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
