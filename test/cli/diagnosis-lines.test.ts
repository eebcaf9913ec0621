/** The text of `top`, `du` and `changes`. */
import { describe, expect, test } from 'vitest';
import { changeLines, reachNotices } from '../../src/cli/diagnosis/changes-run.ts';
import { duLines } from '../../src/cli/diagnosis/du-run.ts';
import { fittedLines, topLines } from '../../src/cli/diagnosis/top-lines.ts';
import { clientName } from '../../src/client/routing/client-name.ts';

const hostile = 'a\n\x1b[2J\u202eb';
const caller = { tokenId: 'id', tokenName: `my ${hostile}`, address: '::1', client: 'app', share: 1 };
const rates = { callsPerSecond: 1, readBytesPerSecond: 2048, writtenBytesPerSecond: 0, costPerSecond: 0.25 };
const load = { ...rates, refusalsPerSecond: 0, watches: 0, operation: 'txn', transactionKeysMax: 50 };
const rows = Array.from({ length: 10 }, () => ({ ...load, key: hostile, callers: [caller] }));
const tables = { callers: [{ ...load, ...caller }], keys: rows, ranges: rows, watches: rows };
const report = { lastMs: 10_000, sampled: false, total: load, missing: ['n3'], ...tables };

test('keys, values and token names stay text, and the cells before the last stay words', () => {
  const entry = { prefixBase64: '/xsv', keys: 1, bytes: 9, writtenBytesPerSecond: 0, writers: [caller] };
  const change = { at: new Date(0), type: 'put', revision: 1, partition: 1, size: 9, caller } as const;
  const du = duLines({ keys: 3, bytes: 20, entries: [entry], missing: [] });
  const changes = changeLines({
    changes: [{ ...change, key: hostile, value: hostile }],
    more: false,
    missing: [],
    horizons: [],
  });
  const top = topLines(report, { limit: 1, sort: 'cost' });
  expect([...du, ...changes, ...top].join('')).toMatch(/^[ -~]+$/);
  expect(du.map((line) => line.split(/ +/)[5])).toEqual(['NAME', '\\xff\\x1b/', '(others)', '(total)']);
  expect(du[2]).toMatch(/^11B +2 /);
  expect(top[1]).toContain('without the callers of n3');
  expect(top[4]).toMatch(/^0.25 +1 +2.0KiB +0 +0 +txn\(50\) +0 +id +my .*@::1\/app$/);
});

test('the tables lose rows and columns to fit the screen, but not the sorted column', () => {
  const layout = { limit: 10, sort: 'written' } as const;
  expect(fittedLines(report, layout, { rows: 24, columns: 200 })).toEqual(topLines(report, { ...layout, limit: 4 }));
  const narrow = fittedLines(report, layout, { rows: 24, columns: 80 });
  expect(narrow.filter((line) => line.length <= 80)).toHaveLength(23);
  expect(narrow[6]).toMatch(/^COST\/S +WRITTEN\/S +MOSTLY +CALLER +SHARE +KEY$/);
});

test('the end of the known changes is the latest of the partitions, for each cause', () => {
  const compacted = (ms: number) => ({ partition: 1, reason: 'compacted', detail: 'C.', since: new Date(ms) });
  const horizons = [compacted(1), { partition: 2, reason: 'unavailable', detail: 'U.' }, compacted(5)];
  expect(reachNotices({ changes: [], more: false, missing: [], horizons })).toEqual([
    'changes may be missing in partition 2. U.',
    'changes until 1970-01-01T00:00:00.005Z may be missing in partition 1. C. Other partitions with this cause: 1.',
  ]);
  expect(reachNotices({ changes: [], more: false, missing: [], horizons: [] })).toEqual(['there are no older changes']);
});

test.each([
  ['/srv/app/worker.js', 'worker'],
  [`/srv/my ö${'x'.repeat(80)}.js`, `my__${'x'.repeat(20)}`],
  ['an-argument', 'node'],
])('a client that runs as %s calls itself %s', (script, program) => {
  expect(clientName(script)).toMatch(new RegExp(`^${program}:${process.pid}:[0-9a-f]{6}$`));
});

test('`du` and `changes` fit a terminal, and keep the names and values that they can', () => {
  const writer = { tokenName: 'deploy', address: '10.0.0.4', client: 'migrate-orders:31197:07c3e1', share: 1 };
  const entry = {
    prefix: 'shop/orders/2030/',
    keys: 804_112,
    bytes: 1e9,
    writtenBytesPerSecond: 9e4,
    writers: [writer],
  };
  const put = { at: new Date(0), type: 'put', revision: 1, partition: 1, size: 9, caller: writer } as const;
  const du = (prefix: string, width?: number) =>
    duLines({ ...entry, entries: [{ ...entry, prefix }], missing: [] }, width);
  const changes = (key: string, value: string, width?: number) =>
    changeLines({ changes: [{ ...put, key, value }], more: false, missing: [], horizons: [] }, width);
  const columnsOf = (line: string): number => line.replaceAll('語', '..').length;
  for (const text of [entry.prefix, 'x'.repeat(300), '語'.repeat(60), hostile.repeat(20)]) {
    for (const width of [40, 80, 120]) {
      const lines = [...du(text, width), ...changes(text, text, width)];
      expect(Math.max(...lines.map(columnsOf)), lines.join('\n')).toBeLessThanOrEqual(width);
    }
  }
  expect(du(entry.prefix, 80)[1]).toMatch(/ deploy@10.0.0.4.* shop\/orders\/2030\/$/);
  expect(changes('config/limit', '250', 80).at(-1)).toBe('  config/limit  250');
  expect([du('k', 200), changes('k', 'v', 200)]).toEqual([du('k'), changes('k', 'v')]);
});

describe('long names on a terminal', () => {
  const writer = { address: '127.0.0.1', client: 'some-long-host-name.example.internal:12345:abcdef', share: 1 };
  const folder = 'shop/customers-with-a-very-long-folder-name/and-another-long-one/0123456789/';
  const put = { at: new Date(0), type: 'put', revision: 1, partition: 1, size: 1, value: 'v', caller: writer } as const;
  const du = (keys: readonly string[], width: number): string[] => {
    const size = { keys: 123_456_789, bytes: 1e9 };
    const entries = keys.map((key) => ({ ...size, key, writtenBytesPerSecond: 9, writers: [writer] }));
    return duLines({ ...size, entries, missing: [] }, width);
  };
  const changes = (keys: readonly string[], width: number): string[] =>
    changeLines({ changes: keys.map((key) => ({ ...put, key })), more: false, missing: [], horizons: [] }, width);
  const top = (keys: readonly string[], width: number): string[] => {
    const named = keys.map((key) => ({ ...load, key, callers: [writer] }));
    const ranges = [{ ...load, prefix: folder, callers: [writer] }];
    const shown = { ...report, callers: [{ ...load, ...writer }], keys: named, ranges, watches: ranges };
    return topLines(shown, { limit: 10, sort: 'cost' }, width).slice(2);
  };

  describe.each(Object.entries({ du, changes, top }))('in %s', (_, linesOf) => {
    test.each([
      ['at the end', (n: number) => `${folder}order-${n}`],
      ['at the start', (n: number) => `${n}/${folder}`],
      ['in the middle', (n: number) => `${folder}order-${n}/${folder}`],
      ['between wide characters', (n: number) => `${'語'.repeat(60)}${n}${'😀'.repeat(60)}`],
    ])('fit, and show a difference %s', (_, nameOf) => {
      for (const width of [60, 80, 120]) {
        const lines = linesOf([nameOf(1), nameOf(2)], width);
        const text = lines.join('\n');
        expect(Math.max(...lines.map((line) => line.replaceAll('語', '..').length)), text).toBeLessThanOrEqual(width);
        expect(lines, text).not.toEqual(linesOf([nameOf(2), nameOf(1)], width));
        expect(text).not.toMatch(/\p{Surrogate}/u);
      }
    });

    test('keep both ends of the name and of its caller', () => {
      const text = linesOf([`${folder}order-1`], 80).join('\n');
      expect(text).toMatch(/ shop\/\S*…\S*\/order-1\b/);
      expect(text).toMatch(/ 127\.0\.0\.1\/\S*…\S*abcdef\b/);
    });
  });
});
