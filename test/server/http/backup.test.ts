/** GET /v1/backup and `store.backup()` over a fake cut: the file, and every way in which a backup can end. */
import { randomBytes } from 'node:crypto';
import { createConnection } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { encodeRecord, type BackupRecord } from '../../../src/api/backup/format.ts';
import { decodePosition, encodePosition } from '../../../src/api/backup/position.ts';
import { openBackup, readBackup } from '../../../src/api/backup/reader.ts';
import { silentLogger } from '../../../src/base/logger.ts';
import { newToken, tokenHash } from '../../../src/api/tokens.ts';
import { connect } from '../../../src/client/connect.ts';
import { defaults, type Config } from '../../../src/config/config.ts';
import { refusal } from '../../../src/server/service/refusal.ts';
import { record } from '../../api/backup/support.ts';
import { expectProblem } from './expect-response.ts';
import { send } from './http-client.ts';
import { startFront } from './start-front.ts';

/** Large enough that each page leaves the compressor. */
const records = ['a', 'b', 'c'].map((key) => record(key, '', { value: randomBytes(100_000) }));
const never = new Promise<never>(() => undefined);

async function start(backup: Partial<Config['backup']> = {}) {
  const audit: { outcome?: string; detail?: string }[] = [];
  const logger = { ...silentLogger, info: (fields: object | string) => void audit.push(fields as object) };
  const front = await startFront({ logger, config: { backup: { ...defaults.backup, ...backup } } });
  const store = connect(front.baseUrl);
  onTestFinished(() => store.close().then(() => front.close()));
  const cuts = front.node.backups;
  cuts.records = records;
  const expectFailure = async (detail: string): Promise<void> => {
    await expect.poll(() => audit.at(-1)?.outcome).toBe('failed');
    expect(audit.at(-1)?.detail).toContain(detail);
    expect({ open: cuts.open.size, successes: cuts.successes }).toEqual({ open: 0, successes: 0 });
  };
  return { front, store, cuts, audit, expectFailure, url: `${front.baseUrl}/v1/backup` };
}

describe('a backup', () => {
  it('is a verifiable file, and is audited and announced', async () => {
    const { url, cuts, audit } = await start();
    const response = await fetch(url);
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'content-type': 'application/gzip',
      'content-disposition': 'attachment; filename="flotilla-20260101T000000Z.ndjson.gz"',
      'cache-control': 'no-store',
    });
    const read: BackupRecord[] = [];
    const file = Buffer.from(await response.arrayBuffer());
    const { header } = await readBackup([file], { onRecords: (batch) => void read.push(...batch) });
    expect(read.map(encodeRecord)).toEqual(records.map(encodeRecord));
    expect(header).toMatchObject({ clusterId: 'c'.repeat(32), generation: 2, revisions: [2 ** 44 + 7], keysMax: 3 });
    expect(header.credentials).toMatchObject({ roles: [], tokens: [] });
    expect(audit).toMatchObject(
      ['started', 'done'].map((outcome) => ({ action: 'backup', target: header.id, outcome })),
    );
    expect([cuts.open.size, cuts.successes, cuts.requests[0]?.pauseMs]).toEqual([0, 1, undefined]);
  });

  it('names the way to back up only the keys if the metadata group has no leader', async () => {
    const { front, url } = await start();
    vi.spyOn(front.node.auth, 'readPolicy').mockResolvedValue(undefined);
    expect(await (await fetch(url)).json()).toMatchObject({
      code: 'no_leader',
      detail: expect.stringContaining('--no-credentials') as unknown,
    });
    const file = await (await fetch(`${url}?credentials=false`)).arrayBuffer();
    expect((await readBackup([Buffer.from(file)])).header).not.toHaveProperty('credentials');
  });

  it('takes its options from the client', async () => {
    const { front, store, cuts } = await start();
    const roles = [{ name: 'app', read: ['YQ=='], write: [] }];
    const tokens = [{ hash: 'a'.repeat(64), name: 'ci', roles: ['app'], createdAt: 1, expiresAt: 0 }];
    front.node.auth.policy = { ...front.node.auth.policy, roles, tokens };
    const { header } = await readBackup(store.backup({ credentials: true, maxPauseMs: 1500 }));
    expect(header.credentials).toEqual({ roles, tokens, bootstrapped: [], revoked: [] });
    expect(cuts.requests[0]?.pauseMs).toBe(1500);
  });

  it.each([
    'prefix=a',
    'credentials=maybe',
    'max_pause=3s',
    'max_pause=1ms',
    'max_pause=soon',
    'since=',
    'since=AQID',
    'hold=3h',
    'stored=true',
  ])('refuses ?%s', async (query) => {
    const { front, cuts } = await start();
    expectProblem(await send(front.baseUrl, { method: 'GET', path: `/v1/backup?${query}` }), 'invalid_request');
    expect(cuts.requests).toEqual([]);
  });

  it("cannot be started by another site's page", async () => {
    const { front } = await start();
    const headers = { 'Sec-Fetch-Site': 'cross-site' };
    expectProblem(await send(front.baseUrl, { method: 'GET', path: '/v1/backup', headers }), 'cross_site_refused');
  });

  it('is retried by the client until it begins', async () => {
    const { front, store, cuts } = await start();
    cuts.refusal = refusal('backup_failed', 'No cut.');
    expectProblem(await send(front.baseUrl, { method: 'GET', path: '/v1/backup' }), 'backup_failed');
    const reading = readBackup(store.backup({ timeoutMs: 60_000 }));
    await expect.poll(() => cuts.requests.length, { timeout: 30_000 }).toBeGreaterThan(1);
    cuts.refusal = undefined;
    expect((await reading).keys).toBe(3);
  });
});

it.each([
  ['hold=60s', 1, false],
  ['hold=60s&confirm=true', 0, true],
  ['confirm=true', 0, false],
  ['hold=60s&since=BASE', 0, false],
  ['hold=60s&since=BASE&stored=true', 0, true],
])('a download with %s counts %i times, and is continuous: %s', async (query, successes, isContinuous) => {
  const { url, store, cuts, audit } = await start();
  const { position = '' } = (await readBackup(store.backup({ confirm: true }))).header;
  await (await fetch(`${url}?${query.replace('BASE', position)}`)).arrayBuffer();
  await expect.poll(() => audit.filter(({ outcome }) => outcome === 'done')).toHaveLength(2);
  expect(cuts).toMatchObject({ successes, isContinuous });
});

describe('an increment', () => {
  it('is marked as one, holds the log, is audited once, and does not count as a backup', async () => {
    const { store, cuts, audit } = await start();
    const { position: since = '', createdAt } = (await readBackup(store.backup({ holdMs: 60_000 }))).header;
    cuts.records = [record('a', '', { deleted: true })];
    for (const stored of [false, false, true]) {
      expect(cuts.storedAt).toBe(0);
      const { header, batches } = await openBackup(store.backup({ since, stored }));
      expect(header.since).toBe(since);
      for await (const batch of batches) expect(batch).toEqual(cuts.records);
    }
    expect([cuts.successes, cuts.storedAt, cuts.holds]).toEqual([1, Date.parse(createdAt), [60_000, 0, 0, 0]]);
    expect(audit.slice(2)).toMatchObject(['started', 'done'].map((outcome) => ({ increment: true, outcome })));
  });

  it('is refused for a position of another cluster, however long', async () => {
    const { store, cuts } = await start();
    const { position: since = '' } = (await readBackup(store.backup())).header;
    const position = decodePosition(since)!;
    const marks = Array.from({ length: 1500 }, () => position.marks[0]!);
    const foreign = encodePosition({ ...position, clusterId: 'd'.repeat(32), marks });
    await expect(buffer(store.backup({ since: foreign }))).rejects.toMatchObject({
      code: 'cursor_expired',
      status: 410,
    });
    expect(cuts.open.size).toBe(0);
  });
});

describe('a backup that has begun fails visibly and releases its cut', () => {
  it('when a source is lost', async () => {
    const { url, store, cuts, expectFailure } = await start();
    cuts.beforePage = async (at) => (at === 2 ? refusal('backup_failed', 'n2 was lost.') : undefined);
    await expect(fetch(url).then((response) => response.arrayBuffer())).rejects.toThrow();
    await expect(buffer(store.backup())).rejects.toMatchObject({ code: 'backup_failed', retryable: true });
    await expectFailure('n2 was lost');
  });

  it('also to an HTTP/1.0 client, for which a clean close would end the response', async () => {
    const { url, cuts, expectFailure } = await start();
    cuts.beforePage = async (at) => (at === 2 ? refusal('backup_failed', 'n2 was lost.') : undefined);
    const download = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const { hostname: host, port } = new URL(url);
        const socket = createConnection({ host, port: Number(port) })
          .on('error', reject)
          .on('close', resolve);
        socket.resume().write('GET /v1/backup HTTP/1.0\r\n\r\n');
      });
    await expect(download()).rejects.toMatchObject({ code: 'ECONNRESET' });
    await expectFailure('n2 was lost');
  });

  it('when a partition has fewer keys than it should', async () => {
    const { store, cuts, expectFailure } = await start();
    cuts.keys = 4;
    await expect(buffer(store.backup())).rejects.toMatchObject({ code: 'backup_failed' });
    await expectFailure('should have 4 keys, but 3 were read');
  });

  it('when its time is up', async () => {
    const { store, cuts, expectFailure } = await start({ timeoutMs: 100 });
    cuts.beforePage = () => never;
    await expect(buffer(store.backup())).rejects.toMatchObject({ code: 'backup_failed' });
    await expectFailure('backup.timeoutMs');
  });

  it.each(['aborted', 'closed'])('when the client is %s', async (code) => {
    const { store, cuts, expectFailure } = await start();
    const stop = new AbortController();
    cuts.records = Array.from({ length: 10_000 }, () => records[0]!);
    const reading = async (): Promise<void> => {
      for await (const _ of store.backup({ signal: stop.signal })) {
        if (code === 'aborted') stop.abort();
        else await store.close();
      }
    };
    await expect(reading()).rejects.toMatchObject({ code });
    await expectFailure('The client disconnected');
  });

  it('when the node stops', async () => {
    const { front, url, cuts, expectFailure } = await start();
    cuts.beforePage = () => never;
    const reading = expect((await fetch(url)).arrayBuffer()).rejects.toThrow();
    await front.server.close(60_000);
    await reading;
    await expectFailure('shutting down');
  });

  it('when its token is revoked', async () => {
    const { front, url, cuts, expectFailure } = await start();
    const { auth } = front.node;
    const token = newToken();
    auth.required = true;
    auth.policy = {
      ...auth.policy,
      tokens: [{ hash: tokenHash(token), name: 'root', roles: ['admin'], createdAt: 1, expiresAt: 0 }],
    };
    cuts.beforePage = async (at) => {
      if (at === 1) auth.policy = { ...auth.policy, tokens: [] };
      return undefined;
    };
    const response = await fetch(url, { headers: { Authorization: `Bearer ${token}` } });
    await expect(response.arrayBuffer()).rejects.toThrow();
    await expectFailure('revoked');
  });
});
