/** The expiry index, which has one entry for each key with a TTL, ordered by expiry time. */
import { readU32, readU64, type Scratch, writeU32, writeU64 } from '../../base/bytes.ts';
import type { ExpiringKey } from '../../core/kv/types.ts';
import { expiryPrefix, timedKeyBytes, writeTimedKey, type PartitionArea } from './keys.ts';
import { nothingCounted, type RecordFamily } from './record-family.ts';
import { checksumBytes, decodeTimedKey, seal, unseal, version, type EncodedRecord } from './sealing.ts';

/** version, revision, generation */
const contentBytes = 1 + 8 + 4;

export const expiryFamily: RecordFamily = {
  prefix: expiryPrefix,
  verify: (key, value) => {
    decodeExpiryEntry(key, value);
    return { ...nothingCounted, expiring: 1 };
  },
};

export function encodeExpiryEntry(scratch: Scratch, place: PartitionArea, expiring: ExpiringKey): EncodedRecord {
  const bytes = scratch.take(timedKeyBytes(expiryPrefix, expiring.key) + contentBytes + checksumBytes);
  const keyEnd = writeTimedKey(bytes, place, expiryPrefix, expiring.expiresAt, expiring.key);
  bytes[keyEnd] = version;
  writeU64(bytes, expiring.revision, keyEnd + 1);
  writeU32(bytes, expiring.generation, keyEnd + 9);
  return seal(bytes, keyEnd, keyEnd + contentBytes);
}

export function decodeExpiryEntry(key: Buffer, value: Buffer): ExpiringKey {
  const what = (): string => 'expiry index entry';
  unseal(key, value, contentBytes, what);
  const { at: expiresAt, name } = decodeTimedKey(key, expiryPrefix, what);
  return { key: name, expiresAt, revision: readU64(value, 1), generation: readU32(value, 9) };
}
