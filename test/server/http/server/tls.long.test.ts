/** TLS on the client port. */
import { randomBytes, X509Certificate } from 'node:crypto';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLogger } from '../../../../src/base/logger.ts';
import { defaults, type LimitsConfig, type TlsConfig } from '../../../../src/config/config.ts';
import { startWaitingServer } from '../../../../src/server/http/server/waiting-server.ts';
import { createCa } from '../../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../../src/core/ports/ids.ts';
import { freePorts } from '../../../../src/testing/ports.ts';
import { issue, openCertificates, writePem } from '../../../network/sockets/pki.ts';
import { expectProblem } from '../expect-response.ts';
import { onePartition, oneTerm } from '../fake-node.ts';
import { RawConnection, send, type Answer } from '../http-client.ts';
import { frontConfig, startFront } from '../start-front.ts';

const ca = await createCa();
const pem = await issue(ca, 'n1');
const patiently = { timeout: 60_000, interval: 5 };

async function start(changes: Partial<TlsConfig>, limits: Partial<LimitsConfig> = {}) {
  const paths = writePem(pem);
  const certificates = await openCertificates('n1', paths);
  const front = await startFront({ config: { tls: { ...defaults.tls, ...changes } }, limits, certificates });
  onTestFinished(() => front.close());
  const open = (scheme = 'https'): Promise<RawConnection> =>
    scheme === 'https' ? RawConnection.openTls(front.baseUrl, { ca: ca.cert }) : RawConnection.open(front.baseUrl);
  return { ...front, paths, open };
}

const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: h\r\n\r\n`;
const put = (path: string, value: string): string =>
  `PUT ${path} HTTP/1.1\r\nHost: h\r\nContent-Length: ${value.length}\r\n\r\n${value}`;

function ask(connection: RawConnection, request: string): Promise<Answer | undefined> {
  connection.write(request);
  return connection.answer();
}

/** The requests whose headers Node's parser has read since this call. */
function parsedRequests(): IncomingMessage[] {
  const requests: IncomingMessage[] = [];
  const note = (message: unknown): void => void requests.push((message as { request: IncomingMessage }).request);
  subscribe('http.server.request.start', note);
  onTestFinished(() => void unsubscribe('http.server.request.start', note));
  return requests;
}

describe.each([true, false])('with the fast path %s', (fastPath) => {
  describe.each([
    ['required', 'https'],
    ['optional', 'https'],
    ['optional', 'http'],
  ] as const)('and TLS %s, a client of %s', (http, scheme) => {
    it('reads and writes keys, and then uses other routes on the same connection', async () => {
      const connection = await (await start({ http }, { fastPath })).open(scheme);
      expect((await ask(connection, put('/v1/kv/a', 'one')))?.status).toBe(201);
      expect((await ask(connection, get('/v1/kv/a')))?.body.toString()).toBe('one');
      expect((await ask(connection, get('/livez')))?.status).toBe(200);
      expect((await ask(connection, get('/v1/kv/a')))?.body.toString()).toBe('one');
    });

    it('gets a page under any host name only over TLS, which rules out DNS rebinding', async () => {
      const connection = await (await start({ http }, { fastPath })).open(scheme);
      const request = 'GET /v1/kv/a HTTP/1.1\r\nHost: proxy.test\r\nSec-Fetch-Site: same-origin\r\n\r\n';
      expect((await ask(connection, request))?.status).toBe(scheme === 'https' ? 404 : 403);
    });

    it('pipelines values that span many TLS records, and half-closes', async () => {
      const connection = await (await start({ http }, { fastPath })).open(scheme);
      const values = [1, 40_000, 5, 700_000, 16_384].map((bytes) => randomBytes(bytes).toString('hex').slice(bytes));
      for (const value of values) connection.write(put('/v1/kv/a', value));
      connection.socket.end(get('/v1/kv/a').repeat(2));
      for (const _ of values) expect((await connection.answer())?.status).toBeLessThan(300);
      expect((await connection.answer())?.body.toString()).toBe(values.at(-1));
      expect((await connection.answer())?.body.toString()).toBe(values.at(-1));
      await connection.closed();
    });

    it.each(['http://n2:7002', 'https://n2:7002'])('keeps its scheme when a member is stored as %s', async (stored) => {
      const { node, open } = await start({ http }, { fastPath });
      const hint = { nodeId: 'n2' as NodeId, term: oneTerm };
      node.answerNext(() => ({ type: 'not_leader', partition: onePartition, hint, http: stored }));
      const status = await node.clusterStatus();
      const nodes = status.nodes.map((member) => ({ ...member, http: stored }));
      vi.spyOn(node, 'clusterStatus').mockResolvedValue({ ...status, nodes });
      const connection = await open(scheme);
      expect((await ask(connection, get('/v1/kv/a')))?.headers.location).toBe(`${scheme}://n2:7002/v1/kv/a`);
      for (const path of ['/v1/cluster', '/dashboard']) {
        expect((await ask(connection, get(path)))?.body.toString()).toContain(`"http":"${scheme}://n2:7002"`);
      }
    });
  });

  it('plain HTTP on a TLS-only port gets an error, and neither reads nor writes', async () => {
    const { baseUrl, node } = await start({ http: 'required' }, { fastPath });
    expectProblem(await send(baseUrl, { path: '/v1/kv/a' }), 'tls_required');
    const refused = await send(baseUrl, { method: 'PUT', path: '/v1/kv/a', body: Buffer.alloc(500_000) });
    expect(expectProblem(refused, 'tls_required').detail).toContain('https://');
    expect(node.seen).toEqual([]);
  });

  it('keeps the order of TLS records that arrive while an earlier request is running', async () => {
    const { node, open } = await start({ http: 'required' }, { fastPath });
    const connection = await open();
    let release = (): void => undefined;
    node.answerNext((_, store) => new Promise((resolve) => (release = () => resolve(store()))));
    connection.write(put('/v1/kv/a', 'first'));
    await vi.waitFor(() => expect(node.seen).toHaveLength(1), patiently);
    const value = randomBytes(300_000).toString('hex');
    connection.write(put('/v1/kv/a', value) + get('/v1/kv/a'));
    // A round trip on another connection gives the server time to read ahead.
    await ask(await open(), get('/livez'));
    release();
    expect([(await connection.answer())?.status, (await connection.answer())?.status]).toEqual([201, 200]);
    expect((await connection.answer())?.body.toString()).toBe(value);
  });

  it('serves a request of several TLS records that arrives while earlier responses are unsent', async () => {
    const connection = await (await start({ http: 'required' }, { fastPath })).open();
    const requests = parsedRequests();
    await ask(connection, put('/v1/kv/a', 'a'.repeat(1_000_000)));
    // These responses exceed the kernel's buffers, so Node pauses its parser after the next request's headers.
    const reads = 15;
    connection.socket.pause();
    connection.write(get('/v1/kv/a').repeat(reads));
    await vi.waitFor(() => expect(requests[1]?.socket.writableNeedDrain).toBe(true), patiently);
    // The records are small, so that one read of the server returns several.
    (connection.socket as TLSSocket).setMaxSendFragment(512);
    const value = randomBytes(2000).toString('hex');
    connection.write(put('/v1/kv/b', value));
    await vi.waitFor(() => expect(requests).toHaveLength(reads + 2), patiently);
    connection.socket.resume();
    for (let read = 0; read < reads; read += 1) expect((await connection.answer())?.status).toBe(200);
    expect((await connection.answer())?.status).toBe(201);
    expect((await ask(connection, get('/v1/kv/b')))?.body.toString()).toBe(value);
  });

  it('a corrupt TLS record closes the connection', async () => {
    const limits = { fastPath, headersTimeoutMs: 600_000, receiveTimeoutMs: 600_000 };
    const { baseUrl, server } = await start({ http: 'required' }, limits);
    const raw = connect(Number(new URL(baseUrl).port), '127.0.0.1').on('error', () => undefined);
    const { duplex, inject } = tap(raw);
    await once(
      connectTls({ socket: duplex, ca: ca.cert, host: '127.0.0.1' }).on('error', () => undefined),
      'secureConnect',
    );
    await vi.waitFor(() => expect(server.connections()).toBe(1), patiently);
    inject(Buffer.concat([Buffer.from([0x17, 3, 3, 0, 32]), Buffer.alloc(32)]));
    await vi.waitFor(() => expect(server.connections()).toBe(0), patiently);
  });
});

/** Lets a test write to a socket underneath its TLS. */
function tap(raw: Socket): { readonly duplex: Duplex; readonly inject: (bytes: Buffer) => void } {
  const duplex = new Duplex({ read: () => undefined, write: (chunk: Buffer, _, done) => raw.write(chunk, done) });
  raw.on('data', (chunk) => duplex.push(chunk));
  return { duplex, inject: (bytes) => raw.write(bytes) };
}

it('serves TLS 1.2 and refuses older versions', async () => {
  const { baseUrl } = await start({ http: 'required' });
  const connection = await RawConnection.openTls(baseUrl, { ca: ca.cert, maxVersion: 'TLSv1.2' });
  expect((await ask(connection, get('/livez')))?.status).toBe(200);
  const old = { ca: ca.cert, minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
  await expect(RawConnection.openTls(baseUrl, old)).rejects.toThrow(/alert protocol version/);
});

it('presents a renewed certificate to new connections, and keeps the open ones', async () => {
  const { open, paths } = await start({ http: 'required' });
  const before = await open();
  const renewed = await issue(ca, 'n1');
  writePem(renewed, paths);
  await vi.waitFor(async () => {
    const { serialNumber } = ((await open()).socket as TLSSocket).getPeerCertificate();
    expect(serialNumber).toBe(new X509Certificate(renewed.cert).serialNumber);
  }, patiently);
  expect((await ask(before, get('/livez')))?.status).toBe(200);
});

it('reports the expiry of its certificates and the remaining plaintext clients', async () => {
  const { open } = await start({ http: 'optional' });
  await ask(await open('http'), get('/livez'));
  const lines = (await ask(await open(), get('/metrics')))?.body.toString().split('\n');
  const expiry = (cert: string): number => Date.parse(new X509Certificate(cert).validTo) / 1000;
  expect(lines?.filter((line) => /^flotilla_(tls|http_plaintext)/.test(line))).toEqual([
    'flotilla_http_plaintext_connections 1',
    `flotilla_tls_certificate_expiry_timestamp_seconds{certificate="node"} ${expiry(pem.cert)}`,
    `flotilla_tls_certificate_expiry_timestamp_seconds{certificate="ca"} ${expiry(ca.cert)}`,
    'flotilla_tls_reload_failed 0',
  ]);
});

describe('connections without a handshake', () => {
  it.each(['', '\x16\x03\x01'])('time out after sending %j', async (bytes) => {
    const connection = await (await start({ http: 'required', handshakeTimeoutMs: 30 })).open('http');
    connection.write(bytes);
    expect(await connection.answer()).toBeUndefined();
  });

  it('make way for new ones', async () => {
    const { open } = await start({ http: 'required', handshakesMax: 2, handshakeTimeoutMs: 600_000 });
    const [oldest, newer] = [await open('http'), await open('http')];
    expect((await ask(await open(), get('/livez')))?.status).toBe(200);
    await oldest.closed();
    expect(newer.ended).toBe(false);
  });

  it('do not hold up a shutdown', async () => {
    const { open, server } = await start({ http: 'required', handshakeTimeoutMs: 600_000 });
    const idle = await open('http');
    await ask(await open(), 'GET /livez HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n');
    await server.close(600_000);
    await idle.closed();
  });
});

it.each(['required', 'optional'] as const)('the server of a waiting node serves TLS when it is %s', async (mode) => {
  const [port = 0] = await freePorts(1);
  const url = `http://127.0.0.1:${port}`;
  const http = { host: '127.0.0.1', port, advertise: url };
  const config = frontConfig({
    config: { http, cors: { origins: ['https://app.test'] }, tls: { ...defaults.tls, http: mode } },
  });
  const certificates = await openCertificates('n1', writePem(pem));
  const server = await startWaitingServer({
    config,
    certificates,
    logger: silentLogger,
    reasons: () => ['waiting'],
    noData: () => undefined,
  });
  await RawConnection.open(url);
  const secure = await ask(await RawConnection.openTls(url, { ca: ca.cert }), get('/readyz'));
  expect(JSON.parse(String(secure?.body))).toMatchObject({ reasons: ['waiting'] });
  expect((await send(url, { path: '/livez' })).status).toBe(mode === 'required' ? 400 : 200);
  const ofPage = await send(url, { path: '/v1/kv/k', headers: { Origin: 'https://app.test' } });
  expect(ofPage.headers['access-control-allow-origin']).toBe('https://app.test');
  await server.close();
});
