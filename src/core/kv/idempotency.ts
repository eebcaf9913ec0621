/**
 * Applies a request at most once per name. A command or batch item carries the name in an idempotency block:
 * u8 name length | name | 16 bytes of the request's digest.
 */
import { asBuffer, writeBytes } from '../../base/bytes.ts';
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

/** Runs `effect` and records its result, unless the name already has one. Inconclusive results are not recorded. */
export function runOnce<Result extends CommandResult>(
  entry: EntryEffects,
  dedup: Dedup,
  effect: () => Result,
): { readonly result: Result | Rejection; readonly replayed: boolean } {
  // The same request has the same type of result.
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

/** The result of a request that must not be applied now. Undefined for a new request. */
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
  writeBytes(body, digest, digestAt);
  return digestAt + dedupDigestBytes;
}

export function writeName(body: Buffer, at: number, name: RequestName): number {
  if (name.length > requestNameBytesMax) {
    throw new CommandFormatError(`an idempotency key must not exceed ${requestNameBytesMax} bytes`);
  }
  body[at] = name.length;
  writeBytes(body, name, at + 1);
  return at + 1 + name.length;
}

/** Returns undefined for a name length of 0. */
export function readDedup(reader: ByteReader): Dedup | undefined {
  const length = reader.u8();
  return length === 0 ? undefined : { name: reader.bytes(length), digest: reader.bytes(dedupDigestBytes) };
}
