/** Corrupts LevelDB tables as a failing disk does: size and modification time stay the same. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { liveTables } from '../../src/storage/leveldb/manifest.ts';
import { skipWithout } from '../system.ts';

export function flipBits(file: string, at: number, mask: number): void {
  skipWithout('GNU touch');
  const { mtimeNs } = fs.statSync(file, { bigint: true });
  const handle = fs.openSync(file, 'r+');
  const byte = Buffer.alloc(1);
  fs.readSync(handle, byte, 0, 1, at);
  fs.writeSync(handle, Buffer.of(byte.readUInt8() ^ mask), 0, 1, at);
  fs.closeSync(handle);
  // fs.utimes would drop the nanoseconds.
  const second = new Date(Number(mtimeNs / 1_000_000n)).toISOString().slice(0, 19);
  execFileSync('touch', ['-m', '-d', `${second}.${String(mtimeNs % 1_000_000_000n).padStart(9, '0')}Z`, file]);
}

/**
 * Turns the record whose key ends in `suffix` into a deletion, by one bit of the tag after the key. No checksum of a
 * value can reveal that. Returns the table's file.
 */
export function rotIntoDeletion(databaseDirectory: string, suffix: string): string {
  for (const { file } of liveTables(databaseDirectory)) {
    const at = fs.readFileSync(file).indexOf(`${suffix}\x01`);
    if (at < 0) continue;
    flipBits(file, at + suffix.length, 1);
    return file;
  }
  throw new Error(`no table has a key that ends in ${suffix}`);
}
