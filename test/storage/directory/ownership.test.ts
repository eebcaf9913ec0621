/** The owner of a data directory can change its entries, but must not get files that lie elsewhere. */
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { giveAllToOwner, giveToOwner } from '../../../src/storage/directory/ownership.ts';
import { skipWithout } from '../../system.ts';
import { temporaryDirectory } from '../directories.ts';

const owner = 65_534;
const otherUser = 65_533;

const uidOf = (entry: string): number => fs.lstatSync(entry).uid;

describe.runIf(process.geteuid?.() === 0)('root', () => {
  let root: string;
  let data: string;
  let elsewhere: string;

  /** Creates a folder of this user with one file of root's. */
  function folderOf(uid: number, folder: string): string {
    fs.mkdirSync(folder);
    fs.writeFileSync(path.join(folder, 'file'), '');
    fs.chownSync(folder, uid, uid);
    return folder;
  }

  beforeEach(() => {
    root = temporaryDirectory();
    data = folderOf(owner, path.join(root, 'data'));
    elsewhere = folderOf(otherUser, path.join(root, 'elsewhere'));
  });
  afterEach(() => {
    vi.restoreAllMocks();
    fs.rmSync(root, { recursive: true });
  });

  test('gives each entry to the owner of the folder that holds it', () => {
    const inner = folderOf(otherUser, path.join(data, 'inner'));
    giveAllToOwner(data);
    expect([path.join(data, 'file'), inner, path.join(inner, 'file')].map(uidOf)).toEqual([
      owner,
      otherUser,
      otherUser,
    ]);
  });

  test('follows no link to a file or a folder', () => {
    const file = path.join(elsewhere, 'file');
    fs.symlinkSync(file, path.join(data, 'to-file'));
    fs.symlinkSync(elsewhere, path.join(data, 'to-folder'));
    giveToOwner(path.join(data, 'to-file'));
    giveAllToOwner(data);
    expect(uidOf(file)).toBe(0);
  });

  test('stays in a folder that is replaced by a link while it is being read', () => {
    skipWithout('Linux');
    const renamed = path.join(root, 'renamed');
    vi.spyOn(fs, 'readdirSync').mockImplementationOnce(() => {
      fs.renameSync(data, renamed);
      fs.symlinkSync(elsewhere, data);
      return ['file'] as never;
    });
    giveAllToOwner(data);
    expect([renamed, elsewhere].map((folder) => uidOf(path.join(folder, 'file')))).toEqual([owner, 0]);
  });
});
