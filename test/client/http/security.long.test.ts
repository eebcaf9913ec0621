/** TLS and the token in the client, against scripted nodes. */
import { X509Certificate } from 'node:crypto';
import { inspect } from 'node:util';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { isLoopback, parseServers, withTls } from '../../../src/client/http/addresses.ts';
import { connect, FlotillaError, type ConnectOptions, type Store } from '../../../src/client/connect.ts';
import { certificatesIn } from '../../../src/client/http/tls.ts';
import { TokenGuard } from '../../../src/client/http/token-guard.ts';
import { createCa, issueNodeCertificate } from '../../../src/network/pki/certificates.ts';
import {
  bookmark,
  ok,
  put,
  redirectRule,
  refusal,
  startStub,
  watched,
  written,
  type Script,
  type StubResponse,
  type StubNode,
  type StubOptions,
} from '../support/stub-node.ts';

const token = `flt_${'s3cret'.repeat(7)}x`;
const bearer = `Bearer ${token}`;
const [ca, otherCa] = await Promise.all([createCa(), createCa()]);
const subject = { nodeId: 'n1', hosts: ['127.0.0.1'] };
const tls = await issueNodeCertificate(ca, subject);
const secure = { token, tls: { ca: ca.cert } };

const opened: { close(): Promise<void> }[] = [];
afterEach(async () => {
  vi.unstubAllEnvs();
  for (const one of opened.splice(0).toReversed()) await one.close();
});

async function stub(script: Script, options: StubOptions = { tls }): Promise<StubNode> {
  const node = await startStub(script, options);
  opened.push(node);
  return node;
}

function storeOf(servers: string | string[], options: ConnectOptions = secure): Store {
  // A call that retried until this deadline would fail its test.
  const store = connect(servers, { timeoutMs: 60_000, ...options });
  opened.push(store);
  return store;
}

async function errorOf(call: Promise<unknown>): Promise<FlotillaError> {
  const error = await call.catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(FlotillaError);
  expect(inspect(error, { depth: null, showHidden: true })).not.toContain(token);
  return error as FlotillaError;
}

const firstEvent = (store: Store) => store.watch({ prefix: 'k' })[Symbol.asyncIterator]().next();

/** Redirects every key to `leader` unless asked to forward, and lists `members` as [address, state]. */
function follower(leader: string, members: readonly (readonly [string, string])[]): Script {
  const redirects = redirectRule();
  return ({ url, headers }) => {
    if (url.pathname === '/v1/cluster') {
      return ok({ nodes: members.map(([http, state], at) => ({ nodeId: `n${at}`, http, state })) });
    }
    if (url.pathname === '/v1/cluster/partitions') return ok([{ id: 1, range: [0, 1], leader: 'n0', term: 3 }]);
    if (!redirects(headers)) return ok({ revision: 7 }, { 'Flotilla-Leader': leader });
    return refusal('not_leader', { Location: `${leader}/v1/kv/k` });
  };
}

async function writeUntil(store: Store, isDone: () => boolean): Promise<void> {
  do await store.set('k', 'v');
  while (!isDone());
}

describe('a client with TLS', () => {
  it('sends the token with calls and watches, but not with identity checks', async () => {
    const node = await stub(({ url }) =>
      url.pathname === '/v1/watch' ? watched([bookmark('c0'), put('k', 'v', 'c1')]) : written,
    );
    const store = storeOf(node.url.replace('https://', ''), { ...secure, token: `\uFEFF${token}\r\n` });
    await store.set('k', 'v');
    expect((await firstEvent(store)).value).toMatchObject({ key: 'k' });
    expect(new Set(node.requests.map(({ headers }) => headers.authorization))).toEqual(new Set([bearer]));
    expect(new Set(node.probes.map((headers) => headers.authorization))).toEqual(new Set([undefined]));
    expect(inspect(store, { depth: null, showHidden: true }) + JSON.stringify(store)).not.toContain(token);
  });

  it('uses TLS for a member that is advertised as http://', async () => {
    const leader = await stub(() => written);
    const advertised = leader.url.replace('https:', 'http:');
    const node = await stub(follower(advertised, [[advertised, 'up']]));
    await writeUntil(storeOf(node.url), () => leader.requests.length > 0);
    expect(leader.requests[0]?.headers.authorization).toBe(bearer);
  });

  it('does not fall back to plain HTTP for a member without TLS', async () => {
    const leader = await stub(() => written, {});
    const node = await stub(follower(leader.url, [[leader.url, 'up']]));
    await storeOf(node.url, { tls: secure.tls }).set('k', 'v');
    expect([...leader.probes, ...leader.requests]).toEqual([]);
  });

  it.each([
    ['another CA', () => issueNodeCertificate(otherCa, subject), 'not signed by a trusted CA'],
    ['another host', () => issueNodeCertificate(ca, { ...subject, hosts: ['db.test'] }), 'is for DNS:db.test'],
    ['expiry', () => issueNodeCertificate(ca, { ...subject, notAfter: new Date(Date.now() - 60_000) }), 'has expired'],
    ['a plaintext port', () => undefined, 'does not speak TLS'],
  ])('fails at once and sends nothing on %s', async (_, issue, reason) => {
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    const certificate = await issue();
    const node = await stub(() => written, certificate === undefined ? {} : { tls: certificate });
    const store = storeOf(new URL(node.url).host);
    for (const call of [() => store.set('k', 'v'), () => store.cluster.rebalance(), () => firstEvent(store)]) {
      const error = await errorOf(call());
      expect(error).toMatchObject({ code: 'tls_failed', outcome: 'not_applied', retryable: false });
      expect(error.message).toContain(reason);
    }
    expect([...node.probes, ...node.requests]).toEqual([]);
  });

  it('moves on from one node with a bad certificate', async () => {
    const bad = await stub(() => written, { tls: await issueNodeCertificate(otherCa, subject) });
    const good = await stub(() => written);
    expect(await storeOf([bad.url, good.url]).set('k', 'v')).toMatchObject({ revision: 7 });
  });

  it('does not trust a private CA by default', async () => {
    const node = await stub(() => written);
    expect((await errorOf(storeOf(node.url, { token }).get('k'))).code).toBe('tls_failed');
  });
});

describe('a plaintext client', () => {
  it('stays on plain HTTP when members advertise https://', async () => {
    const leader = await stub(() => written, {});
    const advertised = leader.url.replace('http:', 'https:');
    const node = await stub(follower(advertised, [[advertised, 'up']]), {});
    await writeUntil(storeOf(node.url, {}), () => leader.requests.length > 0);
    expect(leader.requests).toHaveLength(1);
  });

  it('moves on from a node that has begun to require TLS, and says what to do when none is left', async () => {
    const strict = await stub(() => refusal('tls_required'), {});
    const lenient = await stub(() => written, {});
    expect(await storeOf([strict.url, lenient.url], {}).set('k', 'v')).toMatchObject({ revision: 7 });
    const error = await errorOf(storeOf(strict.url, {}).set('k', 'v'));
    expect(error).toMatchObject({ code: 'tls_failed', outcome: 'not_applied' });
    expect(error.message).toContain('it requires TLS; use https://');
  });
});

describe('the token', () => {
  it.each([undefined, 'joining', 'removed'])(
    'does not follow a redirect to a valid certificate with the right cluster id, listed as %s',
    async (state) => {
      const outsider = await stub(() => written);
      const node = await stub(follower(outsider.url, state === undefined ? [] : [[outsider.url, state]]));
      const store = storeOf(node.url);
      // By its second load, the client has acted on the first member list.
      await writeUntil(store, () => node.requests.filter(({ url }) => url.pathname === '/v1/cluster').length > 1);
      expect([...outsider.probes, ...outsider.requests]).toEqual([]);
    },
  );

  it.each<[string, StubResponse]>([
    ['a node of another cluster', ok({}, { 'Flotilla-Cluster': 'other' })],
    ['another kind of server', { status: 404 }],
  ])('is not sent to a configured address that is %s', async (_, identity) => {
    const node = await stub(() => ({ status: 404 }), { tls, identity });
    await errorOf(storeOf(node.url, { ...secure, clusterId: 'a'.repeat(32), failFast: true }).get('k'));
    expect(node.requests.filter(({ headers }) => headers.authorization !== undefined)).toEqual([]);
  });

  it('is added only for an address that is configured or listed as a member', () => {
    const guard = new TokenGuard(['https://given.test'], { token });
    guard.setMembers(['https://member.test']);
    const authorizationFor = (host: string) => {
      const headers: Record<string, string> = {};
      guard.authorize(`https://${host}.test`, headers);
      return headers['Authorization'];
    };
    expect(['given', 'member', 'other'].map(authorizationFor)).toEqual([bearer, bearer, undefined]);
  });

  it('goes over plain HTTP only to loopback, unless that is allowed', () => {
    const remote = 'http://db.test:7001';
    expect(() => new TokenGuard(['http://localhost:7001', remote], { token })).toThrow(
      `would be sent unencrypted to ${remote}`,
    );
    expect(() => new TokenGuard([remote], {}).replace(token)).toThrow('no token to replace');
    for (const allowTokenOverHttp of [false, true]) {
      const guard = new TokenGuard(['http://localhost:7001'], { token, allowTokenOverHttp });
      guard.setMembers([remote, 'http://127.0.0.1:7002']);
      expect([guard.allows(remote), guard.allows('http://127.0.0.1:7002')]).toEqual([allowTokenOverHttp, true]);
      guard.setMembers([]);
      expect(guard.allows('http://127.0.0.1:7002')).toBe(false);
    }
    const urls = parseServers('127.1.2.3,[::1],LOCALHOST,127.0.0.1.db.test,localhost.db.test');
    expect(urls.map(isLoopback)).toEqual([true, true, true, false, false]);
  });

  it.each(['unauthenticated', 'forbidden'] as const)(
    'is not tried again after %s, which keeps an earlier attempt unknown',
    async (code) => {
      const node = await stub((_, count) => (count === 2 ? undefined : refusal(code)));
      const store = storeOf(node.url);
      expect(await errorOf(store.set('k', 'v'))).toMatchObject({ code, outcome: 'not_applied', retryable: false });
      expect(await errorOf(store.set('k', 'v'))).toMatchObject({ code, outcome: 'unknown' });
      expect(await errorOf(firstEvent(store))).toMatchObject({ code });
      expect(node.requests).toHaveLength(4);
    },
  );
});

describe('the options', () => {
  it.each<[string, unknown, string]>([
    ['http://a:1', { tls: {} }, 'Write it with https://'],
    ['https://a:1,http://b:1', {}, 'Write it with https://'],
    [`https://${token}@a:1`, {}, 'must not contain credentials'],
    ['a', { tls: { ca: './ca.pem' } }, 'contents of a certificate file'],
    ['a', { tls: { ca: [] } }, 'contents of a certificate file'],
    ['a', { tls: { rejectUnauthorized: false } }, 'takes only ca'],
    ['a', { tls: true }, 'must be an object'],
    ['localhost', { token: ' \n' }, 'is empty'],
    ['localhost', { token: `Bearer ${token}` }, 'is malformed'],
    ['localhost', { token: Buffer.from(token) }, 'must be a string'],
  ])('are checked: %#', async (servers, options, problem) => {
    const error = await errorOf(Promise.resolve().then(() => connect(servers, options as ConnectOptions)));
    expect(error).toMatchObject({ code: 'invalid_argument', message: expect.stringContaining(problem) as string });
  });

  it('take CAs as a bundle with comments, a byte order mark and CRLF, or as DER', () => {
    const [first, second] = [new X509Certificate(ca.cert), new X509Certificate(otherCa.cert)];
    const bundle = `\uFEFF${ca.cert}# second\n${otherCa.cert}`.replaceAll('\n', '\r\n');
    expect(certificatesIn(bundle)).toEqual([first.toString(), second.toString()]);
    expect(certificatesIn(first.raw)).toEqual([first.toString()]);
    expect(certificatesIn(ca.cert.replace(/\n.{64}\n/, '\n'))).toEqual([]);
  });

  it('keep the port of an address whose scheme changes', () => {
    expect(parseServers('a,b:443,https://c')).toEqual(['https://a:7001', 'https://b', 'https://c']);
    expect([withTls('http://a', true), withTls('https://[::1]/x', false)]).toEqual([
      'https://a:80',
      'http://[::1]:443',
    ]);
    expect(withTls('ftp://a', true)).toBeUndefined();
  });
});
