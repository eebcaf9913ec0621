/** The S3 store with the real SDK, against the rules of the providers and over slow links. */
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { FileStore } from '../../../src/archive/stores/file-store.ts';
import { openStore } from '../../../src/archive/stores/open-store.ts';
import { bucketError, StrictBucket } from './strict-bucket.ts';

const MiB = 1024 * 1024;
const data = randomBytes(40_000_000);
const never = new Promise<never>(() => undefined);
let bucket: StrictBucket;
let store: FileStore;

beforeEach(async () => {
  bucket = await StrictBucket.open();
  store = open('s3://bucket/x');
});

function open(location: string): FileStore {
  const opened = openStore(location);
  onTestFinished(() => opened.close());
  return opened;
}

/** In chunks of uneven sizes, like those of a compressor. */
async function* file(bytes: number, onRead?: (at: number) => void): AsyncGenerator<Buffer> {
  for (let at = 0, size = 100_000; at < bytes; at += size, size += 7) {
    onRead?.(at);
    yield data.subarray(at, Math.min(bytes, at + size));
  }
}

async function expectStored(bytes: number, onRead?: () => void): Promise<void> {
  await store.write('c/file', file(bytes, onRead));
  expect(bucket.objects.get('x/c/file')?.equals(data.subarray(0, bytes))).toBe(true);
}

describe('the rules of the providers', () => {
  it.each([0, 8 * MiB, 8 * MiB + 1, 16 * MiB, 17 * MiB])('allow the parts of %i bytes', (bytes) => expectStored(bytes));

  it.each([100, 9 * MiB])('allow %i bytes under Object Lock', async (bytes) => {
    bucket.hasObjectLock = true;
    await expectStored(bytes);
  });

  it('allow a delete of an absent file', async () => {
    await expect(store.remove('c/absent')).resolves.toBeUndefined();
  });

  it('slow down the writes of one key, which are then refused no more', async () => {
    vi.stubEnv('AWS_MAX_ATTEMPTS', '1');
    bucket.limitsWrites = true;
    for (const bytes of [1, 2, 3, 4]) await expectStored(bytes);
    expect(bucket.statuses.filter((status) => status === 429).length).toBeLessThan(2);
  });

  it.each([
    [400, 'RequestTimeout', 'unavailable', 'RequestTimeout'],
    [400, 'BadDigest', 'unavailable', 'BadDigest'],
    [403, 'AccessDenied', 'refused', 'AccessDenied'],
    [403, 'RetentionPolicyNotMet', 'refused', 'must allow x/c/file to be replaced'],
    [409, 'ObjectLockedByBucketPolicy', 'refused', 'must allow x/c/file to be replaced'],
  ])('make %i %s count as %s', async (status, name, code, text) => {
    bucket.intercept = () => bucketError(status, name);
    await expect(expectStored(1)).rejects.toMatchObject({ code, message: expect.stringContaining(text) as string });
  });
});

describe('an upload in parts', () => {
  it('outlasts more failures of a part than the SDK retries', async () => {
    let failures = 0;
    bucket.intercept = (operation, serve) =>
      operation === 'part' && failures++ < 4 ? bucketError(503, 'ServiceUnavailable') : serve();
    await expectStored(9 * MiB);
  });

  it('succeeds if the response to its completion is lost', async () => {
    bucket.intercept = (operation, serve) =>
      operation === 'complete' && bucket.uploads.size > 0 ? { ...serve(), cutAt: 0 } : serve();
    await expectStored(9 * MiB);
  });

  it('fails if a lifecycle rule has aborted it', async () => {
    bucket.intercept = (operation, serve) => (operation === 'complete' ? bucketError(404, 'NoSuchUpload') : serve());
    await expect(store.write('c/file', file(9 * MiB))).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('passes on the error of its source, and leaves nothing', async () => {
    const error = new Error('The node was lost.');
    const source = file(17 * MiB, (at) => {
      if (at > 9 * MiB) throw error;
    });
    await expect(store.write('c/file', source)).rejects.toBe(error);
    expect([bucket.objects.size, bucket.uploads.size]).toEqual([0, 0]);
  });

  it('ends when the store is closed, and leaves nothing', async () => {
    bucket.intercept = (operation, serve) => {
      if (operation !== 'part') return serve();
      store.close();
      return never;
    };
    await expect(store.write('c/file', file(17 * MiB))).rejects.toMatchObject({ code: 'unavailable' });
    await expect.poll(() => bucket.uploads.size).toBe(0);
  });
});

describe('a download that breaks', () => {
  const content = data.subarray(0, MiB);
  beforeEach(() => {
    bucket.objects.set('x/c/file', content);
    bucket.intercept = (_, serve) => ({ ...serve(), cutAt: 400_000 });
  });

  it('continues where it was', async () => {
    expect((await buffer((await store.read('c/file'))!)).equals(content)).toBe(true);
  });

  it('does not continue with another version of the file', async () => {
    const chunks = await store.read('c/file');
    bucket.objects.set('x/c/file', data.subarray(1, MiB + 1));
    await expect(buffer(chunks!)).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('does not continue if the server gives no ETag by which to tell the versions apart', async () => {
    bucket.intercept = (_, serve) => {
      const response = serve();
      const { ETag: _tag, ...headers } = response.headers!;
      return { ...response, headers, cutAt: 400_000 };
    };
    await expect(buffer((await store.read('c/file'))!)).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('does not continue if the server ignores the range', async () => {
    const chunks = await store.read('c/file');
    bucket.intercept = (_, serve) => ({ headers: { ETag: serve().headers!['ETag']! }, body: content });
    await expect(buffer(chunks!)).rejects.toMatchObject({ code: 'unavailable' });
  });
});

describe('a slow link', () => {
  /** The clock advances as the bytes pass. */
  function limitTo(kilobytesPerSecond: number): void {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] });
    const now = vi.spyOn(performance, 'now').mockImplementation(() => Date.now());
    onTestFinished(() => {
      now.mockRestore();
      vi.useRealTimers();
    });
    bucket.onBytes = (bytes) => vi.advanceTimersByTime(bytes / kilobytesPerSecond);
  }

  it('does not keep the source waiting for a whole part', async () => {
    let received = 0;
    const receivedAtReads: number[] = [];
    bucket.onBytes = (bytes) => (received += bytes);
    await expectStored(data.length, () => receivedAtReads.push(received));
    const gaps = receivedAtReads.slice(1).map((bytes, at) => bytes - receivedAtReads[at]!);
    expect(Math.max(...gaps)).toBeLessThan(8 * MiB);
  });

  it.each([
    [17 * MiB, 50],
    [9 * MiB, 10],
    [MiB, 5],
  ])('carries %i bytes at %i kB/s', async (bytes, rate) => {
    limitTo(rate);
    await expectStored(bytes);
  });

  it('carries a small write that waits for a part', async () => {
    limitTo(200);
    bucket.onBytes = () => undefined;
    bucket.intercept = async (operation, serve) => {
      if (operation === 'put') vi.advanceTimersByTime((8 * MiB) / 200);
      if (operation === 'part') small ??= store.write('c/small', file(100));
      if (operation === 'part') await small?.catch(() => undefined);
      return serve();
    };
    let small: Promise<void> | undefined;
    await expectStored(9 * MiB);
    await expect(small).resolves.toBeUndefined();
  });

  it('carries a listing of several pages, and a download', async () => {
    limitTo(5);
    const names = Array.from({ length: 1500 }, (_, at) => String(at).padStart(300, '0'));
    for (const name of names) bucket.objects.set(`x/c/${name}`, data.subarray(0, MiB));
    expect(await store.list('c')).toEqual(names);
    expect((await buffer((await store.read(`c/${names[0]!}`))!)).length).toBe(MiB);
  });

  it.each([
    [100, 31_000],
    [MiB, 600_000],
  ])('is told from a server that does not respond to %i bytes within %i ms', async (bytes, waitMs) => {
    limitTo(1000);
    bucket.intercept = () => {
      vi.advanceTimersByTime(waitMs);
      return never;
    };
    await expect(expectStored(bytes)).rejects.toThrow('Cannot write to s3://bucket/x/c/: no response.');
  });
});

describe('the path of an archive', () => {
  async function expectFoundAt(path: string, prefix: string): Promise<void> {
    await open(`s3://bucket/${path}`).write('c/file', file(1));
    const reader = open(`s3://bucket/${path}`);
    expect([await reader.folders(), await reader.list('c')]).toEqual([['c'], ['file']]);
    expect([...bucket.objects.keys()]).toEqual([`${prefix}c/file`]);
  }

  describe.each(['kept', 'resolved', 'refused'] as const)('where dots are %s', (dots) => {
    it.each([
      ['./x', 'x/'],
      ['y/..//x/.', 'x/'],
      ['.', ''],
    ])('may be %s', async (path, prefix) => {
      bucket.dots = dots;
      await expectFoundAt(path, prefix);
    });
  });

  it.each(['...', '%2e/x', ' a b+c ', 'a?b#c&<', 'a\\b', '$&', 'é'])('may be "%s"', (path) =>
    expectFoundAt(path, `${path}/`),
  );

  it.each(['./x', '../x'])('stays %s if the files are there', async (path) => {
    bucket.objects.set(`${path}/c/file`, data);
    await expectFoundAt(path, `${path}/`);
  });

  it('is not chosen while the bucket refuses every request', async () => {
    bucket.objects.set('./x/c/file', data);
    const reader = open('s3://bucket/./x');
    bucket.intercept = () => bucketError(403, 'AccessDenied');
    await expect(reader.folders()).rejects.toMatchObject({ code: 'refused' });
    bucket.intercept = (_, serve) => serve();
    expect(await reader.folders()).toEqual(['c']);
  });

  it.each(['s3://bucket/../x', 's3://./x', 's3://../x'])('may not leave the bucket, as in %s', async (location) => {
    await expect(async () => open(location).write('c/file', file(1))).rejects.toMatchObject({ code: 'refused' });
    expect(bucket.objects.size).toBe(0);
  });
});
