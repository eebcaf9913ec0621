import { defaults, type StorageConfig } from '../../src/config/config.ts';

/**
 * The default storage settings, with small caches. Allocating the default caches forces a full garbage collection each
 * time a test opens a storage.
 */
export const testConfig: StorageConfig = { ...defaults.storage, headerCacheBytes: 2 << 20, valueCacheBytes: 1 << 20 };
