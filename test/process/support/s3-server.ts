/** SeaweedFS as an S3 server on loopback, with one bucket. */
import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { vi } from 'vitest';
import { freePorts } from '../../../src/testing/ports.ts';

export const hasS3Server = spawnSync('weed', ['version']).error === undefined;
export const bucket = 'backups';
const credentials = { accessKeyId: 'test-key', secretAccessKey: 'test-secret' };
const services = ['master', 'volume', 'filer', 's3'];
const listeners = services.flatMap((name) => [`${name}.port`, `${name}.port.grpc`]);

export class S3Server {
  /** For a process that uses the server. */
  readonly environment: Record<string, string>;
  readonly client: S3;
  readonly #directory = mkdtempSync(join(tmpdir(), 'flotilla-s3-'));
  readonly #ports: readonly number[];
  #child: ChildProcess | undefined;

  static async open(): Promise<S3Server> {
    const server = new S3Server(await freePorts(listeners.length));
    await server.start();
    return server;
  }

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
    const endpoint = `http://127.0.0.1:${ports[listeners.indexOf('s3.port')]!}`;
    this.environment = {
      AWS_ENDPOINT_URL: endpoint,
      AWS_ACCESS_KEY_ID: credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      AWS_REGION: 'us-east-1',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    this.client = new S3({
      endpoint,
      credentials,
      region: 'us-east-1',
      forcePathStyle: true,
      maxAttempts: 1,
      defaultsMode: 'standard',
    });
    const keys = [{ accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey }];
    const identities = [{ name: 'test', credentials: keys, actions: ['Admin', 'Read', 'List', 'Write'] }];
    writeFileSync(join(this.#directory, 's3.json'), JSON.stringify({ identities }));
  }

  /** Resolves once it stores objects. */
  async start(): Promise<void> {
    const words = [
      '-logdir=.',
      ...['server', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-dir=.', '-s3', '-s3.config=s3.json', '-volume.max=20'],
      ...[
        '-master.volumeSizeLimitMB=256',
        '-master.telemetry=false',
        '-s3.port.iceberg=0',
        '-s3.localSocket=s3.sock',
        '-filer.localSocket=filer.sock',
      ],
      ...listeners.map((name, at) => `-${name}=${this.#ports[at]!}`),
    ];
    this.#child = spawn('weed', words, { cwd: this.#directory, env: { PATH: process.env['PATH'] }, stdio: 'ignore' });
    const store = async (): Promise<void> => {
      const options = { abortSignal: AbortSignal.timeout(10_000) };
      await this.client.createBucket({ Bucket: bucket }, options).catch(() => undefined);
      await this.client.putObject({ Bucket: bucket, Key: 'probe', Body: 'x'.repeat(10_000) }, options);
    };
    await vi.waitFor(store, { timeout: 100_000, interval: 200 });
  }

  async kill(): Promise<void> {
    const child = this.#child;
    if (child?.kill('SIGKILL') === true) await once(child, 'exit');
    // No option moves these sockets.
    for (const name of services) {
      const port = this.#ports[listeners.indexOf(`${name}.port.grpc`)]!;
      rmSync(`/tmp/seaweedfs-${name}-grpc-${port}.sock`, { force: true });
    }
  }

  async close(): Promise<void> {
    this.client.destroy();
    await this.kill();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
