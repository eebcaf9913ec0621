/** Small checksummed JSON files that are replaced atomically. A crash leaves either the old or the new content. */
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { retryWhileInUse } from '../../base/platform.ts';
import { syncDirectory } from '../../base/sync-directory.ts';
import { giveToOwner } from './ownership.ts';

/** Undefined when the file is corrupt. Throws when it can't be read. */
export function readChecked(file: string): unknown {
  return parse(retryWhileInUse(() => fs.readFileSync(file, 'utf8')));
}

/** Durable on return: writes and fsyncs a temporary file, renames it, and fsyncs the directory. Returns the text. */
export function writeChecked(file: string, content: object): string {
  const text = `${JSON.stringify({ checksum: crc32(JSON.stringify(content)), content }, undefined, 2)}\n`;
  const handle = fs.openSync(`${file}.new`, 'w', 0o600);
  giveToOwner(`${file}.new`);
  try {
    fs.writeFileSync(handle, text);
    fs.fsyncSync(handle);
  } finally {
    fs.closeSync(handle);
  }
  retryWhileInUse(() => fs.renameSync(`${file}.new`, file));
  syncDirectory(path.dirname(file));
  return text;
}

/** The checksum covers the content's JSON text, which survives a round trip through `JSON.parse` unchanged. */
function parse(text: string): unknown {
  try {
    const { checksum, content } = JSON.parse(text) as { checksum: number; content: object };
    return crc32(JSON.stringify(content)) === checksum ? content : undefined;
  } catch {
    return undefined;
  }
}
