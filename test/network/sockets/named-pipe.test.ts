/** The secrets that guard a named pipe. Here the name of a pipe is that of a Unix socket in the working directory. */
import { once } from 'node:events';
import fs from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { dialPipe, listenPipe } from '../../../src/network/sockets/named-pipe.ts';
import { skipWithout } from '../../system.ts';

const path = 'host.sock';
const fieldBytes = 32;

beforeEach(() => {
  skipWithout('Unix sockets');
  const before = process.cwd();
  const folder = fs.mkdtempSync(join(tmpdir(), 'flotilla-'));
  process.chdir(folder);
  return () => {
    process.chdir(before);
    fs.rmSync(folder, { recursive: true });
  };
});

/** Windows refuses the next exclusive open like this while a listener has the file open. */
function dialWhileFileIsOpen(): Socket {
  const open = vi.spyOn(fs, 'openSync').mockImplementationOnce(() => {
    throw Object.assign(new Error('busy'), { code: 'EBUSY' });
  });
  const socket = dialPipe(path);
  open.mockRestore();
  return socket;
}

function pipeName(): string {
  return `\\\\.\\pipe\\flotilla-${fs.readFileSync(path).toString('hex', 0, fieldBytes)}`;
}

/** A listener that greets each connection. */
function listen() {
  const accepted: Socket[] = [];
  const server = listenPipe(path, (socket) => accepted.push(socket.end('hello')))!;
  onTestFinished(() => void server.close());
  return { server, accepted };
}

/** The listener closes, and another process takes the name of its pipe. That one echoes the caller's secret. */
function replaceByImpostor() {
  listen().server.close();
  const received: Buffer[] = [];
  const closed: Promise<unknown>[] = [];
  const impostor = createServer((socket) => {
    closed.push(new Promise((resolve) => socket.on('close', resolve)));
    socket.on('error', () => undefined).on('data', (bytes: Buffer) => received.push(bytes));
    socket.once('data', (secret: Buffer) => socket.write(secret));
  }).listen(pipeName());
  onTestFinished(() => void impostor.close());
  return { received, closed };
}

/** `connected`, or the code of the error. */
function outcomeOf(socket: Socket): Promise<unknown> {
  onTestFinished(() => void socket.destroy());
  return once(socket, 'connect').then(
    () => 'connected',
    (error: unknown) => (error as NodeJS.ErrnoException).code,
  );
}

it('connects a caller that can read the file', async () => {
  listen();
  const caller = dialWhileFileIsOpen();
  const [bytes] = (await once(caller, 'data')) as [Buffer];
  caller.destroy();
  expect(bytes.toString()).toBe('hello');
});

it('sends nothing to a caller without the secret', async () => {
  const { accepted } = listen();
  const received: Buffer[] = [];
  const caller = connect({ path: pipeName() }).on('data', (bytes: Buffer) => received.push(bytes));
  caller.write(Buffer.alloc(fieldBytes));
  await once(caller, 'close');
  expect([received, accepted]).toEqual([[], []]);
});

it("sends no data to an impostor, which lacks the listener's secret", async () => {
  const { received, closed } = replaceByImpostor();
  const caller = dialWhileFileIsOpen();
  caller.write('data');
  expect(await outcomeOf(caller)).toBe('ECONNREFUSED');
  await Promise.all(closed);
  expect(Buffer.concat(received)).toHaveLength(fieldBytes);
});

it('keeps the file open until the listener closes', () => {
  const open = vi.spyOn(fs, 'openSync');
  const { server } = listen();
  const file = open.mock.results[0]?.value as number;
  open.mockRestore();
  expect(fs.fstatSync(file).ino).toBe(fs.statSync(path).ino);
  server.close();
  expect(() => fs.fstatSync(file)).toThrow('EBADF');
});

it('does not dial the pipe of a file that no listener has open', async () => {
  const { received } = replaceByImpostor();
  expect(await outcomeOf(dialPipe(path))).toBe('ECONNREFUSED');
  expect(received).toEqual([]);
});
