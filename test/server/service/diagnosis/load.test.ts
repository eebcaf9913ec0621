/** The sample of calls, and the tables that are summed from it. */
import { beforeEach, expect, test } from 'vitest';
import { loadTables } from '../../../../src/server/service/diagnosis/load-tables.ts';
import { callsRpc } from '../../../../src/server/service/diagnosis/messages.ts';
import { RecentCalls, type Measure, type CallUsage } from '../../../../src/server/service/diagnosis/recent-calls.ts';
import { sumOf } from '../../../../src/server/service/diagnosis/samples.ts';
import { seededRandom } from '../../../seed.ts';

let nowMs: number;
let calls: RecentCalls;

beforeEach(() => {
  const random = seededRandom('load');
  nowMs = 0;
  calls = new RecentCalls({ monotonicMs: () => nowMs }, () => random.between(0, 1));
});

const from = (client: string, tokenId = '') => ({ caller: { tokenId, address: '10.0.0.1', client } });

function call(name: string, more: Partial<CallUsage> = {}): CallUsage<Uint8Array> {
  const amounts = { calls: 1, read: 0, written: 0, cost: 1, refusals: 0, watches: 0, transactionKeys: 0 };
  return { caller: from('app').caller, operation: 'get', target: 'key', ...amounts, ...more, name: Buffer.from(name) };
}

const select = (query = {}) =>
  calls.select({ lastMs: 60_000, prefix: '', callers: [], writesOnly: false, samplesMax: 2000, ...query });
const tables = (sort: Measure = 'cost') => loadTables(select(), { sort, limit: 10, lastMs: 10_000 });
const names = (rows: readonly { name: Buffer }[]) => rows.map(({ name }) => name.toString());

test('few calls are counted exactly, within the period and the filters', () => {
  calls.add('other', call('old'));
  nowMs = 7000;
  for (const key of ['a/1', 'a/1', 'b/1']) calls.add('other', call(key));
  calls.add('other', call('a/2', from('other', 'token')));
  const counts = [{}, { lastMs: 6000 }, { prefix: 'a/' }, { callers: ['token'] }, { callers: ['app'] }];
  expect(counts.map((query) => sumOf(select(query), 'calls'))).toEqual([5, 4, 3, 1, 4]);
});

test('a hot key and a rare, costly scan stand out of many calls, and no key that was called once is listed', () => {
  for (let n = 0; n < 60_000; n += 1, nowMs += 0.5) {
    calls.add('other', n % 4 === 0 ? call('config/hot', from('poller')) : call(`user/${n}`));
    if (n % 6000 === 0) calls.add('other', call('order/', { target: 'prefix', operation: 'scan', cost: 1000 }));
  }
  const { total, keys, ranges } = tables();
  expect(Math.abs(total.calls / 60_010 - 1)).toBeLessThan(0.12);
  expect(keys).toMatchObject([{ name: Buffer.from('config/hot'), callers: [{ client: 'poller', share: 1 }] }]);
  expect(Math.abs(keys[0]!.calls / 15_000 - 1)).toBeLessThan(0.25);
  expect(names(ranges)).toEqual(['user/', 'order/']);
  expect(ranges[1]).toMatchObject({ operation: 'scan', calls: 10 });
});

test('a flood of overwrites does not hide a few inserts', () => {
  for (let n = 0; n < 30_000; n += 1) calls.add('write', call(`session/${n}`, { written: 10 }));
  for (let n = 0; n < 5; n += 1) calls.add('insert', call(`log/${n}`, { written: 10 }));
  expect(tables('written').ranges[1]).toMatchObject({ name: Buffer.from('log/'), written: 50 });
});

test('what is kept has a fixed size, whatever keys and callers arrive', () => {
  for (let n = 0; n < 40_000; n += 1, nowMs += 5) calls.add('other', call(`${n}`.padEnd(1000, '/'), from(`c${n}`)));
  const kept = select({ lastMs: Infinity, samplesMax: Infinity });
  expect(kept).toHaveLength(13 * 512);
  expect(kept.every(({ item }) => item.name.length === 256 && item.target === 'prefix')).toBe(true);
  expect(select()).toHaveLength(2000);
});

test.each([
  [['app/log/1', 'app/log/2'], ['app/log/']],
  [
    ['app/a/1', 'app/a/2', 'app/b/1'],
    ['app/', 'app/a/'],
  ],
  [['/etc/a', '/etc/b'], ['/etc/']],
  [['sess:a', 'sess:b'], ['sess:']],
  [
    ['job-a', 'job-b', 'k1', 'k2'],
    ['job-', 'k'],
  ],
  [['a/only', 'plain', '1', '2'], []],
])('the keys %j have the ranges %j', (keys, ranges) => {
  for (const key of keys) calls.add('other', call(key));
  expect(names(tables().ranges)).toEqual(ranges);
});

test('the subfolders of one folder do not displace a lighter folder', () => {
  for (let n = 0; n < 20; n += 1) calls.add('other', call(`cart/${n}/`, { target: 'prefix', cost: 10 }));
  calls.add('other', call('stock/', { target: 'prefix' }));
  expect(names(tables().ranges).join(' ')).toMatch(/^cart\/ (cart\/\d\/ ){8}stock\/$/);
});

test('the light clients of a token add up to one row beside its heavy one', () => {
  for (let n = 0; n < 40; n += 1) calls.add('other', call('k', from(n < 10 ? 'heavy' : `pod${n}`, 'shop')));
  expect(tables().callers).toMatchObject([
    { tokenId: 'shop', address: '10.0.0.1', client: '', clients: 30, calls: 30 },
    { tokenId: 'shop', client: 'heavy', clients: 1, calls: 10 },
  ]);
});

test('light clients add up by program, and the name of a program selects its clients', () => {
  for (let n = 0; n < 20; n += 1) calls.add('other', call('k', from(n === 0 ? 'cron:1:a' : `web:${n}:a`)));
  expect(tables().callers).toMatchObject([
    { client: 'web', clients: 19 },
    { client: 'cron:1:a', clients: 1 },
  ]);
  expect(select({ callers: ['web'] })).toHaveLength(19);
});

test.each<[string, (client: number) => string]>([
  ['HOST:PID', (client) => `host${client}:1`],
  ['a few hosts', (client) => `host${client % 6}:${client}`],
  ['eight names', (client) => `${client % 8}`],
])('a token ranks by its sum, and leaves a row to the next: %s', (_, nameOf) => {
  for (let n = 0; n < 400; n += 1) calls.add('other', call('k', from(nameOf(n % 60), 'many')));
  for (let n = 0; n < 100; n += 1) calls.add('other', call('k', from('app', 'one')));
  const { callers, keys } = tables();
  for (const rows of [callers, keys[0]!.callers]) {
    expect(rows.map(({ tokenId }) => tokenId).join(' ')).toMatch(/^(many )+one$/);
  }
  expect(callers.reduce((sum, row) => sum + row.calls, 0)).toBe(500);
  expect(keys[0]!.callers[0]!.share).toBeGreaterThan(0.6);
  const [only] = loadTables(select(), { sort: 'cost', limit: 1, lastMs: 10_000 }).callers;
  expect(only).toMatchObject({ tokenId: 'many', calls: 400 });
});

test('a token ranks first with more names than the sample holds', () => {
  for (let n = 0; n < 11_000; n += 1) calls.add('other', call('k', n % 11 ? from(`h${n}:1`, 'many') : from('', 'one')));
  expect(tables().callers.map(({ tokenId }) => tokenId)).toEqual(['many', 'one']);
});

test('the polls of a console rank last, but its name hides neither other calls nor a flood', () => {
  const poll = (count: number, client: (n: number) => string): void => {
    const status = { target: 'none', operation: 'cluster', cost: 32 } as const;
    for (let n = 0; n < count; n += 1) calls.add('other', call('', { ...status, ...from(client(n), 'admin') }));
  };
  const ranking = () => tables().callers.map(({ tokenId, cost }) => `${tokenId} ${cost}`);
  poll(40, () => 'console');
  for (let n = 0; n < 2; n += 1) calls.add('other', call('k', from('app', 'shop')));
  expect(ranking()).toEqual(['shop 2', 'admin 1280']);
  for (let n = 0; n < 3; n += 1) calls.add('other', call('k', from('console', 'sly')));
  expect(ranking()[0]).toBe('sly 3');
  poll(200, (n) => `flotilla:${n}`);
  expect(ranking()[0]).toMatch(/^admin/);
});

test('idle watches count until they close', () => {
  const watch = { operation: 'watch', calls: 0, cost: 0 };
  const closes = ['cart/1', 'cart/1', 'cart/2'].map((key) => calls.openWatch(call(key, watch)));
  nowMs = 3_600_000;
  expect(tables().watches.map(({ name, watches }) => `${name.toString()} ${watches}`)).toEqual([
    'cart/ 3',
    'cart/1 2',
    'cart/2 1',
  ]);
  for (const close of closes) close();
  expect(select()).toEqual([]);
});

test('a sample from a peer is rejected if any field is malformed', () => {
  calls.add('other', call('k'));
  const { item } = select()[0]!;
  const decode = (sent: object) => callsRpc.decodeResponse([{ item: sent, scale: 1 }], undefined as never);
  expect(decode(item)).toEqual(select());
  for (const field of Object.keys(item)) {
    for (const bad of [undefined, -1, NaN, []]) expect(decode({ ...item, [field]: bad }), field).toBeUndefined();
  }
});
