/**
 * The high-water mark: a small file that names the last acknowledged log batch. It is written after the batch's fsync
 * and before any response that depends on the batch, and is never fsynced itself. It is exact after a process crash,
 * because the page cache has it, but may be old or torn after a power failure. It is never ahead of the log, so it can
 * prove that acknowledged batches are lost and cannot raise a false alarm. A missing or torn mark is not an error;
 * otherwise one power failure could stop the whole cluster.
 *
 * Writes alternate between two slots in different sectors, so a torn write destroys only one.
 */
import fs from 'node:fs';
import { crc32 } from 'node:zlib';
import { readU64, writeU64 } from '../base/bytes.ts';
import { giveToOwner } from './directory/ownership.ts';

export interface HighWaterPosition {
  /** The batch's number; 0 before the first. */
  readonly sequence: number;
  /** The checksum of the batch's sequence record, which distinguishes batches with the same number. */
  readonly checksum: number;
}

export interface HighWaterMark {
  /** The newest valid slot, if any. */
  read(): HighWaterPosition | undefined;
  write(mark: HighWaterPosition): void;
  close(): void;
}

const magic = 0x46_48_57_31; // "FHW1"
const slotBytes = 20;
const slotDistance = 512;

/** Creates the file if it is missing. */
export function openHighWaterFile(path: string): HighWaterMark {
  const file = fs.openSync(path, fs.constants.O_RDWR | fs.constants.O_CREAT, 0o600);
  giveToOwner(path);
  const slot = Buffer.alloc(slotBytes);
  return {
    read: () => [readSlot(file, 0), readSlot(file, 1)].reduce(newer),
    write: (mark) => {
      encodeMark(mark, slot);
      fs.writeSync(file, slot, 0, slotBytes, (mark.sequence % 2) * slotDistance);
    },
    close: () => fs.closeSync(file),
  };
}

/** u32 magic, u64 sequence, u32 checksum of the sequence record, u32 CRC-32 of those 16 bytes. */
export function encodeMark(mark: HighWaterPosition, slot: Buffer = Buffer.alloc(slotBytes)): Buffer {
  slot.writeUInt32BE(magic, 0);
  writeU64(slot, mark.sequence, 4);
  slot.writeUInt32BE(mark.checksum, 12);
  slot.writeUInt32BE(crc32(slot.subarray(0, 16)), 16);
  return slot;
}

function readSlot(file: number, slot: 0 | 1): HighWaterPosition | undefined {
  const bytes = Buffer.alloc(slotBytes);
  if (fs.readSync(file, bytes, 0, slotBytes, slot * slotDistance) !== slotBytes) return undefined;
  if (bytes.readUInt32BE(0) !== magic || bytes.readUInt32BE(16) !== crc32(bytes.subarray(0, 16))) return undefined;
  return { sequence: readU64(bytes, 4), checksum: bytes.readUInt32BE(12) };
}

function newer(
  one: HighWaterPosition | undefined,
  other: HighWaterPosition | undefined,
): HighWaterPosition | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return one.sequence > other.sequence ? one : other;
}
