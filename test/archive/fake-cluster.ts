/** A model of a cluster with two partitions and clocks that a test sets, and an archive of it in a directory. */
import { randomBytes } from 'node:crypto';
import { createReadStream, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { onTestFinished } from 'vitest';
import type { BackupCredentials, BackupHeader, BackupRecord } from '../../src/api/backup/format.ts';
import { decodePosition, encodePosition } from '../../src/api/backup/position.ts';
import { openBackup, readBackup } from '../../src/api/backup/reader.ts';
import { writeBackup } from '../../src/api/backup/writer.ts';
import { ArchiveFolder } from '../../src/archive/archive-folder.ts';
import { parseName } from '../../src/archive/names.ts';
import { systemPorts } from '../../src/archive/ports.ts';
import { savePoint, type SavedPoint } from '../../src/archive/read/save-point.ts';
import { ArchiveContents } from '../../src/archive/read/contents.ts';
import { verify } from '../../src/archive/read/verify.ts';
import { DirectoryStore } from '../../src/archive/stores/directory.ts';
import { ArchiveWriter } from '../../src/archive/write/archive-writer.ts';
import { keyHash } from '../../src/core/kv/key-hash.ts';
import { refusal } from '../../src/libraries/common/errors.ts';
import { record } from '../api/backup/support.ts';

export const dayMs = 86_400_000;
export type State = Record<string, string>;

export class FakeCluster {
  readonly clusterId = randomBytes(16).toString('hex');
  wallMs = Date.UTC(2020, 0, 1);
  /** They differ from each other, and from the wall clock. */
  readonly logTimes = [1000, 5_000_000];
  generation = 1;
  credentials: BackupCredentials | undefined;
  /** The log is compacted before this index. */
  firstIndex = 0;
  /** The state at each cut, by its wall time. */
  readonly states = new Map<number, State>();
  /** A base stalls after its header until this resolves, and fails if it rejects. */
  baseGate: Promise<unknown> = Promise.resolve();
  readonly requests: { since?: string; stored?: boolean }[] = [];
  readonly #log: string[] = [];
  readonly #keys = new Map<string, { value: string; expiresAt: number }>();

  put(key: string, value: string, ttlMs = 0): void {
    this.#keys.set(key, { value, expiresAt: ttlMs && this.#timeOf(key) + ttlMs });
    this.#log.push(key);
  }

  delete(key: string): void {
    this.#keys.delete(key);
    this.#log.push(key);
  }

  pass(ms: number): void {
    this.wallMs += ms;
    for (const at of [0, 1]) this.logTimes[at]! += ms;
  }

  /** Adds an entry that changes no key, like a lease's renewal. */
  renew(): void {
    this.#log.push('');
  }

  compact(): void {
    this.renew();
    this.firstIndex = this.#log.length;
  }

  async *backup(request: { since?: string; stored?: boolean }): AsyncGenerator<Buffer> {
    this.requests.push(request);
    const { since } = request;
    const from = since === undefined ? undefined : decodePosition(since)!.marks[0]!;
    if (from && (from.index < this.firstIndex || from.generation !== this.generation)) {
      throw refusal('cursor_expired', 'The log has been compacted. Take a full backup.');
    }
    const { clusterId, generation, credentials } = this;
    const takenAtMs = (this.wallMs += 1);
    const marks = this.logTimes.map((logTime, at) => {
      return {
        partition: at + 1,
        hashFrom: at * 2 ** 31,
        generation,
        index: this.#log.length,
        fingerprint: 0,
        logTime,
      };
    });
    const header: BackupHeader = {
      ...{ id: randomBytes(16).toString('hex'), clusterId, createdAt: new Date(takenAtMs).toISOString(), generation },
      ...{
        revisions: [],
        keysMax: this.#keys.size,
        bytesMax: 0,
        position: encodePosition({ clusterId, takenAtMs, marks }),
      },
      ...(since !== undefined && { since }),
      ...(credentials && { credentials }),
    };
    const all = [...this.#keys.keys()].map((key) => this.#recordOf(key)).filter(({ deleted }) => !deleted);
    this.states.set(takenAtMs, stateOf(all));
    const records = from
      ? [...new Set(this.#log.slice(from.index).filter(Boolean))].map((key) => this.#recordOf(key))
      : all;
    const gate = from ? undefined : this.baseGate;
    // Without its compression, the header is a chunk of its own.
    const file = gunzipSync(await buffer(writeBackup({ header, batches: [records] })));
    yield file.subarray(0, file.indexOf('\n') + 1);
    await gate;
    yield file.subarray(file.indexOf('\n') + 1);
  }

  #recordOf(key: string): BackupRecord {
    const { value, expiresAt = 0 } = this.#keys.get(key) ?? {};
    const ttlMs = expiresAt && expiresAt - this.#timeOf(key);
    const isLive = value !== undefined && (expiresAt === 0 || ttlMs > 0);
    return isLive ? record(key, value, { ttlMs }) : record(key, '', { deleted: true });
  }

  #timeOf(key: string): number {
    return this.logTimes[keyHash(Buffer.from(key)) >>> 31]!;
  }
}

/** `value`, or `value/TTL`. */
export function stateOf(records: readonly BackupRecord[]): State {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
  return Object.fromEntries(
    records.map(({ key, value, ttlMs }) => [text(key), text(value) + (ttlMs ? `/${ttlMs}` : '')]),
  );
}

export function scratchDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'flotilla-archive-test-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

export class TestArchive {
  readonly cluster = new FakeCluster();
  readonly errors: string[] = [];
  readonly directory: string;
  readonly folder: ArchiveFolder;
  writer: ArchiveWriter;
  readonly #keepMs: number;

  constructor({ directory = scratchDirectory(), keepMs = 7 * dayMs } = {}) {
    this.directory = directory;
    this.folder = new ArchiveFolder(new DirectoryStore(directory), this.cluster.clusterId);
    this.#keepMs = keepMs;
    this.writer = this.newWriter();
  }

  /** Like another backup process. Its monotonic clock follows the cluster's log time. */
  newWriter(): ArchiveWriter {
    const report = (error?: unknown): void => {
      if (error instanceof Error) this.errors.push(error.message);
    };
    return new ArchiveWriter({
      ...{ folder: this.folder, everyMs: 1000, keepMs: this.#keepMs, signal: new AbortController().signal },
      download: (request) => openBackup(this.cluster.backup(request)),
      clock: { ...systemPorts.clock, monotonicMs: () => this.cluster.logTimes[0]! },
      ...{ onStored: () => undefined, onError: report, onBaseEnded: report, onBroken: () => undefined },
    });
  }

  /** Runs rounds until one has a point that can be restored, and returns its time. */
  async point(): Promise<number> {
    for (let rounds = 0; rounds < 5; rounds += 1) {
      const timeMs = await this.writer.round({ isAwaited: true });
      await this.writer.settled();
      if (timeMs !== undefined) return timeMs;
    }
    throw new Error(`no point: ${this.errors.join()}`);
  }

  /** A second later. */
  pointWith(state: State): Promise<number> {
    this.cluster.pass(1000);
    for (const [key, value] of Object.entries(state)) this.cluster.put(key, value);
    return this.point();
  }

  /** Oldest first, without the marker. */
  names(kind = ''): string[] {
    const names = readdirSync(this.path()).filter((name) => parseName(name)?.kind.startsWith(kind));
    return names.toSorted();
  }

  path(name = ''): string {
    return join(this.directory, this.cluster.clusterId, name);
  }

  async restore(atMs?: number, clusterId?: string) {
    const point = await confirmingPoint(atMs, (timeMs) =>
      savePoint(this.directory, {
        atMs: timeMs,
        clusterId,
        isForRestore: true,
        pauseTtls: true,
        credentials: this.cluster.credentials !== undefined,
        directory: scratchDirectory(),
      }),
    );
    const records: BackupRecord[] = [];
    const { header } = await readBackup(createReadStream(point.path), {
      onRecords: (batch) => void records.push(...batch),
    });
    return { ...point, header, state: stateOf(records), keys: records.length };
  }

  async verify() {
    const { errors, strays, points } = await verify(await ArchiveContents.of(this.folder));
    return { errors: errors.map(({ message }) => message), strays, times: points.map(({ timeMs }) => timeMs) };
  }
}

/** Acts as an operator: if the time is refused as uncertain, it takes the point that the error names. */
export async function confirmingPoint(
  atMs: number | undefined,
  save: (atMs: number | undefined) => Promise<SavedPoint>,
): Promise<SavedPoint & { readonly refusal: string | undefined }> {
  try {
    return { ...(await save(atMs)), refusal: undefined };
  } catch (error) {
    const { message } = error as Error;
    const [, named] = /nearest earlier point, pass --at (\S+Z)/.exec(message) ?? [];
    if (named === undefined) throw error;
    return { ...(await save(Date.parse(named))), refusal: message };
  }
}
