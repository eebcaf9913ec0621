/**
 * Client sessions (Ongaro's dissertation, section 6.3). A session has one request in flight at a time, so the sequence
 * number of a request is also the client's watermark: it acknowledges all earlier ones. A partition therefore keeps one
 * record per session, with the results of its latest request, instead of one record per write.
 *
 * Safety: a write is applied only if it certainly has not been before.
 * - The record shows that for its own and for later sequence numbers. Earlier ones are rejected.
 * - A missing record shows it only if the session never had one here. Sessions are ordered by the time in their id, and
 *   removing a record raises the partition's horizon to that time. A session at or below the horizon is never
 *   recreated. Only the order matters: a wrong clock can make sessions expire early, but cannot apply a write twice.
 *
 * A session's request name starts with a zero byte, which no other name does. Integers are big-endian.
 *
 * ```
 * u8 0 | u48 issue time in ms | the rest of the session's identity | u32 sequence number | u16 position in the request
 * ```
 */
import { asBuffer, readU16, readU32 } from '../../base/bytes.ts';
import type { EntryEffects } from './entry-effects.ts';
import type { RecordedResult, RequestName, SessionRecord, StateReader } from './types.ts';

const issueTimeBytes = 6;
const suffixBytes = 4 + 2;

/**
 * A record is dated one to two of these periods ahead of its last use. Its time index then changes only once a period,
 * and the horizon stays below every id that a client used within the retention time, since clients use an id for at
 * most one period.
 */
export const sessionUseMsMax = 60_000;
export const sessionAheadMsMax = 2 * sessionUseMsMax;

/** The name of a session's record. `identity` distinguishes sessions that were issued at the same time. */
export function sessionName(issuedAt: number, identity: Uint8Array): Buffer {
  const name = Buffer.allocUnsafe(1 + issueTimeBytes + identity.length);
  name[0] = 0;
  name.set(identity, name.writeUIntBE(issuedAt, 1, issueTimeBytes));
  return name;
}

export function sessionRequestName(session: Buffer, sequence: number, position: number): RequestName {
  const name = Buffer.allocUnsafe(session.length + suffixBytes);
  name.set(session);
  name.writeUInt16BE(position, name.writeUInt32BE(sequence, session.length));
  return name;
}

/** True for the names of session records and of their requests. */
export function isSessionName(name: RequestName): boolean {
  return name[0] === 0 && name.length > issueTimeBytes;
}

export function issueTimeOf(name: RequestName): number {
  return asBuffer(name).readUIntBE(1, issueTimeBytes);
}

/** The name of the record that holds the result of a request. */
export function recordNameOf(name: RequestName): RequestName {
  return isSessionName(name) ? asBuffer(name).subarray(0, name.length - suffixBytes) : name;
}

/** The recorded result of a session's request, or undefined if it has certainly not been applied. */
export function findInSession(
  state: Pick<StateReader, 'remembered' | 'sessionHorizon'>,
  name: RequestName,
): RecordedResult | 'expired' | undefined {
  const record = state.remembered(recordNameOf(name)) as SessionRecord | undefined;
  if (record === undefined) return issueTimeOf(name) <= state.sessionHorizon() ? 'expired' : undefined;
  const sequence = sequenceOf(name);
  if (sequence < record.sequence) return 'expired';
  return sequence === record.sequence ? record.results.get(positionOf(name)) : undefined;
}

/** Records the result of a request that `findInSession` did not find, and releases those of earlier requests. */
export function recordInSession(entry: EntryEffects, name: RequestName, recorded: RecordedResult): void {
  const sequence = sequenceOf(name);
  const { results } = entry.writeSession(recordNameOf(name), sequence, (before) => ({
    at: before && before.at >= entry.logTime + sessionUseMsMax ? before.at : entry.logTime + sessionAheadMsMax,
    sequence,
    results: new Map(before?.sequence === sequence ? before.results : undefined),
  }));
  results.set(positionOf(name), recorded);
}

function sequenceOf(name: RequestName): number {
  return readU32(asBuffer(name), name.length - suffixBytes);
}

function positionOf(name: RequestName): number {
  return readU16(asBuffer(name), name.length - 2);
}
