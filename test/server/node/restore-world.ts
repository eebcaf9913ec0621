/** Restores into simulated nodes. The file is given as records, because decompression does not run on virtual time. */
import type { BackupRecord } from '../../../src/api/backup/format.ts';
import type { BackupSummary, BackupVisitor } from '../../../src/api/backup/reader.ts';
import { unconditional } from '../../../src/core/kv/types.ts';
import { anonymous } from '../../../src/server/service/access.ts';
import type { KeyOutcome } from '../../../src/server/service/kv-service.ts';
import { isRefusal, refusal, type Refusal } from '../../../src/server/service/refusal.ts';
import type { Restored } from '../../../src/server/service/restore/restore-service.ts';
import type { Services } from '../../../src/server/service/services.ts';
import { clientContext } from '../../tools/simulator/workload/context.ts';
import { Nodes, type NodesOptions } from './world.ts';

export const sourceGeneration = 3;
const withinMs = 120_000;

export interface FileOptions {
  readonly generation?: number;
  /** Runs once the node asks for the file. */
  readonly beforeHeader?: () => Promise<void>;
  /** Runs after the records and before the checksum, and may fail it. */
  readonly beforeEnd?: () => Promise<Refusal | undefined>;
}

export const corruptEnd = { beforeEnd: () => Promise.resolve(refusal('invalid_backup', 'It is corrupt.')) };

/** The keys of the file with this name. Each has the name as its value. */
export function keysOf(file: string): string[] {
  return Array.from({ length: 20 }, (_, number) => `${file}${number}`).toSorted();
}

export class Target {
  readonly nodes: Nodes;

  static async start(options: NodesOptions = {}): Promise<Target> {
    return new Target(await Nodes.start({ partitions: 3, ...options }));
  }

  private constructor(nodes: Nodes) {
    this.nodes = nodes;
  }

  services(at: string): Services {
    const services = this.nodes.node(at).services();
    if (services === undefined) throw new Error(`${at} is not up`);
    this.nodes.world.scheduler.maySettlePromises();
    return services;
  }

  startRestore(at: string, file: string, options: FileOptions = {}): Promise<Restored | Refusal> {
    const { generation, beforeHeader, beforeEnd } = options;
    const records = keysOf(file).map((key): BackupRecord => ({
      key: Buffer.from(key),
      value: Buffer.from(file),
      contentType: '',
      ttlMs: 0,
    }));
    const header = {
      ...{ id: file.repeat(32), clusterId: 'source', createdAt: '2030-01-01T00:00:00Z' },
      ...{ generation: sourceGeneration, revisions: [], keysMax: 20, bytesMax: 0 },
    };
    const read = async ({ onHeader, onRecords }: BackupVisitor): Promise<BackupSummary | Refusal> => {
      await beforeHeader?.();
      await onHeader?.(header);
      await onRecords?.(records);
      // Enough to make the importer send what it has buffered.
      if (beforeEnd !== undefined) await onRecords?.(padding(file));
      const largest = { keyBytes: 0, valueBytes: 0, contentTypeBytes: 0 };
      return (await beforeEnd?.()) ?? { header, keys: 20, bytes: 0, leasedKeys: 0, sha256: '', largest };
    };
    return this.services(at).restores.restore(anonymous, {
      read,
      generation,
      credentials: false,
      pauseTtls: false,
      isWanted: () => true,
    });
  }

  /** Returns `generation N`, or the error's code. */
  async restore(at: string, file: string, options?: FileOptions): Promise<string> {
    return wordOf(await this.finish(this.startRestore(at, file, options)));
  }

  async abort(at: string): Promise<boolean | string> {
    const outcome = await this.finish(this.services(at).restores.abort(anonymous));
    return isRefusal(outcome) ? outcome.code : outcome.aborted;
  }

  async finish<Result>(work: Promise<Result>): Promise<Result> {
    return (await this.nodes.done(work, withinMs)).outcome;
  }

  startPut(at: string, key: string): Promise<KeyOutcome> {
    const content = { key: Buffer.from(key), value: Buffer.from('client'), contentType: '', ttlMs: 0 };
    const put = { type: 'put', ...content, conditions: unconditional } as const;
    return new Promise((answer, fail) => this.services(at).kv.write(put, clientContext(5000), { answer, fail }));
  }

  get(at: string, key: string, level: 'linearizable' | 'stale' = 'linearizable'): Promise<KeyOutcome> {
    const consistency = { level, stalenessMsMax: Infinity };
    const { kv } = this.services(at);
    return this.finish(
      new Promise((answer, fail) => kv.get(Buffer.from(key), consistency, clientContext(5000), { answer, fail })),
    );
  }

  /** What clients can read: the keys of all partitions, sorted, and `restoring` for each closed one. */
  async served(at: string): Promise<string[]> {
    const range = { from: Buffer.alloc(0), to: undefined, reverse: false, limit: 1000, bytesMax: 1e6, keysOnly: true };
    const served: string[] = [];
    for (const { id: partition } of this.nodes.world.map.partitions) {
      const options = { route: 'forward', hops: 0, deadlineAt: this.nodes.now() + 10_000 } as const;
      this.nodes.world.scheduler.maySettlePromises();
      const outcome = await this.finish(this.nodes.node(at).execute({ type: 'range', partition, range }, options));
      if (outcome.type !== 'values') served.push(outcome.type);
      else served.push(...outcome.page.values.map(({ key }) => Buffer.from(key).toString()));
    }
    return served.toSorted();
  }

  /** Changes with every step that a replica on this node applies. */
  progress(at: string): string {
    const replicas = this.nodes.world.map.partitions.map(({ id }) => this.nodes.node(at).replica(id));
    return replicas.map((replica) => replica?.machineState().appliedIndex).join();
  }

  /** Lets the node apply this many more entries. Returns false if it falls idle first. */
  async applyEntries(at: string, count: number): Promise<boolean> {
    for (let done = 0; done < count; done += 1) {
      const before = this.progress(at);
      if (!(await this.nodes.untilEvent(() => this.progress(at) !== before, 1000))) return false;
    }
    return true;
  }
}

export function wordOf(outcome: Restored | Refusal): string {
  return isRefusal(outcome) ? outcome.code : `generation ${outcome.generation}`;
}

/** Repeats the file's keys with values that fill an entry each. */
function padding(file: string): BackupRecord[] {
  return keysOf(file).map((key) => ({
    key: Buffer.from(key),
    value: Buffer.alloc(61 * 1024),
    contentType: '',
    ttlMs: 0,
  }));
}
