/**
 * The file with which `flotilla bootstrap` lets a waiting initial member create its cluster.
 *
 * Safety: the file names one start of the node, by its nonce. So a file that was left behind, copied, or hidden under a
 * mount point permits nothing later, and a start without data creates no cluster unless an operator asks again.
 */
import fs from 'node:fs';
import path from 'node:path';
import { fieldsOf } from '../../base/shapes.ts';
import { readChecked, writeChecked } from './checked-file.ts';

const permitName = 'bootstrap-permit.json';

export function writePermit(directory: string, nonce: string): void {
  writeChecked(path.join(directory, permitName), { nonce });
}

export function removePermit(directory: string): void {
  fs.rmSync(path.join(directory, permitName), { force: true });
}

export function hasPermit(directory: string, nonce: string): boolean {
  try {
    return fieldsOf(readChecked(path.join(directory, permitName)))['nonce'] === nonce;
  } catch {
    // The file is usually missing. Any other failure only keeps the node waiting.
    return false;
  }
}
