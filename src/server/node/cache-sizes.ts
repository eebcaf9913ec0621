/**
 * Fits the caches into the memory limit, because the kernel kills a container that exceeds it without a word in the
 * log. Node.js sizes the JavaScript heap from the container's limit by itself, so that is only checked.
 */
import { getHeapStatistics } from 'node:v8';
import { defaults, type Config, type StorageConfig } from '../../config/config.ts';
import { blockCacheBytesMax } from '../../storage/leveldb/cache-limit.ts';
import type { FittedConfig } from './descriptor-budget.ts';
import { memoryLimit } from './memory-limit.ts';

export interface MemoryLimits {
  readonly processBytes: number;
  readonly heapBytes: number;
}

const MiB = 1024 * 1024;
/** The runtime, the heap and the requests in flight, as measured under overload. */
const baseBytes = 320 * MiB;
/** Smaller caches would save little and cost much. */
const shareMin = 1 / 8;
/** The header cache takes memory only as keys fill it, and spares each of them a disk read. 1 GiB is 36 million keys. */
const headerShare = 1 / 8;
const headerBytesMax = 1024 * MiB;
const caches = ['headerCacheBytes', 'valueCacheBytes', 'blockCacheBytes', 'writeBufferBytes'] as const;

/**
 * Lowers the caches that have their default size, in proportion, or raises the header cache if memory is plentiful.
 * Keeps any other size that the cache can have.
 */
export function fitToMemory(config: Config, { processBytes, heapBytes }: MemoryLimits = ownLimits()): FittedConfig {
  const limit = `the memory limit of ${inMiB(processBytes)}`;
  const possible = withPossibleSizes(config.storage);
  const { notices } = possible;
  let { storage } = possible;
  const excess = neededBytes(storage) - processBytes;
  const adjustable = caches.filter((name) => storage[name] === defaults.storage[name]);
  if (excess > 0 && adjustable.length > 0) {
    const adjustableBytes = adjustable.reduce((sum, name) => sum + usedBytes(storage, name), 0);
    const share = Math.max(shareMin, 1 - excess / adjustableBytes);
    for (const name of adjustable) storage = { ...storage, [name]: Math.floor((storage[name] * share) / MiB) * MiB };
    const lowered = adjustable.map((name) => `storage.${name} to ${inMiB(storage[name])}`).join(', ');
    notices.push(`${limit} lowers ${lowered}; allow ${inMiB(neededBytes(possible.storage))} to keep the defaults`);
  } else if (adjustable.includes('headerCacheBytes')) {
    const bytes = Math.min(headerBytesMax, processBytes * headerShare, storage.headerCacheBytes - excess);
    if (bytes > storage.headerCacheBytes) storage = { ...storage, headerCacheBytes: Math.floor(bytes / MiB) * MiB };
  }
  if (neededBytes(storage) > processBytes) {
    const chosen = caches.filter((name) => !adjustable.includes(name)).map((name) => `storage.${name}`);
    notices.push(
      `the node may need ${inMiB(neededBytes(storage))} under load, and can be killed at ${limit}; ` +
        `raise the limit${chosen.length > 0 ? `, or lower ${chosen.join(', ')}` : ''}`,
    );
  } else if (heapBytes > processBytes) {
    notices.push(
      `the JavaScript heap may grow to ${inMiB(heapBytes)}, beyond ${limit}; ` +
        `set NODE_OPTIONS=--max-old-space-size=${Math.floor(processBytes / 2 / MiB)}`,
    );
  }
  return { config: storage === config.storage ? config : { ...config, storage }, notices };
}

function withPossibleSizes(given: StorageConfig): { storage: StorageConfig; notices: string[] } {
  if (given.blockCacheBytes <= blockCacheBytesMax) return { storage: given, notices: [] };
  const notice =
    `storage.blockCacheBytes is ${given.blockCacheBytes}, but LevelDB allows at most ${blockCacheBytesMax}, ` +
    'which is used instead';
  return { storage: { ...given, blockCacheBytes: blockCacheBytesMax }, notices: [notice] };
}

function ownLimits(): MemoryLimits {
  return { processBytes: memoryLimit(), heapBytes: getHeapStatistics().heap_size_limit };
}

function neededBytes(storage: StorageConfig): number {
  return caches.reduce((sum, name) => sum + usedBytes(storage, name), baseBytes);
}

/** Each LevelDB has a block cache, and a second memtable while it flushes the first. */
function usedBytes(storage: StorageConfig, name: (typeof caches)[number]): number {
  const databases = storage.logStore === 'leveldb' ? 2 : 1;
  const copies = {
    headerCacheBytes: 1,
    valueCacheBytes: 1,
    blockCacheBytes: databases,
    writeBufferBytes: 2 * databases,
  };
  return copies[name] * storage[name];
}

function inMiB(bytes: number): string {
  return `${Math.round(bytes / MiB)} MiB`;
}
