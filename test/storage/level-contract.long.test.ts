import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect } from 'vitest';
import type { Storage } from '../../src/core/ports/storage.ts';
import type { LogStoreName } from '../../src/storage/database.ts';
import { openLevelStorage } from '../../src/storage/level-storage.ts';
import { testConfig } from './config.ts';
import { storageContract, type StorageHarness } from './contract.ts';
import { logStoreIn, logStores } from './directories.ts';

for (const logStore of logStores) storageContract(`on disk, log in ${logStore}`, () => harnessOf(logStore));

function harnessOf(logStore: LogStoreName): StorageHarness {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'flotilla-contract-'));
  const opened: Storage[] = [];
  let directory = '';
  let config = testConfig;
  let startCount = 0;
  const openAgain = async (): Promise<Storage> => {
    startCount += 1;
    const storage = await openLevelStorage({
      directory,
      config,
      startCount,
      onFailure: (error) => {
        throw error;
      },
    });
    opened.push(storage);
    expect(logStoreIn(directory)).toBe(logStore);
    return storage;
  };
  return {
    open: (overrides) => {
      directory = path.join(root, String(opened.length));
      config = { ...testConfig, ...overrides, logStore };
      return openAgain();
    },
    reopen: async () => {
      await opened.pop()?.close();
      return openAgain();
    },
    cleanUp: async () => {
      for (const storage of opened) await storage.close();
      fs.rmSync(root, { recursive: true });
    },
  };
}
