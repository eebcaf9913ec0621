/**
 * Applies a request at most once per name, by recording its result in the partition's state. The name is derived from
 * the request's idempotency key. `docs/internals/retries.md` explains the protocol.
 *
 * The parts, in the order in which a request meets them:
 * - `server/service/idempotency.ts` derives a `Dedup`: the name, and a digest of the request's content.
 * - `cluster/replica/write/idempotent-requests.ts` admits the request on the leader. If the leader cannot propose it,
 *   that file calls `earlierResult`, so that a retry still gets its recorded result.
 * - `machine.ts` calls `runOnce` when it applies a command, and `commands/batch.ts` calls it for each item of a batch.
 *   `commands/two-phase.ts` also calls it, for a transaction across partitions.
 * - `runOnce` keeps one record per ordinary name. It leaves the names of client sessions (retry slots) to
 *   `sessions.ts`, which keeps one record per session.
 * - `cluster/replica/expiry/sweeper.ts` proposes the removal of old records. `commands/sweep.ts` applies it, and raises
 *   the horizon at or below which no session's record is created.
 *
 * Invariants:
 * - Records change only when an entry is applied, so all replicas agree on whether a request is a retry.
 * - A record goes into the same `EntryEffects` as the request's writes, so storage has both or neither.
 * - A recorded result never changes, and is returned only for the same digest.
 *
 * A command or batch item carries its `Dedup` in an idempotency block:
 *
 * ```
 * u8 name length | name | 16 bytes of the request's digest
 * ```
 */
import { asBuffer } from '../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from './byte-reader.ts';
import type { EntryEffects } from './entry-effects.ts';
import { findInSession, isSessionName, recordInSession } from './sessions.ts';
import type { CommandResult, Dedup, RememberedResult, RequestName, StateReader } from './types.ts';

/** A digest is the first 16 bytes of a SHA-256. */
export const dedupDigestBytes = 16;
/** A name's length is one byte. */
const requestNameBytesMax = 255;

/** Why a request with an idempotency key is neither applied nor replayed. */
type Rejection = Extract<CommandResult, { type: 'key_reused' | 'session_expired' }>;

/**
 * Runs `effect` and records its result, unless the request has an `earlierResult`. A result that does not decide the
 * request, such as `wrong_epoch`, is not recorded, so a retry runs `effect` again.
 */
export function runOnce<Result extends CommandResult>(
  entry: EntryEffects,
  dedup: Dedup,
  effect: () => Result,
): { readonly result: Result | Rejection; readonly replayed: boolean } {
  // The cast holds because a recorded result is returned only for the same request, which has the same result type.
  const earlier = earlierResult(entry, dedup) as Result | Rejection | undefined;
  if (earlier !== undefined) return { result: earlier, replayed: isReplay(earlier) };
  const result = effect();
  if (result.type !== 'wrong_epoch' && result.type !== 'result_too_large' && result.type !== 'settled') {
    const { name, digest } = dedup;
    if (isSessionName(name)) recordInSession(entry, name, { digest, result });
    else entry.remember(name, { digest, at: entry.logTime, result });
  }
  return { result, replayed: false };
}

/** The recorded result of a retry, or a `Rejection`. Undefined for a new request, which may be applied. */
export function earlierResult(
  state: Pick<StateReader, 'remembered' | 'sessionHorizon'>,
  { name, digest }: Dedup,
): CommandResult | undefined {
  const found = isSessionName(name)
    ? findInSession(state, name)
    : (state.remembered(name) as RememberedResult | undefined);
  if (found === undefined) return undefined;
  if (found === 'expired') return { type: 'session_expired' };
  return Buffer.compare(found.digest, digest) === 0 ? found.result : { type: 'key_reused' };
}

/** Whether an `earlierResult` is the recorded result of the same request. */
export function isReplay({ type }: CommandResult): boolean {
  return type !== 'key_reused' && type !== 'session_expired';
}

/** The id of the token that a record belongs to, or empty. `server/service/idempotency.ts` puts it into the name. */
export function ownerOfRecord(recordName: RequestName): string {
  const name = asBuffer(recordName);
  if (isSessionName(name)) return name.toString('latin1', name.lastIndexOf(0x3a) + 1);
  return name.toString('latin1', 0, Math.max(0, name.indexOf(1)));
}

export function dedupBytes({ name }: Dedup): number {
  return 1 + name.length + dedupDigestBytes;
}

export function writeDedup(body: Buffer, at: number, { name, digest }: Dedup): number {
  if (name.length < 1 || digest.length !== dedupDigestBytes) {
    throw new CommandFormatError(
      `an idempotency key needs at least one byte, and its digest exactly ${dedupDigestBytes} bytes`,
    );
  }
  const digestAt = writeName(body, at, name);
  body.set(digest, digestAt);
  return digestAt + dedupDigestBytes;
}

export function writeName(body: Buffer, at: number, name: RequestName): number {
  if (name.length > requestNameBytesMax) {
    throw new CommandFormatError(`an idempotency key must not exceed ${requestNameBytesMax} bytes`);
  }
  body[at] = name.length;
  body.set(name, at + 1);
  return at + 1 + name.length;
}

/** Returns undefined for a name length of 0, which marks a request without an idempotency key. */
export function readDedup(reader: ByteReader): Dedup | undefined {
  const length = reader.u8();
  return length === 0 ? undefined : { name: reader.bytes(length), digest: reader.bytes(dedupDigestBytes) };
}
