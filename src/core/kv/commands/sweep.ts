/**
 * Removes expired keys and old idempotency records. Only a partition's leader proposes it. Encoding:
 *
 * ```
 * compound head
 * u16 count | each key: version | u16 key length | key
 * u16 count | each idempotency record: u64 log time | u8 name length | name
 * ```
 */
import { writeU16, writeU64 } from '../../../base/bytes.ts';
import { writeName } from '../idempotency.ts';
import { readVersion, versionBytes, writeKey, writeVersion } from '../operation-head.ts';
import type { Version } from '../revision.ts';
import { isSessionName, issueTimeOf } from '../sessions.ts';
import type { RememberedAt } from '../types.ts';
import { compoundHeadBytes, readCompoundHead, writeCompoundHead } from './compound.ts';
import type { CommandSpec } from './spec.ts';

export interface SweepCommand {
  readonly type: 'sweep';
  /** Safety: expiry is checked again at apply, so a key that was rewritten or given more time in between stays. */
  readonly expire: readonly { readonly key: Uint8Array; readonly version: Version }[];
  /** `at` distinguishes a record from a later one of the same name. */
  readonly forget: readonly RememberedAt[];
}

export const sweep: CommandSpec<SweepCommand> = {
  code: 18,
  bytes: ({ expire, forget }) =>
    expire.reduce((bytes, { key }) => bytes + versionBytes + 2 + key.length, compoundHeadBytes + 2) +
    forget.reduce((bytes, { name }) => bytes + 8 + 1 + name.length, 2),
  write(body, from, { expire, forget }) {
    let at = writeU16(body, expire.length, writeCompoundHead(body, from));
    for (const { key, version } of expire) at = writeKey(body, writeVersion(body, at, version), key);
    at = writeU16(body, forget.length, at);
    for (const record of forget) {
      writeU64(body, record.at, at);
      at = writeName(body, at + 8, record.name);
    }
    return at;
  },
  read(reader) {
    readCompoundHead(reader);
    const expire = Array.from({ length: reader.u16() }, () => {
      const version = readVersion(reader);
      return { version, key: reader.bytes(reader.u16()) };
    });
    const forget = Array.from({ length: reader.u16() }, () => {
      const at = reader.u64();
      return { at, name: reader.bytes(reader.u8()) };
    });
    reader.end('a sweep');
    return { type: 'sweep', expire, forget };
  },
  keys: ({ expire }) => expire.map(({ key }) => key),
  grows: () => false,
  implies: ({ expire }) => expire.map(({ key }) => ({ type: 'expire', key, operation: 0 })),
  apply(entry, { expire, forget }) {
    // Safety: a locked key does not expire, because its transaction has already seen it.
    const expired = expire.filter(
      ({ key, version }) => !entry.transactions.isLocked(key) && entry.expire(key, version),
    ).length;
    const forgotten = forget.filter(({ name, at }) => entry.forget(name, at));
    for (const { name } of forgotten) if (isSessionName(name)) entry.raiseSessionHorizon(issueTimeOf(name));
    return { type: 'swept', expired, forgotten: forgotten.length };
  },
};
