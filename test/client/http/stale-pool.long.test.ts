/** Pooled connections that a NAT or a load balancer has forgotten, by dropping or by resetting what arrives on them. */
import { connect as dial, createServer, type AddressInfo, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import { bookmark, ok, startStub, watched, written, type StubResponse } from '../support/stub-node.ts';

const ca = await createCa();
const certificate = await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['127.0.0.1'] });
const poolSize = 12;

/** A store whose pools for keys and for other routes are full. `forget` returns the forgotten connections in use. */
async function started(scheme: 'http' | 'https') {
  let held: (() => void)[] | undefined = [];
  const node = await startStub(
    ({ url }) => {
      if (url.pathname === '/v1/watch') return watched([bookmark('c')]);
      const { status, headers, body }: StubResponse =
        url.pathname === '/v1/cluster/operations'
          ? ok({ operations: [], partitioning: { splits: [] }, waiting: [] })
          : written;
      return (response) => {
        const respond = (): void => void response.writeHead(status, headers).end(body);
        if (held === undefined || url.pathname === '/v1/sessions') respond();
        else if (held.push(respond) === 2 * poolSize) for (const one of held) one();
      };
    },
    scheme === 'https' ? { tls: certificate } : {},
  );
  const pairs: [Socket, Socket][] = [];
  const relay = createServer((near) => {
    const far = dial(Number(new URL(node.url).port), '127.0.0.1');
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far).pipe(near);
    pairs.push([near, far]);
  });
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
  const url = `${scheme}://127.0.0.1:${(relay.address() as AddressInfo).port}`;
  const store = connect(url, {
    autoBatch: false,
    timeoutMs: 60_000,
    ...(scheme === 'https' && { tls: { ca: ca.cert } }),
  });
  onTestFinished(async () => {
    await store.close();
    for (const socket of pairs.flat()) socket.destroy();
    relay.close();
    await node.close();
  });
  await Promise.all(Array.from({ length: poolSize }, () => [store.set('k', 'v'), store.cluster.operations()]).flat());
  held = undefined;
  const forget = (how: 'drop' | 'reset'): ReadonlySet<Socket> => {
    const used = new Set<Socket>();
    for (const [near, far] of pairs) {
      near.unpipe(far);
      far.unpipe(near);
      near.on('data', (data) => {
        // A TLS connection is closed with a record of 24 bytes.
        if (data.length > 30) used.add(near);
        if (how === 'reset') near.resetAndDestroy();
      });
      near.resume();
    }
    return used;
  };
  return { store, forget };
}

it.each([
  ['http', 'drop'],
  ['https', 'drop'],
  ['http', 'reset'],
  ['https', 'reset'],
] as const)('%s, %s: one request meets a forgotten connection, and no call fails', async (scheme, how) => {
  const { store, forget } = await started(scheme);
  const used = forget(how);
  for (let n = 0; n < 3; n += 1) await store.set('k', 'v', { timeoutMs: 6000 });
  await store.cluster.operations();
  expect(used.size).toBe(1);
});

it('concurrent calls that all meet forgotten connections succeed', async () => {
  const { store, forget } = await started('http');
  forget('drop');
  await Promise.all(Array.from({ length: poolSize }, () => store.set('k', 'v', { timeoutMs: 6000 })));
});

it("a watch's identity check meets one forgotten connection", async () => {
  const { store, forget } = await started('http');
  const used = forget('drop');
  expect(await store.watchCursor({ timeoutMs: 8000 })).toBe('c');
  expect(used.size).toBe(1);
});
