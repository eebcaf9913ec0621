/**
 * The digest of a group's state. Replicas that have applied the same entries get the same digest, whichever area is
 * live and whether or not they installed a snapshot.
 *
 * It is the SHA-256 of the following, with big-endian integers:
 *
 * ```
 * u8 version (1)
 * the machine state's seven counters, each u64, in their stored order
 * u64 index of the last applied configuration, or 0 for the bootstrap configuration
 *     u32 length | body; omitted for index 0, which only replicas that received a snapshot have stored
 * each record of the live area, in key order:
 *     u16 key length | u32 content length | key, from its space byte on | content, without checksum
 * ```
 *
 * Record checksums are omitted because they depend on the area. Changing this layout or any record's content needs a
 * new version, and digests of different versions must not be compared.
 */
import { createHash } from 'node:crypto';
import { writeU64 } from '../../base/bytes.ts';
import type { MachineState } from '../../core/kv/types.ts';
import type { StoredConfiguration } from '../../core/ports/storage.ts';
import { withinArea } from '../format/keys.ts';
import { checksumBytes } from '../format/sealing.ts';

export const digestVersion = 1;
const prefixBytes = 1 + 7 * 8 + 8;
const recordHeaderBytes = 6;

export class StateHasher {
  readonly #hash = createHash('sha256');
  readonly #header = Buffer.allocUnsafe(recordHeaderBytes);

  constructor(machineState: MachineState, configuration: StoredConfiguration | undefined) {
    const { appliedIndex, appliedTerm, logTime, keys, bytes, expiring, remembered } = machineState;
    const { index, body } = configuration ?? { index: 0, body: noBytes };
    const prefix = Buffer.alloc(prefixBytes + 4);
    prefix[0] = digestVersion;
    [appliedIndex, appliedTerm, logTime, keys, bytes, expiring, remembered, index].forEach((field, at) =>
      writeU64(prefix, field, 1 + 8 * at),
    );
    if (index === 0) {
      this.#hash.update(prefix.subarray(0, prefixBytes));
      return;
    }
    prefix.writeUInt32BE(body.length, prefixBytes);
    this.#hash.update(prefix).update(body);
  }

  /** `value` is the stored record, which the caller has verified. */
  add(key: Buffer, value: Buffer): void {
    const name = withinArea(key);
    const content = value.subarray(0, value.length - checksumBytes);
    this.#header.writeUInt16BE(name.length, 0);
    this.#header.writeUInt32BE(content.length, 2);
    this.#hash.update(this.#header).update(name).update(content);
  }

  /** Call only once. */
  finish(): Buffer {
    return this.#hash.digest();
  }
}

const noBytes = Buffer.alloc(0);
