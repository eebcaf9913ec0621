/** Accepted sockets share one read buffer where Node's internals allow it, and are read normally otherwise. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { readInPlace } from '../../../src/network/sockets/read-in-place.ts';
import { hideUserBuffers, socketPair } from './private-fields.ts';

/** Sends two messages one after the other, and ends the connection. `kept` is what their bytes hold by then. */
async function receive(accepted: Socket, client: Socket) {
  const texts: string[] = [];
  const kept: Buffer[] = [];
  const socket = readInPlace(accepted, (bytes) => {
    kept.push(bytes);
    if (texts.push(bytes.toString()) === 1) client.end('two');
  });
  client.resume().write('one');
  await once(socket, 'end');
  return { texts, replaced: socket !== accepted, kept: kept.map(String) };
}

const readNormally = { texts: ['one', 'two'], replaced: false, kept: ['one', 'two'] };

it('reads into one buffer, and the server still sees the connection close', async () => {
  const { accepted, client, close } = await socketPair();
  expect(await receive(accepted, client)).toEqual({ texts: ['one', 'two'], replaced: true, kept: ['two', 'two'] });
  await close();
});

it('falls back when handles cannot read into a given buffer', async () => {
  onTestFinished(await hideUserBuffers());
  const { accepted, client, close } = await socketPair();
  expect(await receive(accepted, client)).toEqual(readNormally);
  await close();
});

it('falls back when the socket has no handle', async () => {
  const { accepted, client, close } = await socketPair();
  const stream = Duplex.from({ readable: accepted, writable: accepted }) as Socket;
  expect(await receive(stream, client)).toEqual(readNormally);
  await close();
});

it.each([undefined, {}])('falls back when _server is %j', async (value) => {
  const { accepted, client, close } = await socketPair();
  const server: unknown = Reflect.get(accepted, '_server');
  Reflect.set(accepted, '_server', value);
  const received = receive(accepted, client);
  Reflect.set(accepted, '_server', server);
  expect(await received).toEqual(readNormally);
  await close();
});

it('leaves the handle of a TLS socket in place', async () => {
  // A pre-shared key needs no certificate.
  const psk = Buffer.alloc(32, 1);
  const options = { ciphers: 'PSK+HIGH', maxVersion: 'TLSv1.2' } as const;
  const server = createServer({ ...options, pskCallback: () => psk }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const client = connect({
    ...options,
    host: '127.0.0.1',
    port: (server.address() as AddressInfo).port,
    pskCallback: () => ({ psk, identity: 'test' }),
    checkServerIdentity: () => undefined,
  });
  const [accepted] = (await once(server, 'secureConnection')) as [TLSSocket];
  // Node leaves this unset on TLS sockets today, which alone would prevent the move.
  const before: unknown = Reflect.get(accepted, '_server');
  Reflect.set(accepted, '_server', server);
  const received = receive(accepted, client);
  Reflect.set(accepted, '_server', before);
  expect(await received).toEqual(readNormally);
});
