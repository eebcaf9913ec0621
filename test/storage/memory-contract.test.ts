import { openMemoryStorage, type MemoryStorage } from '../tools/simulator/memory-storage.ts';
import { testConfig } from './config.ts';
import { storageContract } from './contract.ts';

storageContract('memory', () => {
  let storage: MemoryStorage;
  let startCount = 1;
  return {
    open: async (config) =>
      (storage = await openMemoryStorage({
        automatic: true,
        config: { ...testConfig, ...config },
        startCount,
      })),
    reopen: async () => {
      await storage.close();
      startCount += 1;
      return (storage = await storage.crash({ startCount }));
    },
    cleanUp: async () => undefined,
  };
});
