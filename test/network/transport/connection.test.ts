/** How a connection reports its end. It counts as refused only if every address of the peer refused it. */
import { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { PeerConnection, type ConnectionEnd } from '../../../src/network/transport/connection.ts';
import { quickConfig, systemClock } from './world.ts';

const refused = errorOf('ECONNREFUSED');
const unreachable = errorOf('EHOSTUNREACH');

it.each<readonly [string, Error, ConnectionEnd]>([
  ['refused', refused, { kind: 'nobody_listens', reason: 'ECONNREFUSED' }],
  ['refused at both', attempts(refused, refused), { kind: 'nobody_listens', reason: 'ECONNREFUSED' }],
  ['refused at one of two', attempts(refused, unreachable), { kind: 'lost', reason: 'ECONNREFUSED' }],
  ['reset', errorOf('ECONNRESET'), { kind: 'lost', reason: 'ECONNRESET' }],
])('%s', (_, error, end) => {
  const ends: ConnectionEnd[] = [];
  const socket = new Socket();
  const context = { config: quickConfig, clock: systemClock, sent: { messages: 0, writes: 0, bytes: 0 } };
  new PeerConnection(() => socket, context, { onFrame: () => undefined, onClosed: (closed) => ends.push(closed) });
  socket.emit('error', error);
  expect(ends).toEqual([end]);
});

function errorOf(code: string): Error {
  return Object.assign(new Error(code), { code });
}

/** As Node reports it when a name has several addresses: the code is that of the first. */
function attempts(...errors: readonly Error[]): Error {
  return Object.assign(new AggregateError(errors), { code: 'ECONNREFUSED' });
}
