/** Plays a process that cannot read the store's directory. It knows the names of the pipes, which anyone can list. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { open, startApplication } from './support.js';

const host = await startApplication('private');
await host.call('set', 'secret', 'genuine');
const file = `private/embedded/run/${JSON.parse(readFileSync('private/embedded/run/host.json', 'utf8')).socket}`;
const content = readFileSync(file);
const pipe = `\\\\.\\pipe\\flotilla-${content.toString('hex', 0, 32)}`;

async function responseTo(...parts) {
  const socket = connect(pipe);
  const chunks = [];
  socket.on('data', (chunk) => chunks.push(chunk)).on('error', () => undefined);
  socket.write(Buffer.concat(parts.map((part) => Buffer.from(part))));
  await new Promise((resolve) => socket.on('close', resolve));
  return Buffer.concat(chunks).toString('latin1');
}

const request = 'GET /v1/kv/secret HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n';
assert.equal(await responseTo(request), '');
assert.equal(await responseTo(Buffer.alloc(32), request), '');
assert.equal(await responseTo(content.subarray(0, 32), request), '');
// With the secret from the directory, the same request succeeds.
assert.match(await responseTo(content.subarray(32, 64), request), /genuine$/);

// The impostor takes the pipe's name after a kill. Holding the file, as a virus scanner may, makes stores dial it.
await host.kill();
const received = [];
const impostor = createServer((socket) => {
  const at = received.push(0) - 1;
  socket.on('error', () => undefined);
  socket.on('data', (chunk) => {
    received[at] += chunk.length;
    socket.write(Buffer.concat([chunk, Buffer.from('HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nforged')]));
  });
});
await once(impostor.listen(pipe), 'listening');
const held = openSync(file, 'r');
const store = await open('private', { shared: true });
assert.equal((await store.get('secret')).text(), 'genuine');
assert.deepEqual(new Set(received), new Set([32]));
closeSync(held);
impostor.close();
await store.close();

// An impostor that stays silent would pass for a frozen host, so the pipe of a file that is not held is never dialed.
const next = await startApplication('private');
const { socket: nextName } = JSON.parse(readFileSync('private/embedded/run/host.json', 'utf8'));
const nextPipe = `\\\\.\\pipe\\flotilla-${readFileSync(`private/embedded/run/${nextName}`).toString('hex', 0, 32)}`;
await next.kill();
const silent = createServer(() => assert.fail('a store has dialed the pipe of a dead host'));
await once(silent.listen(nextPipe), 'listening');
await (await open('private', { shared: true })).close();
silent.close();
