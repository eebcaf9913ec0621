/** The writes of one key, against which its reads are judged. Each write has a value of its own. */
import type { ValueRecord } from '../../../../../src/core/kv/types.ts';

interface KeyWrite {
  /** Known once the write was acknowledged or read. */
  revision?: number;
  /** In true time. */
  acknowledgedAt?: number;
  isRefused?: true;
}

export class WrittenKey {
  readonly name: string;
  readonly bytes: Buffer;
  /** A write's value is its index. */
  readonly #writes: KeyWrite[] = [];

  constructor(name: string) {
    this.name = name;
    this.bytes = Buffer.from(name);
  }

  /** Returns the value to write. */
  beginWrite(): number {
    return this.#writes.push({}) - 1;
  }

  /** These three return what is wrong, if anything. */
  acknowledged(value: number, revision: number, atMs: number): string | undefined {
    const write = this.#writes[value] as KeyWrite;
    write.acknowledgedAt = atMs;
    return this.#stored(value, revision);
  }

  refused(value: number): string | undefined {
    const write = this.#writes[value] as KeyWrite;
    write.isRefused = true;
    return write.revision === undefined ? undefined : `the write of ${value} was refused, but has been read`;
  }

  read(record: ValueRecord | undefined): string | undefined {
    if (record === undefined) return undefined;
    const text = Buffer.from(record.value).toString();
    const write = /^\d+$/.test(text) ? this.#writes[Number(text)] : undefined;
    if (write === undefined || write.isRefused === true) return `the value ${JSON.stringify(text)} was never written`;
    return this.#stored(Number(text), record.revision);
  }

  /** When the first write that `record` does not include was acknowledged. Infinity if it includes them all. */
  outdatedAt(record: ValueRecord | undefined): number {
    const missed = this.#writes.filter(({ revision = 0 }) => revision > (record?.revision ?? 0));
    return Math.min(...missed.map(({ acknowledgedAt = Infinity }) => acknowledgedAt));
  }

  #stored(value: number, revision: number): string | undefined {
    const write = this.#writes[value] as KeyWrite;
    write.revision ??= revision;
    return write.revision === revision ? undefined : `${value} has the revisions ${write.revision} and ${revision}`;
  }
}
