/** The steps of `record.js` that create the records of feature level 3. Each returns what the data test needs. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { load } from './builds.js';
import { until, untilSplit } from './record-level-2.js';
import { writeDeadlines } from './record-libraries.js';

/** Returns a function that issues a node's certificate and returns its `tls` settings. */
export async function issueCertificates(build, directory) {
  const { createCa, issueNodeCertificate } = await load(build, 'network/pki/certificates.js');
  const ca = await createCa();
  const file = (name, text) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const caFile = file('ca.pem', ca.cert);
  return async (nodeId) => {
    const { cert, key } = await issueNodeCertificate(ca, { nodeId, hosts: ['127.0.0.1'] });
    return { http: 'off', caFile, certFile: file(`${nodeId}.pem`, cert), keyFile: file(`${nodeId}.key`, key) };
  };
}

/** Revokes a certificate that no member uses, and that of n3. */
export async function revokeCertificates(store) {
  const { nodes } = await store.cluster.certificates();
  await store.cluster.revokeCertificate('ABCDEF');
  await store.cluster.revokeCertificate(nodes.find(({ nodeId }) => nodeId === 'n3').serial);
  await until(async () => (await store.cluster.certificates()).revoked.length === 2);
  return (await store.cluster.certificates()).revoked;
}

/**
 * A token of the `backup` role, one with a rate that has three secrets (replaced, overlapping and newest), and one with
 * a limit of its own.
 */
export async function createTokens(store) {
  await store.auth.putRole('limited', { read: ['app/'], rate: 500 });
  const backup = (await store.auth.createToken({ name: 'backup', roles: ['backup'] })).token;
  const replaced = (await store.auth.createToken({ name: 'rotated', roles: ['limited'] })).token;
  const overlapping = (await store.auth.rotateToken(replaced, { overlap: 0 })).token;
  const rotated = (await store.auth.rotateToken(overlapping, { overlap: '3000d' })).token;
  const slowed = await store.auth.createToken({ name: 'slowed', roles: ['limited'] });
  await store.auth.limitToken(slowed.id, 200);
  return { backup, replaced, overlapping, rotated, slowed: slowed.token };
}

/** Writes `embedded.tar.gz`. The store splits, and is opened twice, so that its data lies in tables and in the logs. */
export async function recordEmbedded(build, out) {
  const { open } = await load(build, 'embedded/open.js');
  const parent = mkdtempSync(join(tmpdir(), 'flotilla-release-'));
  const entries = [];
  for (const run of ['first', 'second']) {
    const store = await open(join(parent, 'embedded'));
    await store.set(Buffer.from([0, 255, ...Buffer.from(run)]), Buffer.from([255, 0, 254]));
    await store.setJson(`${run}/json`, { run });
    await store.set(`${run}/ttl`, 'expires', { ttl: '3000d' });
    await store.increment(`${run}/counter`, 42);
    await store.set(`${run}/deleted`, 'gone');
    await store.txn({
      then: [
        { op: 'delete', key: `${run}/deleted` },
        { op: 'put', key: `${run}/transaction`, value: run },
      ],
    });
    if (run === 'first') {
      await writeDeadlines(store);
      await store.cluster.splitPartition(1);
      await untilSplit(store, 2);
    }
    if (run === 'second') for await (const item of store.scan({ metadata: true })) entries.push(describeItem(item));
    await store.close();
  }
  execFileSync('tar', ['--numeric-owner', '-czf', join(out, 'embedded.tar.gz'), '-C', parent, 'embedded']);
  rmSync(parent, { recursive: true });
  return entries;
}

export function describeItem({ key, value, etag, expiresAt, metadata }) {
  const [keyHex, valueHex] = [key, value].map((data) => Buffer.from(data).toString('hex'));
  return { key: keyHex, value: valueHex, etag, contentType: metadata.contentType, expires: expiresAt !== undefined };
}
