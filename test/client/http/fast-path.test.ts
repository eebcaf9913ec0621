/** The client keeps its everyday requests on connections that a node never has to hand to Node's parser. */
import { once } from 'node:events';
import { connect as dial, createServer, type AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { PlainRequests } from '../../../src/server/http/server/plain-request.ts';
import { startFront } from '../../server/http/start-front.ts';

it('sends its everyday requests on one connection, in a form that the fast path reads', async () => {
  const front = await startFront();
  const connections: (string | undefined)[][] = [];
  const relay = createServer((near) => {
    const far = dial(Number(new URL(front.baseUrl).port), '127.0.0.1');
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
    const [parser, read] = [new PlainRequests({ headerBytesMax: 16_384 }), [] as (string | undefined)[]];
    connections.push(read);
    near.on('data', (chunk: Buffer) => {
      const request = parser.read(chunk);
      read.push(request && `${request.method} ${request.url?.split('?')[0]}`);
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const store = connect(`http://127.0.0.1:${(relay.address() as AddressInfo).port}`, { autoBatch: false });
  onTestFinished(async () => {
    await store.close();
    relay.close();
    await front.close();
  });

  await store.set('a', 'v');
  await store.txn({ then: [{ op: 'put', key: 'b', value: 'v' }] });
  await store.txn({ then: [{ op: 'put', key: 'large', value: 'v'.repeat(100_000) }] });
  await store.deletePrefix('large');
  const keys: unknown[] = [];
  for await (const { key } of store.scan()) keys.push(key);
  expect(keys).toEqual(['a', 'b']);
  await store.get('a');
  expect(await store.count()).toBe(2);
  const { id } = await store.leases.grant();
  await store.leases.keepAlive(id);
  expect(await store.leases.revoke(id)).toEqual({ revoked: true });
  expect(connections).toContainEqual([
    ...['PUT /v1/kv/a', 'POST /v1/txn', 'DELETE /v1/kv', 'GET /v1/kv', 'GET /v1/kv/a', 'GET /v1/count'],
    ...['POST /v1/leases', `POST /v1/leases/${id}/keepalive`, `DELETE /v1/leases/${id}`],
  ]);
});
