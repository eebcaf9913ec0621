/** Watches, backups and restores have connections of their own, which the store opens like those of its other calls. */
import { gzipSync } from 'node:zlib';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.ts';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import { all } from '../support/intercepted.ts';
import { replaceAgents } from '../support/replaced-agents.ts';
import { backedUp, backupFile, bookmark, ok, put, startStub, watched, type Script } from '../support/stub-node.ts';

async function start(script: Script, isTls = false) {
  const ca = isTls ? await createCa() : undefined;
  const tls = ca && (await issueNodeCertificate(ca, { nodeId: 'n1', hosts: ['127.0.0.1'] }));
  const node = await startStub(script, tls && { tls });
  const store = connect(node.url, { timeoutMs: 30_000, tls: ca && { ca: ca.cert } });
  onTestFinished(() => Promise.all([store.close(), node.close()]).then());
  return { node, store };
}

describe.each([false, true])('while a library replaces the agents of node:http, with TLS %s', (isTls) => {
  it('a watch, a backup and a restore reach the node', async () => {
    replaceAgents();
    const { store } = await start(({ url, body }) => {
      if (url.pathname === '/v1/watch') return watched([bookmark('c1'), put('k', 'v', 'c2')]);
      return url.pathname === '/v1/restore' ? ok({ createdAt: 0, keys: body.length }) : backedUp;
    }, isTls);
    expect((await store.watch()[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'k' });
    expect(Buffer.concat(await all(store.backup()))).toEqual(backupFile);
    expect(await store.restore(Buffer.alloc(200_000))).toMatchObject({ keys: 200_000 });
  });
});

it('an empty chunk does not end an upload', async () => {
  const { store, node } = await start(() => ok({ createdAt: 0 }));
  await store.restore(['a', '', 'b'].map((text) => Buffer.from(text)));
  expect(node.requests.map(({ body }) => body)).toEqual(['ab']);
});

it('a backup that ends before its last chunk is incomplete', async () => {
  const { store } = await start(() => (response) => {
    response
      .writeHead(200, { 'Flotilla-Node': 'stub' })
      .write(backupFile.subarray(0, 15), () => response.socket?.end());
  });
  await expect(all(store.backup())).rejects.toMatchObject({ code: 'backup_failed' });
});

it('a slow reader of a backup holds back the node', async () => {
  // Gzip files can be concatenated.
  const chunk = gzipSync(Buffer.alloc(2 ** 16), { level: 0 });
  const total = 1024 * chunk.length;
  let sent = 0;
  const { store } = await start(({ url }) => (response) => {
    response.writeHead(200, { 'Flotilla-Node': 'stub' });
    if (url.pathname !== '/v1/backup') return void response.end();
    const send = (): void => {
      while (sent < total) {
        sent += chunk.length;
        if (!response.write(chunk)) return;
      }
      response.end();
    };
    response.on('drain', send);
    send();
  });
  let received = 0;
  let aheadMax = 0;
  for await (const bytes of store.backup()) {
    // The reader waits until the node has stopped sending.
    for (let before = -1; received === 0 && before !== sent;) {
      before = sent;
      await store.confirmBackup();
    }
    received += bytes.length;
    aheadMax = Math.max(aheadMax, sent - received);
  }
  expect(received).toBe(total);
  expect(aheadMax).toBeLessThan(total / 2);
});
