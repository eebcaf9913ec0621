/** Loading a node's TLS files. Loading includes a handshake, so files that load also work between nodes. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:https';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createTransport } from '../../../src/client/http/tls.ts';
import { createHttpsAgent } from '../../../src/network/sockets/dial.ts';
import { listen } from '../../../src/network/sockets/listen.ts';
import { TlsFileError } from '../../../src/network/sockets/pem-files.ts';
import { buildCredentials } from '../../../src/network/sockets/tls-credentials.ts';
import { createCa, dayMs } from '../../../src/network/pki/certificates.ts';
import type { Clock } from '../../../src/base/clock.ts';
import { shaped, type Shape } from './certificate-shapes.ts';
import { issue, openCertificates, pathsIn, temporaryDirectory, warningLog, writePem, type Pem } from './pki.ts';
import { skipWithout } from '../../system.ts';

const [ca, otherCa] = await Promise.all([createCa(), createCa()]);
const [good, renewed] = await Promise.all([issue(ca, 'n1'), issue(ca, 'n1')]);
const root = await shaped({ subject: 'CN=root', isCa: true });
const inDays = (days: number): Date => new Date(Math.floor(Date.now() / 1000) * 1000 + days * dayMs);
const middleExpiry = inDays(30);
const middle = await shaped({ subject: 'CN=middle', isCa: true, issuer: root, notAfter: middleExpiry });
const signed = async (shape: Partial<Shape>) => ({
  ...(await shaped({ subject: 'CN=n1', issuer: root, ...shape })),
  ca: root.cert,
});
const rsa = await signed({ rsaBits: 2048 });
const belowMiddle = await signed({ issuer: middle });
const serialOf = (cert: string): string => new X509Certificate(cert).serialNumber;
const exported = (key: string, type: 'pkcs1' | 'sec1' | 'pkcs8', encryption = {}): string =>
  createPrivateKey(key).export({ type, format: 'pem', ...encryption });
const eachFile = (change: (text: string) => string | Buffer): Pem => ({
  cert: change(good.cert),
  key: change(good.key),
  ca: change(good.ca),
});

it.each<[string, Pem]>([
  ['an RSA key in PKCS #8', rsa],
  ['an RSA key in PKCS #1', { ...rsa, key: exported(rsa.key, 'pkcs1') }],
  ['an EC key in SEC 1', { ...good, key: exported(good.key, 'sec1') }],
  ['an empty subject', await signed({ subject: '', dnsNames: ['db', 'n1'], usages: ['serverAuth', 'clientAuth'] })],
  ['several common names', await signed({ subject: 'CN=db, CN=n1' })],
  ['an intermediate after the certificate', { ...belowMiddle, cert: belowMiddle.cert + middle.cert }],
  ['a whole chain in reverse', { ...belowMiddle, cert: root.cert + middle.cert + belowMiddle.cert }],
  ['an intermediate in the CA file', { ...belowMiddle, ca: middle.cert + root.cert }],
  ['an intermediate as the only CA', { ...belowMiddle, ca: middle.cert }],
  ['a bundle of CAs', { ...good, ca: otherCa.cert + ca.cert }],
  ['key and certificate in one file', { ...good, cert: good.key + good.cert, key: good.cert + good.key }],
  ['CRLF', eachFile((text) => text.replaceAll('\n', '\r\n'))],
  ['a byte order mark', eachFile((text) => `\ufeff${text}`)],
  ['UTF-16', eachFile((text) => Buffer.from(`\ufeff${text}`, 'utf16le'))],
  ['indentation and comments', eachFile((text) => `Bag Attributes\n${text.replaceAll(/^/gm, '  ')}\n# end`)],
  ['files joined without a newline', { ...good, ca: otherCa.cert.trim() + ca.cert.trim() }],
])('accepts %s', async (_, pem) => {
  const { current } = await openCertificates('n1', writePem(pem));
  expect(current.certificate.checkPrivateKey(createPrivateKey(current.pem.key))).toBe(true);
});

const passphrase = { cipher: 'aes-128-cbc', passphrase: 'secret' };
const expiredMiddle = await shaped({ subject: 'CN=old', isCa: true, issuer: root, notAfter: inDays(-0.5) });
const belowExpired = await signed({ issuer: expiredMiddle });
const sibling = await signed({ subject: 'CN=n2' });
const forged = await signed({ issuer: sibling });

it.each<[string, Pem, RegExp]>([
  ['another key', { ...good, key: renewed.key }, /^tls.keyFile \S+: the key does not match the certificate/],
  ['a key of another type', { ...good, key: rsa.key }, /the key does not match/],
  [
    'another node id',
    await issue(ca, 'n2'),
    /^tls.certFile \S+: the certificate is not for node n1: it names \["n2"\]/,
  ],
  ['a wildcard', await signed({ subject: 'CN=*', dnsNames: ['*', 'n*'] }), /not for node n1/],
  ['a name that poses as two', await signed({ subject: '', dnsNames: ['x, DNS:n1'] }), /not for node n1/],
  ['the id in another attribute', await signed({ subject: 'CN=x, O=n1' }), /not for node n1/],
  ['an expired certificate', await issue(ca, 'n1', { notAfter: inDays(-0.5) }), /the certificate expired at 20/],
  ['a future certificate', await issue(ca, 'n1', { notBefore: inDays(1) }), /not valid before 20.*Check the clock/],
  ['another CA', { ...good, ca: otherCa.cert }, /not signed by a CA in \S+ca.crt/],
  ['a missing intermediate', belowMiddle, /not signed by a CA.*append any intermediates/],
  ["the root's other certificates if the CA is an intermediate", { ...rsa, ca: middle.cert }, /not signed by a CA/],
  ['an expired intermediate', { ...belowExpired, cert: belowExpired.cert + expiredMiddle.cert }, /has expired/],
  ['a certificate that a node signed', { ...forged, cert: forged.cert + sibling.cert }, /issuers must be CAs/],
  ['no clientAuth', await signed({ usages: ['serverAuth'] }), /lacks the extended key usage clientAuth/],
  ['no serverAuth', await signed({ usages: ['clientAuth'] }), /lacks the extended key usage serverAuth/],
  ['no digitalSignature', await signed({ keyUsage: 'cRLSign' }), /needs digitalSignature/],
  ['a short key', await signed({ rsaBits: 512 }), /key too small/],
  ['an encrypted PKCS #8 key', { ...good, key: exported(good.key, 'pkcs8', passphrase) }, /has a passphrase/],
  ['an encrypted SEC 1 key', { ...good, key: exported(good.key, 'sec1', passphrase) }, /has a passphrase/],
  ['swapped files', { ...good, cert: good.key, key: good.cert }, /^tls.certFile \S+: found no certificate/],
  ['DER', { ...good, cert: new X509Certificate(good.cert).raw }, /expected PEM text/],
  ['UTF-16 without a byte order mark', eachFile((text) => Buffer.from(text, 'utf16le')), /byte order mark/],
  ['an empty key file', { ...good, key: '' }, /^tls.keyFile \S+: found no private key/],
  ['an empty CA file', { ...good, ca: '' }, /^tls.caFile \S+: found no certificate/],
  [
    'a truncated bundle',
    { ...good, ca: ca.cert + otherCa.cert.slice(0, 200) },
    /^tls.caFile \S+: the file is incomplete/,
  ],
  ['a corrupt key', { ...good, key: good.key.replace(/\n.{8}/, '\n') }, /the key is corrupt/],
  ['a huge file', { ...good, ca: Buffer.alloc(1024 * 1024 + 1) }, /at most 1048576 bytes/],
])('refuses %s, without quoting a key', async (_, pem, message) => {
  const error: unknown = await openCertificates('n1', writePem(pem)).catch((reason: unknown) => reason);
  expect(error).toBeInstanceOf(TlsFileError);
  expect((error as Error).message).toMatch(message);
  const lines = `${pem.key.toString()}\n${pem.cert.toString()}`.split('\n').filter((line) => line.length > 20);
  expect(lines.filter((line) => String(error).includes(line))).toEqual([]);
});

it('names a file that is missing or is a directory', async () => {
  const paths = writePem(good);
  rmSync(paths.keyFile);
  await expect(openCertificates('n1', paths)).rejects.toThrow(`tls.keyFile ${paths.keyFile}: the file does not exist`);
  mkdirSync(paths.keyFile);
  await expect(openCertificates('n1', paths)).rejects.toThrow('expected a regular file');
});

it('loads a file that is cut or changed anywhere, or reports it as a file error', async () => {
  const file = (text: string) => ({ setting: 'setting', path: 'path', text });
  for (const name of ['cert', 'key', 'ca'] as const) {
    const text = good[name];
    for (let at = 0; at < text.length; at += 13) {
      const changed = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1);
      for (const variant of [text.slice(0, at), changed]) {
        const files = { cert: file(good.cert), key: file(good.key), ca: file(good.ca), [name]: file(variant) };
        await buildCredentials(files, { nodeId: 'n1', nowMs: Date.now() }).catch((error: unknown) => {
          expect(error, `${name} at ${at}`).toBeInstanceOf(TlsFileError);
        });
      }
    }
  }
});

it('needs only a server certificate when peers use no TLS, and warns if it lacks the advertised host', async () => {
  const { certFile, keyFile } = writePem(await signed({ subject: 'CN=db.example.com', usages: ['serverAuth'] }));
  const { logger, warnings } = warningLog();
  const certificates = await openCertificates('n1', { certFile, keyFile, peer: 'off' }, { logger });
  expect(certificates.readings().expiresAt.ca).toBeUndefined();
  expect(warnings).toEqual([expect.stringContaining('clients will reject the TLS certificate at 127.0.0.1')]);
});

it('lets the client and the doctor trust an intermediate without its root', async () => {
  const { cert, key } = await signed({ issuer: middle, dnsNames: ['db', 'localhost'] });
  const server = createServer({ cert, key }, (_, response) => response.end());
  const port = await listen(server, { host: '127.0.0.1', port: 0 });
  onTestFinished(() => void server.close());
  const transport = createTransport(true, [middle.cert]);
  const socket = transport.dial({ host: 'localhost', port }, () => undefined);
  await once(socket, 'secureConnect');
  socket.destroy();
  const agent = createHttpsAgent([middle.cert]);
  const [response] = (await once(get({ host: '127.0.0.1', port, servername: 'db', agent }), 'response')) as unknown[];
  expect(response).toMatchObject({ statusCode: 200 });
  agent.destroy();
});

it('makes the doctor refuse a trusted certificate for another host', async () => {
  const { cert, key } = await signed({ issuer: middle, dnsNames: ['db'] });
  const server = createServer({ cert, key }, (_, response) => response.end());
  const port = await listen(server, { host: '127.0.0.1', port: 0 });
  const agent = createHttpsAgent([middle.cert]);
  onTestFinished(() => {
    agent.destroy();
    server.close();
  });
  const responded = once(get({ host: '127.0.0.1', port, servername: 'other', agent }), 'response');
  await expect(responded).rejects.toMatchObject({ code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
});

describe('while a node runs', () => {
  /** `check` advances the clock, runs the periodic check and waits for its end. */
  async function open(paths = writePem(good)) {
    let nowMs = Date.now();
    let due = (): void => undefined;
    let onScheduled = (): void => undefined;
    const clock: Clock = {
      monotonicMs: () => nowMs,
      wallMs: () => nowMs,
      after: (_, callback) => {
        due = callback;
        onScheduled();
        return () => undefined;
      },
    };
    const { logger, warnings } = warningLog();
    const certificates = await openCertificates('n1', paths, { clock, logger });
    const check = (afterMs = 0): Promise<void> =>
      new Promise((resolve) => {
        nowMs += afterMs;
        onScheduled = resolve;
        due();
      });
    return { certificates, paths, warnings, check, serial: () => certificates.current.certificate.serialNumber };
  }

  it('keeps the old pair until both new files are complete, and warns once per problem', async () => {
    const { certificates, paths, warnings, check, serial } = await open();
    const before = certificates.current;
    const steps = [
      () => undefined,
      () => rmSync(paths.certFile),
      () => writeFileSync(paths.certFile, renewed.cert.slice(0, 300)),
      () => writeFileSync(paths.certFile, renewed.cert),
    ];
    for (const step of steps) {
      step();
      await check();
      await check();
      expect(certificates.current).toBe(before);
    }
    const problems = [/does not exist/, /incomplete/, /does not match/];
    expect(warnings).toEqual(problems.map((problem): unknown => expect.stringMatching(problem)));
    expect(certificates.readings().reloadFailed).toBe(true);
    writeFileSync(paths.keyFile, renewed.key);
    await check();
    expect(serial()).toBe(serialOf(renewed.cert));
    expect(certificates.readings().reloadFailed).toBe(false);
  });

  it('keeps a CA file that would no longer trust this node from taking effect', async () => {
    const { certificates, paths, warnings, check } = await open();
    const before = certificates.current;
    writeFileSync(paths.caFile, otherCa.cert);
    await check();
    expect(certificates.current).toBe(before);
    expect(warnings).toEqual([expect.stringContaining('not signed by a CA')]);
  });

  it('follows the symbolic links of a Kubernetes secret', async () => {
    skipWithout('symbolic links');
    const mount = temporaryDirectory();
    const publish = (version: string, pem: Pem): void => {
      mkdirSync(join(mount, version));
      writePem(pem, pathsIn(join(mount, version)));
      symlinkSync(version, join(mount, '..data_tmp'));
      renameSync(join(mount, '..data_tmp'), join(mount, '..data'));
    };
    publish('..1', good);
    for (const name of ['tls.crt', 'tls.key', 'ca.crt']) symlinkSync(join('..data', name), join(mount, name));
    const { check, serial, warnings } = await open(pathsIn(mount));
    publish('..2', renewed);
    rmSync(join(mount, '..1'), { recursive: true });
    await check();
    expect(serial()).toBe(serialOf(renewed.cert));
    expect(warnings).toEqual([]);
  });

  it('warns hourly before and after the certificate expires', async () => {
    const { warnings, check } = await open(writePem(await issue(ca, 'n1', { notAfter: inDays(100) })));
    await check(85 * dayMs);
    expect(warnings).toEqual([]);
    await check(2 * dayMs);
    await check(60_000);
    expect(warnings).toEqual([expect.stringContaining("this node's TLS certificate expires at")]);
    await check(3_600_000);
    expect(warnings).toHaveLength(2);
    await check(14 * dayMs);
    expect(warnings[2]).toContain('expired at');
  });

  it('warns of a short-lived certificate only in the last quarter of its life', async () => {
    const { warnings, check } = await open(writePem(await issue(ca, 'n1', { notAfter: inDays(3) })));
    await check(1.9 * dayMs);
    expect(warnings).toEqual([]);
    await check(0.2 * dayMs);
    expect(warnings).toHaveLength(1);
  });

  it('reports the first issuer to expire', async () => {
    const { cert, key } = await signed({ issuer: middle });
    const { certificates, warnings, check } = await open(writePem({ cert: cert + middle.cert, key, ca: root.cert }));
    expect(certificates.readings().expiresAt.ca).toBe(middleExpiry.getTime());
    await check(25 * dayMs);
    expect(warnings.at(-1)).toContain(`a CA certificate in this node's chain expires at ${middleExpiry.toISOString()}`);
  });
});
