import { createHash } from 'node:crypto';
import { gunzipSync, gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BackupError } from '../../../src/api/backup/backup-error.ts';
import type { ByteSource } from '../../../src/api/backup/decompress.ts';
import { lineBytesMax, type BackupRecord } from '../../../src/api/backup/format.ts';
import { readBackup } from '../../../src/api/backup/reader.ts';
import { writeBackup } from '../../../src/api/backup/writer.ts';
import { backupOf, record, sampleHeader } from './support.ts';

const samples = [record('a', '1'), record('b', '', { contentType: 'text/plain', ttlMs: 1500 })];

/** Version 1 as released. Every later version must still read it. */
const headerLine =
  '{"format":"flotilla-backup","version":1,"id":"0123456789abcdef0123456789abcdef",' +
  '"clusterId":"fedcba9876543210fedcba9876543210","createdAt":"2026-01-02T03:04:05.000Z","generation":1,' +
  '"revisions":[7,9],"keysMax":3,"bytesMax":100}\n';
const body =
  headerLine +
  '{"keyBase64":"YQ==","valueBase64":"MQ=="}\n' +
  '{"keyBase64":"Yg==","valueBase64":"","contentType":"text/plain","ttlMs":1500}\n' +
  '{"end":true,"keys":2,"bytes":3,"leasedKeys":0}\n';

function sealed(text: string): Buffer {
  return Buffer.from(`${text}{"sha256":"${createHash('sha256').update(text).digest('hex')}"}\n`);
}

async function read(source: ByteSource) {
  const records: BackupRecord[] = [];
  const summary = await readBackup(source, { onRecords: (batch) => void records.push(...batch) });
  return { records, summary };
}

async function verdict(...chunks: Uint8Array[]): Promise<string> {
  try {
    await readBackup(chunks);
    return 'accepted';
  } catch (error) {
    if (error instanceof BackupError) return error.problem;
    throw error;
  }
}

function* inChunks(bytes: Buffer, size: number): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

const bytes = (minLength: number) => fc.uint8Array({ minLength, maxLength: 40 }).map((array) => Buffer.from(array));
const anyRecords = fc.array(
  fc.record({ key: bytes(1), value: bytes(0), contentType: fc.string({ unit: 'grapheme' }), ttlMs: fc.nat() }),
  { maxLength: 20 },
);

describe('the backup format', () => {
  it('has the documented bytes', async () => {
    expect(gunzipSync(await backupOf(samples)).toString()).toBe(sealed(body).toString());
    const { records, summary } = await read([sealed(body)]);
    expect(records).toEqual(samples);
    expect(summary).toEqual({
      header: sampleHeader,
      keys: 2,
      bytes: 3,
      leasedKeys: 0,
      sha256: createHash('sha256').update(body).digest('hex'),
      largest: { keyBytes: 1, valueBytes: 1, contentTypeBytes: 10 },
    });
  });

  it('returns any records, compressed or not, however the bytes are split', async () => {
    const property = fc.property(anyRecords, fc.integer({ min: 1, max: 500 }), async (records, size) => {
      const file = await backupOf(records);
      expect((await read(inChunks(file, size))).records).toEqual(records);
      expect((await read(inChunks(gunzipSync(file), size))).records).toEqual(records);
    });
    await fc.assert(property, { numRuns: 50 });
  });

  it('carries credentials', async () => {
    const credentials = {
      roles: [{ name: 'app', read: ['YQ=='], write: [] }],
      tokens: [{ hash: 'a'.repeat(64), name: 'ci', roles: ['app'], createdAt: 1, expiresAt: 0 }],
    };
    expect((await readBackup([await backupOf([], { credentials })])).header.credentials).toEqual(credentials);
  });

  it('refuses every truncation', async () => {
    for (const file of [await backupOf(samples), sealed(body)]) {
      for (let length = 0; length < file.length; length += 1) {
        expect(await verdict(file.subarray(0, length)), `${length} bytes`).toMatch(
          length < 30 ? /truncated|not_a_backup/ : /truncated/,
        );
      }
    }
  });

  it('refuses a change to any byte of the file', async () => {
    const file = await backupOf(samples);
    for (let at = 0; at < file.length; at += 1) {
      const altered = Buffer.from(file);
      altered[at]! ^= 0xff;
      expect(await verdict(altered), `byte ${at}`).not.toBe('accepted');
    }
  });

  it('refuses any edit of the content, even if it is compressed again', async () => {
    const edit = fc.record({ at: fc.nat(), removed: fc.nat(3), inserted: fc.string({ maxLength: 3 }) });
    const property = fc.property(anyRecords, edit, async (records, { at, removed, inserted }) => {
      const text = gunzipSync(await backupOf(records));
      const start = at % (text.length + 1);
      const edited = Buffer.concat([text.subarray(0, start), Buffer.from(inserted), text.subarray(start + removed)]);
      fc.pre(!edited.equals(text));
      expect(await verdict(gzipSync(edited))).not.toBe('accepted');
    });
    await fc.assert(property, { numRuns: 300 });
  });

  it('refuses reordered lines, and anything after the end', async () => {
    const [header, a, b, ...trailer] = sealed(body).toString().split('\n');
    expect(await verdict(Buffer.from([header, b, a, ...trailer].join('\n')))).toBe('corrupt');
    for (const file of [await backupOf(samples), sealed(body)]) {
      for (const extra of [Buffer.alloc(4), Buffer.from('\n\n'), Buffer.from('junk'), file]) {
        expect(await verdict(file, extra)).toBe('corrupt');
        expect(await verdict(Buffer.concat([file, extra]))).toBe('corrupt');
      }
    }
  });

  it.each([
    ['"YQ=="', '"Y*=="', 'corrupt'],
    ['"keyBase64":"YQ=="', '"keyBase64":""', 'corrupt'],
    ['1500', '-1', 'corrupt'],
    ['"keys":2', '"keys":3', 'corrupt'],
    ['"generation":1', '"generation":0', 'corrupt'],
    ['"version":1', '"version":2', 'unsupported_version'],
    ['flotilla-backup', 'other', 'not_a_backup'],
    ['"ttlMs"', '"later":true,"ttlMs"', 'accepted'],
  ])('with a valid checksum, %s changed to %s is %s', async (from, to, expected) => {
    expect(await verdict(sealed(body.replace(from, to)))).toBe(expected);
  });

  it('stops reading an endless line', async () => {
    const filler = Buffer.alloc(1024 * 1024, 'a');
    let fed = 0;
    function* endless(): Generator<Buffer> {
      yield Buffer.from(headerLine);
      for (; ; fed += filler.length) yield filler;
    }
    await expect(readBackup(endless())).rejects.toThrow('line 2 is too long');
    expect(fed).toBeLessThanOrEqual(lineBytesMax);
  });

  it('passes on the errors of a source and of a visitor', async () => {
    const file = await backupOf(samples);
    const failure = new Error('failed');
    function* failing(): Generator<Buffer> {
      yield file.subarray(0, 50);
      throw failure;
    }
    await expect(readBackup(failing())).rejects.toBe(failure);
    await expect(readBackup([file], { onHeader: () => Promise.reject(failure) })).rejects.toBe(failure);
  });

  it('reads a few batches ahead of the compression, but not all', async () => {
    let pulled = 0;
    function* batches(): Generator<BackupRecord[]> {
      for (; pulled < 100; pulled += 1) yield [record('key', 'x'.repeat(100_000))];
    }
    const chunks = writeBackup({ header: sampleHeader, batches: batches() });
    await chunks.next();
    expect(pulled).toBeGreaterThan(2);
    expect(pulled).toBeLessThan(20);
    await chunks.return();
  });

  it('writes no trailer when its source fails', async () => {
    function* batches(): Generator<BackupRecord[]> {
      yield samples;
      throw new Error('source lost');
    }
    const chunks: Buffer[] = [];
    const writing = async (): Promise<void> => {
      for await (const chunk of writeBackup({ header: sampleHeader, batches: batches() })) chunks.push(chunk);
    };
    await expect(writing()).rejects.toThrow('source lost');
    expect(await verdict(...chunks)).toBe('truncated');
  });
});
