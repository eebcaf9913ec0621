/** An archive in an S3 bucket. The AWS SDK is an optional peer, and finds its credentials and endpoint itself. */
import type { Readable } from 'node:stream';
import type * as Sdk from '@aws-sdk/client-s3';
import { errorMessage } from '../../base/errors.ts';
import { clearTimeout, setTimeout } from '../../base/real-timers.ts';
import { ArchiveError } from '../archive-error.ts';
import type { FileStore } from './file-store.ts';

type Request<Result> = (s3: Sdk.S3, options: { readonly abortSignal: AbortSignal }) => Promise<Result>;

/** For a response, and for each chunk of a download. An upload gets more time for its size. */
const silenceMs = 30_000;
const uploadBytesPerMsMin = 100;
/** An upload has at most 10,000 parts. They grow by this size after every 500, which allows over 800 GiB. */
const partBytes = 8 * 1024 * 1024;
const partsOfOneSize = 500;

export class S3Store implements FileStore {
  readonly concurrency = 16;
  readonly #bucket: string;
  /** Empty, or ends with a slash. */
  readonly #prefix: string;
  readonly #inFlight = new Set<AbortController>();
  #client: Promise<Sdk.S3> | undefined;

  constructor(bucket: string, path: readonly string[]) {
    this.#bucket = bucket;
    this.#prefix = path.map((part) => `${part}/`).join('');
  }

  describe(path: string): string {
    return `s3://${this.#bucket}/${this.#prefix}${path}`;
  }

  folders(): Promise<readonly string[]> {
    return this.#list('', ({ CommonPrefixes = [] }) => CommonPrefixes.map(({ Prefix = '' }) => Prefix.slice(0, -1)));
  }

  list(folder: string): Promise<readonly string[]> {
    return this.#list(`${folder}/`, ({ Contents = [] }) => Contents.map(({ Key = '' }) => Key));
  }

  async read(path: string): Promise<AsyncIterable<Uint8Array> | undefined> {
    const response = await this.#send('read', path, (s3, options) =>
      s3.getObject(this.#object(path), options).catch((error: unknown) => {
        if ((error as Error).name !== 'NoSuchKey') throw error;
      }),
    );
    return response === undefined ? undefined : this.#chunksOf(response.Body as Readable, path);
  }

  /** Only one part is in memory at a time. S3 shows an object only once its upload is complete. */
  async write(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const object = this.#object(path);
    const send = <Result>(request: Request<Result>, bytes = 0): Promise<Result> =>
      this.#send('write to', path.replace(/[^/]*$/, ''), request, bytes);
    const Parts: Sdk.CompletedPart[] = [];
    let UploadId: string | undefined;
    try {
      for await (const { Body, isLast } of partsOf(chunks)) {
        if (isLast && UploadId === undefined) {
          await send((s3, options) => s3.putObject({ ...object, Body }, options), Body.length);
          return;
        }
        UploadId ??= (await send((s3, options) => s3.createMultipartUpload(object, options))).UploadId;
        const part = { ...object, UploadId, PartNumber: Parts.length + 1, Body };
        const { ETag } = await send((s3, options) => s3.uploadPart(part, options), Body.length);
        Parts.push({ PartNumber: part.PartNumber, ETag });
      }
      const upload = { ...object, UploadId, MultipartUpload: { Parts } };
      await send((s3, options) => s3.completeMultipartUpload(upload, options), Parts.length * partBytes);
    } catch (error) {
      if (UploadId !== undefined) {
        await send((s3, options) => s3.abortMultipartUpload({ ...object, UploadId }, options)).catch(() => undefined);
      }
      throw error;
    }
  }

  async remove(path: string): Promise<void> {
    await this.#send('delete', path, (s3, options) => s3.deleteObject(this.#object(path), options));
  }

  /** The parts of an interrupted upload are left to a lifecycle rule of the bucket. */
  removeLeftovers(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    for (const request of this.#inFlight) request.abort();
    this.#client?.then((client) => client.destroy()).catch(() => undefined);
  }

  #object(path: string): { readonly Bucket: string; readonly Key: string } {
    return { Bucket: this.#bucket, Key: this.#prefix + path };
  }

  async #list(folder: string, keysOf: (page: Sdk.ListObjectsV2Output) => readonly string[]): Promise<string[]> {
    const Prefix = this.#prefix + folder;
    const names: string[] = [];
    let ContinuationToken: string | undefined;
    do {
      const request = { Bucket: this.#bucket, Prefix, Delimiter: '/', ContinuationToken };
      const page = await this.#send('list', folder, (s3, options) => s3.listObjectsV2(request, options));
      names.push(...keysOf(page).map((key) => key.slice(Prefix.length)));
      ContinuationToken = page.NextContinuationToken;
    } while (ContinuationToken);
    return names.filter((name) => name !== '');
  }

  async *#chunksOf(body: Readable, path: string): AsyncGenerator<Uint8Array> {
    const watch = (): NodeJS.Timeout => setTimeout(() => body.destroy(new Error('no response')), silenceMs);
    let timer = watch();
    try {
      for await (const chunk of body as AsyncIterable<Buffer>) {
        clearTimeout(timer);
        yield chunk;
        timer = watch();
      }
    } catch (cause) {
      throw new ArchiveError('unavailable', `Cannot read ${this.describe(path)}: ${reasonOf(cause)}.`, { cause });
    } finally {
      clearTimeout(timer);
    }
  }

  /** The SDK retries within the time limit. */
  async #send<Result>(action: string, path: string, request: Request<Result>, bytes = 0): Promise<Result> {
    const client = await (this.#client ??= createClient());
    const stop = new AbortController();
    const timer = setTimeout(() => stop.abort(), silenceMs + bytes / uploadBytesPerMsMin);
    this.#inFlight.add(stop);
    try {
      return await request(client, { abortSignal: stop.signal });
    } catch (cause) {
      const { name, $metadata } = cause as Partial<Sdk.S3ServiceException>;
      const isRefused =
        name === 'CredentialsProviderError' || [301, 400, 401, 403, 404].includes($metadata?.httpStatusCode ?? 0);
      const message = `Cannot ${action} ${this.describe(path)}: ${stop.signal.aborted ? 'no response' : reasonOf(cause)}.`;
      throw new ArchiveError(isRefused ? 'refused' : 'unavailable', message, { cause });
    } finally {
      clearTimeout(timer);
      this.#inFlight.delete(stop);
    }
  }
}

async function createClient(): Promise<Sdk.S3> {
  const { S3 } = await import('@aws-sdk/client-s3').catch((cause: unknown) => {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const advice = 'Run "npm install @aws-sdk/client-s3" where flotilla is installed, with -g if that is global.';
    throw new ArchiveError('refused', `An archive in S3 needs the AWS SDK. ${advice}`, { cause });
  });
  const config: Sdk.S3ClientConfig = {
    // Other servers seldom have a host name for each bucket.
    forcePathStyle: Boolean(process.env['AWS_ENDPOINT_URL_S3']) || Boolean(process.env['AWS_ENDPOINT_URL']),
    followRegionRedirects: true,
    // Not all of them accept these checksums, and every file has its own.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  };
  const client = new S3(config);
  const hasRegion = await client.config.region().then(Boolean, () => false);
  return hasRegion ? client : new S3({ ...config, region: process.env['AWS_DEFAULT_REGION'] || 'us-east-1' });
}

async function* partsOf(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<{ Body: Buffer; isLast: boolean }> {
  const held: Uint8Array[] = [];
  let bytes = 0;
  let parts = 0;
  for await (const chunk of chunks) {
    if (bytes >= partBytes * (1 + Math.floor(parts / partsOfOneSize))) {
      yield { Body: Buffer.concat(held.splice(0)), isLast: false };
      bytes = 0;
      parts += 1;
    }
    held.push(chunk);
    bytes += chunk.length;
  }
  yield { Body: Buffer.concat(held), isLast: true };
}

/** A failure to connect to a host with several addresses has a code, but no message. */
function reasonOf(error: unknown): string {
  return (errorMessage(error) || String((error as NodeJS.ErrnoException).code)).replace(/\.$/, '');
}
