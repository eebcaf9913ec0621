/**
 * Counts the time since a backup against the TTLs of its keys, and omits the keys that have expired. It uses wall
 * clocks, because the two clusters share no log time.
 */
import { clockProblem, remainingTtlMs } from '../../../api/backup/elapsed-time.ts';
import type { BackupHeader } from '../../../api/backup/format.ts';
import type { Clock } from '../../../base/clock.ts';
import type { ImportedKey } from '../../../core/kv/commands/restore.ts';
import { stopped } from './steps.ts';

export class RestoreExpiry {
  /** The keys that were omitted so far, and the bytes of those keys and their values. */
  readonly expired = { keys: 0, bytes: 0 };
  /** Undefined if the TTLs are paused. */
  readonly #createdAtMs: number | undefined;
  readonly #clock: Clock;

  constructor({ createdAt }: BackupHeader, { pauseTtls, clock }: { pauseTtls: boolean; clock: Clock }) {
    this.#createdAtMs = pauseTtls ? undefined : Date.parse(createdAt);
    this.#clock = clock;
  }

  /**
   * Returns the keys that are still live, with the TTLs that they have now. A TTL starts when its entry is applied, so
   * call this just before the keys are sent, not when they are read. Throws `RestoreStopped` if the clock is wrong.
   */
  live(records: readonly ImportedKey[]): readonly ImportedKey[] {
    if (this.#createdAtMs === undefined || records.every(({ ttlMs }) => ttlMs === 0)) return records;
    const age = { createdAtMs: this.#createdAtMs, nowMs: this.#clock.wallMs() };
    const problem = clockProblem(age);
    if (problem !== undefined) throw stopped('invalid_request', problem);
    return records.flatMap((record) => {
      if (record.ttlMs === 0) return [record];
      const ttlMs = remainingTtlMs(record.ttlMs, age);
      // Safety: a TTL of 0 would make the key permanent.
      if (ttlMs > 0) return [{ ...record, ttlMs }];
      this.expired.keys += 1;
      this.expired.bytes += record.key.length + record.value.length;
      return [];
    });
  }
}
