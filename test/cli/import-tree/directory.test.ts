/** How the files of a directory become keys. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { readDirectory, type DirectoryOptions } from '../../../src/cli/import-export/tree/directory.ts';

type Files = Readonly<Record<string, string | Buffer | { readonly link: string }>>;

function directoryOf(files: Files): string {
  const parent = mkdtempSync(join(tmpdir(), 'flotilla-tree-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  for (const [name, content] of Object.entries(files)) {
    const path = join(parent, 'root', name);
    mkdirSync(dirname(path), { recursive: true });
    if (typeof content === 'object' && 'link' in content) symlinkSync(content.link, path);
    else writeFileSync(path, content);
  }
  return join(parent, 'root');
}

function keysOf(files: Files, options: DirectoryOptions = {}): Record<string, string> {
  const { leaves } = readDirectory(directoryOf(files), options);
  return Object.fromEntries(Array.from(leaves, ([name, { value }]) => [name, value.toString('latin1')]));
}

it('stores each file byte for byte, and parses none', () => {
  const files = { 'a/b.json': '{ "c": 1 }\r\n', empty: '', binary: Buffer.of(0x1f, 0xff, 0) };
  expect(keysOf(files)).toEqual({ ...files, binary: '\x1f\xff\0' });
});

it('takes a hidden name only after a choice', () => {
  const files = { a: '1', 'b/.git/config': '2' };
  expect(() => keysOf(files)).toThrow(/"b\/.git" is hidden.*--skip-hidden.*--keep-hidden/);
  expect(keysOf(files, { skipHidden: true })).toEqual({ a: '1' });
  expect(keysOf(files, { keepHidden: true })).toEqual(files);
});

it.each([{}, { keepHidden: true }])('takes the visible files of a Kubernetes mount, with %j', (options) => {
  const version = '..2030_01_31_12_00_00.123456789';
  const files = {
    ...{ [`${version}/a`]: '1', [`${version}/b/c`]: '2', '..data': { link: version } },
    ...{ a: { link: '..data/a' }, b: { link: '..data/b' } },
  };
  expect(keysOf(files, options)).toEqual({ a: '1', 'b/c': '2' });
});

it('follows links within the directory', () => {
  expect(keysOf({ 'a/x': '1', b: { link: 'a' }, c: { link: 'b/x' } })).toEqual({ 'a/x': '1', 'b/x': '1', c: '1' });
});

const header = '{"format":"flotilla-export","version":1}\n';

it.each<[Files, string]>([
  [{ '../root2/secret': '1', a: { link: '../root2/secret' } }, 'leads out of the directory'],
  [{ '.git/config': '1', a: { link: '.git/config' } }, 'leads to a hidden name'],
  [{ 'a/up': { link: '..' } }, '"a/up" leads to a loop'],
  [{ 'a/b': { link: '../b' }, 'b/a': { link: '../a' } }, 'leads to a loop'],
  [{ a: { link: 'a' } }, 'Cannot read "a": too many symbolic links'],
  [{ a: { link: 'missing' } }, 'Cannot read "a": no such file'],
  [{ 'renamed/current.increment.ndjson.gz': '' }, 'part of an archive'],
  [{ 'identity.json': '{}', anchor: '' }, 'the data directory of a store'],
  [{ users: header }, 'is an export'],
  [{ nightly: gzipSync(header).subarray(0, -8) }, 'is an export'],
])('refuses %j', (files, problem) => {
  expect(() => keysOf(files, { skipHidden: true })).toThrow(problem);
});

it('stores an export as a file if the format is given', () => {
  expect(keysOf({ users: header }, { format: 'directory' })).toEqual({ users: header });
});

it.runIf(process.platform === 'linux')('refuses a pipe, and a name that is not UTF-8', () => {
  const withPipe = directoryOf({ a: '1' });
  execFileSync('mkfifo', [join(withPipe, 'pipe')]);
  expect(() => readDirectory(withPipe, {})).toThrow('is a pipe');
  const withBytes = directoryOf({ a: '1' });
  writeFileSync(Buffer.concat([Buffer.from(`${withBytes}/`), Buffer.of(0xe9)]), '');
  expect(() => readDirectory(withBytes, {})).toThrow('is not UTF-8');
});
