/** Reading dumps. The fixtures are output of the real programs; see `fixtures/regenerate.sh`. */
import { readFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DumpParser, type DumpOptions, type ImportRecord } from '../../../src/libraries/import-export/dump-parser.ts';
import { ExportWriter, type ExportRecord } from '../../../src/libraries/import-export/export-format.ts';
import { InputError } from '../../../src/libraries/import-export/input-error.ts';
import { JsonSplitter } from '../../../src/libraries/import-export/json-splitter.ts';
import { readDump } from '../../../src/libraries/import-export/read-dump.ts';
import { encodings, refusedEncodings } from '../../cli/encodings.ts';

const fixture = (name: string): string => readFileSync(new URL(`fixtures/${name}`, import.meta.url), 'utf8');
const runs = { numRuns: 200 };

async function read(input: string | Buffer, options: DumpOptions = {}, chunkBytes = 64) {
  const bytes = Buffer.from(input);
  const chunks = Array.from({ length: Math.ceil(bytes.length / chunkBytes) }, (_, at) =>
    bytes.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  const parser = new DumpParser(options);
  const records: Omit<ImportRecord, 'place'>[] = [];
  const problems: string[] = [];
  const report = ({ place, message }: InputError): number =>
    problems.push(`${[place?.line, place?.column].filter((one) => one !== undefined).join(':')} ${message}`);
  try {
    for await (const items of readDump(() => chunks, parser)) {
      for (const item of items) {
        if (item instanceof InputError) report(item);
        else records.push({ ...item, ...{ place: undefined } });
      }
    }
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    report(error);
  }
  return { format: parser.format, records, problems };
}

const problemsOf = async (input: string | Buffer): Promise<string> => (await read(input)).problems.join('\n');

function record(key: string | Buffer, value: string | Buffer, more = {}): object {
  return { key: Buffer.from(key), value: Buffer.from(value), ...more };
}

function exported(records: readonly ExportRecord[]): string {
  const writer = new ExportWriter();
  const blocks = records.map((one) => {
    writer.add(one);
    return writer.take();
  });
  return writer.header() + blocks.join('') + writer.finish();
}

const binary = Buffer.of(0, 0xff, 0xfe, 0x80);
const sample = exported([
  { key: 'name', value: Buffer.from('Zoë 🚢 "}]\\'), contentType: 'text/plain', ttlMs: 5000 },
  { key: binary, value: binary, contentType: 'application/octet-stream', ttlMs: undefined },
  { key: 'zero', value: Buffer.of(0), contentType: undefined, ttlMs: undefined },
]);

describe('an export', () => {
  it('shows text as text, and binary data as base64', () => {
    expect(sample.split('\n')).toEqual([
      '{"format":"flotilla-export","version":1}',
      String.raw`{"key":"name","value":"Zoë 🚢 \"}]\\","contentType":"text/plain","ttlMs":5000}`,
      '{"keyBase64":"AP/+gA==","valueBase64":"AP/+gA=="}',
      '{"key":"zero","valueBase64":"AA=="}',
      '{"end":true,"keys":3,"encodingCheck":"ß✓"}',
      '',
    ]);
  });

  it.each([
    ['a !#[]~', '"value":"a !#[]~"'],
    ['a"', String.raw`"value":"a\""`],
    ['a\\', String.raw`"value":"a\\"`],
    ['a\t', String.raw`"value":"a\t"`],
    ['a\x7f', '"valueBase64":"YX8="'],
    ['a\ufffd', '"value":"a\ufffd"'],
    [Buffer.of(0x61, 0xff), '"valueBase64":"Yf8="'],
  ])('writes the value %j as %s', (value, field) => {
    const lines = exported([{ key: 'k', value: Buffer.from(value), contentType: undefined, ttlMs: undefined }]);
    expect(lines.split('\n')[1]).toBe(`{"key":"k",${field}}`);
  });

  it('reads back every key and value, wherever the chunks end', async () => {
    const tricky = fc.constantFrom('\ufeff', '"', '\\', '{', '}', ']', '\n', '\r', '\u2028', '🚢', 'a', '"kvs":[');
    const bytes = fc.oneof(fc.uint8Array(), fc.string({ unit: tricky })).map((one) => Buffer.from(one));
    const records = fc.array(
      fc.record({
        key: bytes.filter((key) => key.length > 0),
        value: bytes,
        contentType: fc.constantFrom(undefined, 'text/plain; name="é"'),
        ttlMs: fc.option(fc.integer({ min: 1 }), { nil: undefined }),
      }),
    );
    const property = fc.property(records, fc.integer({ min: 1, max: 99 }), async (written, chunkBytes) => {
      expect(await read(exported(written), {}, chunkBytes)).toEqual({
        format: 'flotilla',
        records: written,
        problems: [],
      });
    });
    await fc.assert(property, runs);
  });

  it('is refused with a line missing or added, unless that is allowed', async () => {
    const lines = sample.split('\n');
    const shorter = lines.toSpliced(2, 1).join('\n');
    expect(await problemsOf(shorter)).toMatch(/^4 The export declares 3 keys but has 2\./);
    expect(await problemsOf(lines.toSpliced(2, 0, lines[2]!).join('\n'))).toMatch(/declares 3 keys but has 4/);
    expect(await problemsOf(`${lines.slice(0, 2).join('\n')}\n${sample}`)).toMatch(/^3 The export is truncated/);
    expect(await read(shorter, { allowPartial: true })).toMatchObject({ records: { length: 2 }, problems: [] });
  });

  it('is refused if a code page garbled its text, or if its version is newer', async () => {
    expect(await problemsOf(Buffer.from(sample).toString('latin1'))).toMatch(/^5 .*garbled.*--output/);
    expect(await problemsOf(sample.replace('"version":1', '"version":2'))).toMatch(/^1 .*newer Flotilla/);
  });
});

describe('output of other programs', () => {
  it('etcd: omitted empty values, binary keys and 64-bit lease ids', async () => {
    expect(await read(fixture('etcd.json'))).toEqual({
      format: 'etcd',
      problems: [],
      records: [
        record('/app/binary', binary),
        record('/app/config', '{"retries": 3}\r\n'),
        record('/app/empty', ''),
        record('/app/name', 'Zoë 東京 🚢'),
        record(Buffer.from('/app/\xff\xfe', 'latin1'), 'binary key'),
        record('/service/web-1', '10.0.0.1', { dropped: 'lease' }),
      ],
    });
  });

  it('etcd: a dump made with --limit or --keys-only needs a flag', async () => {
    expect(await problemsOf(fixture('etcd-limit.json'))).toMatch(/only 2 of etcd's 6 keys/);
    expect(await problemsOf(fixture('etcd-keys-only.json'))).toMatch(/without --keys-only/);
    expect((await read(fixture('etcd-limit.json'), { allowPartial: true })).problems).toEqual([]);
    expect((await read(fixture('etcd-keys-only.json'), { format: 'etcd' })).problems).toEqual([]);
  });

  it('Consul: folders, empty values and 64-bit flags', async () => {
    expect(await read(fixture('consul.json'))).toEqual({
      format: 'consul',
      problems: [],
      records: [
        record('app/<größe> & more', '42'),
        record('app/binary', binary),
        record('app/empty', ''),
        record('app/flagged', 'yes', { dropped: 'flags' }),
        record('app/folder/', ''),
        record('app/name', 'Zoë 東京 🚢'),
      ],
    });
  });

  it('the released scan --json', async () => {
    const { records, problems } = await read(fixture('released-scan.jsonl'));
    expect([records.length, problems]).toEqual([13, []]);
    expect(records).toContainEqual(record(Buffer.from('/app/\xff\xfe', 'latin1'), 'binary key'));
    const expiresAt = Date.parse(/"expiresAt":"(.*?)"/.exec(fixture('released-scan.jsonl'))![1]!);
    expect(records.at(-1)).toEqual(record('typed', '{"a":1}', { expiresAt }));
  });

  it.each(['etcd-empty.json', 'consul-empty.json'])('%s has no keys', async (name) => {
    expect(await read(fixture(name))).toMatchObject({ records: [], problems: [] });
  });

  it('records that jq took out of their array are still recognized', async () => {
    const lines = (items: unknown): string => (items as object[]).map((item) => JSON.stringify(item)).join('\n');
    const [etcd, consul] = [fixture('etcd.json'), fixture('consul.json')];
    expect(await read(lines((JSON.parse(etcd) as { kvs: unknown }).kvs))).toEqual(await read(etcd));
    expect(await read(lines(JSON.parse(consul)))).toEqual(await read(consul));
  });

  it('an array whose values may be text or base64 needs --format', async () => {
    const input = '[{"key":"a","value":"abcd"}]';
    expect(await problemsOf(input)).toMatch(/^1 Cannot tell/);
    expect((await read(input, { format: 'flotilla' })).records).toEqual([record('a', 'abcd')]);
    expect((await read(input, { format: 'consul' })).records).toEqual([record('a', Buffer.from('abcd', 'base64'))]);
  });
});

const dumps = { export: sample, etcd: fixture('etcd.json'), consul: fixture('consul.json') };

describe.each(Object.entries({ ...dumps, scan: fixture('released-scan.jsonl') }))('a dump of %s', (_, text) => {
  it.each<readonly [string, (text: string) => string | Buffer]>([
    ...encodings,
    ['CRLF and blank lines', (plain) => `\n${plain}`.replaceAll('\n', '\r\n \r\n')],
    ['no final newline', (plain) => plain.trimEnd()],
    ['gzip', (plain) => gzipSync(plain)],
    ['indentation', (plain) => plain.replaceAll(/^\{.*\}$/gm, (line) => JSON.stringify(JSON.parse(line), null, 2))],
  ])('reads the same with %s', async (_, change) => {
    expect(await read(change(text), {}, 7)).toEqual(await read(text));
  });

  it('can be concatenated with another', async () => {
    const { records } = await read(text);
    expect(await read(`\ufeff${text}\ufeff${text}`)).toMatchObject({ records: [...records, ...records], problems: [] });
  });

  it('never fails with anything but an InputError, whichever byte is changed', async () => {
    const bytes = Buffer.from(text);
    const property = fc.property(fc.nat(bytes.length - 1), fc.nat(255), async (at, byte) => {
      await expect(read(Buffer.from(bytes).fill(byte, at, at + 1))).resolves.toBeDefined();
    });
    await fc.assert(property, runs);
  });
});

it.each(Object.entries(dumps))('a dump of %s is refused wherever it is cut off', async (_, text) => {
  for (const bytes of [Buffer.from(text.trimEnd()), gzipSync(text)]) {
    for (let length = 0; length < bytes.length; length += 1) {
      expect((await read(bytes.subarray(0, length), {}, 1024)).problems, `${length} bytes`).not.toEqual([]);
    }
  }
});

describe('a bad record', () => {
  it.each([
    ['{"key":"","value":"v"}', 'The key is empty'],
    ['{"value":"v"}', 'no "key"'],
    ['{"key":"k"}', '--keys-only'],
    ['{"key":"k","value":5}', '"value" must be a string'],
    ['{"key":"k","vaule":"v"}', 'Unknown field "vaule"'],
    ['{"key":"k","valueBase64":"a b"}', 'standard base64'],
    ['{"key":"k","value":"v","valueBase64":""}', 'not both'],
    ['{"key":"\\ud800","value":"v"}', 'unpaired surrogate'],
    ['{"key":"k","value":"v","contentType":"a\\nb"}', '"contentType" must be'],
    ['{"key":"k","value":"v","ttlMs":0}', '"ttlMs" must be'],
    ['{"key":"k","value":"v","ttl":"soon"}', 'Invalid ttl "soon"'],
    ['{"key":"k","value":"v","ttl":1,"ttlMs":1}', 'only one of'],
    ['{"key":"k","value":"v","expiresAt":"2030-01-01T00:00:00"}', 'with a zone'],
    ['{"key":"k","value":"v","expiresAt":"2030-02-30T00:00:00Z"}', 'a valid time'],
    ['{"key":"k","value":"v","expiresAt":"2999-01-01T00:00:00Z"}', 'within 10 years'],
    ['{"key":"k","value":secret}', 'Invalid JSON'],
    ['{"key":"k","value":"v"', 'no closing brace'],
    ['{"key":"k","value":"v}', 'ends inside a string'],
    ['key=value', 'cannot start with "k"'],
  ])('%s is named by its line', async (line, message) => {
    const good = '{"key":"a","value":"b"}\r\n';
    const { problems } = await read(Buffer.from(`${good}\r\n${line}\r\n${good}`, 'latin1'));
    expect(problems).toEqual([expect.stringMatching(/^3 /)]);
    expect(problems[0]).toContain(message);
    expect(problems[0]).not.toContain('secret');
  });

  it("is named by its column too on etcd's one line, and by its first line in Consul's array", async () => {
    const column = dumps.etcd.indexOf('{"key":"L2FwcC9uYW1l"') + 1;
    expect(await problemsOf(dumps.etcd.replace('L2FwcC9uYW1l', '?'))).toMatch(new RegExp(`^1:${column} "key" must`));
    expect(await problemsOf(dumps.consul.replace('eWVz', '?'))).toMatch(/^17 "value" must/);
  });

  it('is refused before it fills the memory', () => {
    const splitter = new JsonSplitter(100);
    expect([...splitter.push('{"key":"k","value":"')]).toEqual([]);
    expect(() => [...splitter.push('x'.repeat(100))]).toThrow('larger than any cluster accepts');
  });
});

it.each(refusedEncodings)('a dump in %s is refused with the remedy', async (_, encode) => {
  expect(await problemsOf(encode('{"key":"k","value":"café"}\n'))).toMatch(/byte order mark\. Save it as UTF-8/);
});

it('a snapshot of etcd is refused as such', async () => {
  expect(await problemsOf(Buffer.of(0xed, 0xda, 0x0c, 0xed, 0xff))).toContain('no etcd or Consul snapshots');
});

it.each(['/app/name\nvalue\n', '{"name":"package"}', '[1]'])(
  'another kind of file is refused with the list of formats: %j',
  async (input) => expect(await problemsOf(input)).toMatch(/^\d? Unknown format.*-w json/),
);

describe('JSON of another shape', () => {
  const kv = '{"key":"YQ==","value":"Yg==","mod_revision":2}';
  const bare = '{"key":"YQ==","mod_revision":2}';
  const response = (...kvs: string[]): string => `{"header":{"revision":3},"kvs":[${kvs.join()}]}\n`;

  it.each([
    [`{"header":{"revision":3,"kvs":[${kv}]}}`, '"header" contains "kvs"'],
    [`[${response(kv)}]`, "jq '.[]'"],
    [`{"header":{"revision":3},"kvs":{"0":${kv}}}`, '"kvs" must be an array'],
    [`{"header":{"revision":3},"responses":[${response(kv)}]}`, 'Unknown field "responses"'],
    ['{"header":{"revision":3},"deleted":4}', 'Unknown field "deleted"'],
    ['{"header":"Report"}', 'no etcd response'],
    ['{"header":{"title":"Report"}}', 'no etcd response'],
    ['{"header":{"revision":3},"count":6}', '--count-only'],
    [`{"kvs":[${kv}],"count":"many"}`, '"count" must be a number'],
    [`{"kvs":[${kv},${kv}],"count":1}`, 'declares 1 keys but has 2'],
    ['{"end":true,"keys":0,"data":[{"key":"a","value":"b"}]}', 'Unknown field "data"'],
    [',\n', 'no JSON'],
    [response(kv) + response(bare, bare), '--keys-only'],
    [`${bare}\n${bare}`, '--keys-only'],
  ])('is refused with the cause: %s', async (input, cause) => expect(await problemsOf(input)).toContain(cause));

  it.each([
    [response(bare), 'etcd'],
    [bare, 'etcd'],
    ['[{"key":"a","flags":0}]', 'consul'],
    ['{"key":"L2FwcC9h","value":"Yg=="}', 'etcd'],
    ['{"key":"Zm9v","value":"YmFy"}', 'flotilla'],
  ] as const)('needs its format named if it is ambiguous: %s', async (input, format) => {
    expect(await problemsOf(input)).toContain(`--format ${format}`);
    expect(await read(input, { format })).toMatchObject({ records: { length: 1 }, problems: [] });
  });

  it.each([response(kv), '[]', '{"key":"name","value":"abcd"}', '{"key":"blog","value":"test"}'])(
    'is not ambiguous: %s',
    async (input) => expect(await problemsOf(input)).toBe(''),
  );
});
