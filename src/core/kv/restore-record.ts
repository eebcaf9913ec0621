/**
 * A partition's part in the latest restore. `commands/restore.ts` has the transitions. Encoding:
 * u8 phase | u64 attempt | u32 generation | u8 length | backup id, ASCII
 */
import { writeU32, writeU64 } from '../../base/bytes.ts';
import { CommandFormatError, type ByteReader } from './byte-reader.ts';

/** Stored by position: only append. */
const restorePhases = ['open', 'closed', 'loading', 'sealed', 'committed'] as const;

export type RestorePhase = (typeof restorePhases)[number];

export interface RestoreRecord {
  /** Clients are served only while it is `open`. */
  readonly phase: RestorePhase;
  /** Identifies one run of a restore. A later run has a higher number. */
  readonly attempt: number;
  /** The partition's generation when it last served clients. */
  readonly servedGeneration: number;
  /** The id of the sealed backup. Empty before the seal, and after an abort. */
  readonly backupId: string;
}

/** The default for a partition that has never taken part in a restore. It is never stored. */
export const neverRestored: RestoreRecord = { phase: 'open', attempt: 0, servedGeneration: 0, backupId: '' };

export function isRestoring({ phase }: RestoreRecord): boolean {
  return phase !== 'open';
}

export function restoreRecordBytes({ backupId }: RestoreRecord): number {
  return 1 + 8 + 4 + 1 + backupId.length;
}

/** Returns the end of the encoding. */
export function writeRestoreRecord(bytes: Buffer, at: number, record: RestoreRecord): number {
  bytes[at] = restorePhases.indexOf(record.phase);
  writeU64(bytes, record.attempt, at + 1);
  const idAt = bytes.writeUInt8(record.backupId.length, writeU32(bytes, record.servedGeneration, at + 9));
  return idAt + bytes.write(record.backupId, idAt, 'latin1');
}

export function readRestoreRecord(reader: ByteReader): RestoreRecord {
  const code = reader.u8();
  const phase = restorePhases[code];
  if (phase === undefined) throw new CommandFormatError(`unknown restore phase ${code}`);
  return { phase, attempt: reader.u64(), servedGeneration: reader.u32(), backupId: reader.text(reader.u8()) };
}
