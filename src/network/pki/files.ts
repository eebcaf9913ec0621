/** Writes a set of files so that a failure leaves none of them behind and changes no existing file. */
import { randomBytes } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';

export interface File {
  readonly path: string;
  readonly text: string;
  /** Mode 0644 instead of 0600. */
  readonly isPublic?: boolean;
}

/**
 * `create` fails on a file that exists, and `replace` does not. Missing directories get mode 0700. Replacements are
 * written under temporary names, and renamed once everything is on disk.
 */
export function writeFiles({
  create = [],
  replace = [],
}: Partial<Record<'create' | 'replace', readonly File[]>>): void {
  const suffix = `.${randomBytes(4).toString('hex')}.tmp`;
  const undo: (() => void)[] = [];
  try {
    for (const { path, text, isPublic } of [
      ...create,
      ...replace.map((file) => ({ ...file, path: file.path + suffix })),
    ]) {
      createDirectory(dirname(path), undo);
      const descriptor = openSync(path, 'wx', isPublic === true ? 0o644 : 0o600);
      undo.push(() => rmSync(path, { force: true }));
      try {
        writeFileSync(descriptor, text);
        fsyncSync(descriptor);
      } finally {
        closeSync(descriptor);
      }
    }
    for (const { path } of replace) renameSync(path + suffix, path);
  } catch (error) {
    for (const step of undo.reverse()) step();
    throw error;
  }
}

function createDirectory(path: string, undo: (() => void)[]): void {
  if (existsSync(path)) return;
  createDirectory(dirname(path), undo);
  mkdirSync(path, { mode: 0o700 });
  // A concurrent command may have put its own files there.
  undo.push(() => readdirSync(path).length === 0 && rmdirSync(path));
}
