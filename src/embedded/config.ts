/** The settings of an embedded node. They ignore the environment, whose `FLOTILLA_*` variables are meant for servers. */
import { defaults, type Config, type StorageConfig } from '../config/config.ts';
import { MiB } from '../config/declaration.ts';
import { ownerOf, type Owner } from '../storage/directory/identity.ts';
import { nodeUrl } from './messages.ts';

const storage: StorageConfig = {
  ...defaults.storage,
  // The memory is the application's.
  writeBufferBytes: 4 * MiB,
  logSegmentBytes: 2 * MiB,
  blockCacheBytes: 8 * MiB,
  valueCacheBytes: 8 * MiB,
  headerCacheBytes: 16 * MiB,
  // Smaller memtables need a smaller reserve, and temporary directories are often small.
  diskFreeBytesMin: 256 * MiB,
  diskFreeBytesMargin: 32 * MiB,
  diskFreeBytesStop: 64 * MiB,
  // A new thread of this process may be the application's, and not LevelDB's.
  mergeNiceness: 0,
};

/** For a new store. An existing store has recorded its own. */
const partitions = 'auto';

/** A new store gets the identity of a node that `flotilla start` runs without a configuration. */
export function embeddedConfig({ dataDir, isTemporary }: { dataDir: string; isTemporary: boolean }): Config {
  const { nodeId = 'n1', clusterName = defaults.clusterName } = memberIn(dataDir) ?? {};
  const http = { host: '127.0.0.1', port: 7001, advertise: nodeUrl };
  const peer = { host: '127.0.0.1', port: 7101, advertise: '127.0.0.1:7101' };
  const nodes = [{ nodeId, http: http.advertise, peer: peer.advertise }];
  return {
    ...defaults,
    ...{ nodeId, clusterName, dataDir, http, peer },
    bootstrap: { partitions, replicationFactor: 'auto', nodes },
    storage: { ...storage, sync: !isTemporary },
  };
}

/** The node that has used the directory. Starting the node reports why an identity cannot be read. */
function memberIn(directory: string): Owner | undefined {
  try {
    return ownerOf(directory);
  } catch {
    return undefined;
  }
}
