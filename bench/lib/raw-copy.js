/**
 * Reproduces one node's disk writes with LevelDB alone: `node raw-copy.js DIRECTORY STORAGE`, where STORAGE is the
 * `storage` settings as JSON. Log entries are written in synced batches, and values concurrently to a second database.
 * Entries beyond the log's retention limit are deleted. Each message { seconds, writers, valueBytes, keys } is a run,
 * and the reply is { puts, seconds }.
 */
import { join } from 'node:path';
import { ClassicLevel } from 'classic-level';
import { defaults } from '../../dist/config/config.js';

const [directory, storageText] = process.argv.slice(2);
const storage = JSON.parse(storageText);
const partitions = 12;
const noise = Buffer.from(Array.from({ length: 1 << 22 }, () => Math.random() * 256));
/** The approximate overhead of an entry or stored value: headers, key and checksum. */
const recordBytes = 60;

const [log, state] = await Promise.all([
  // The log is rarely read, so its cache is small.
  open('log', 4 << 20),
  open('state', storage.blockCacheBytes),
]);
const logs = Array.from({ length: partitions }, () => ({ first: 1, last: 0 }));

process.on('message', async (run) => process.send(await write(run)));
process.on('disconnect', () => process.exit());
process.send({});

async function open(name, cacheSize) {
  const level = new ClassicLevel(join(directory, name), {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    writeBufferSize: storage.writeBufferBytes,
    maxFileSize: storage.tableBytesMax,
    blockSize: storage.blockBytes,
    compression: storage.compression,
    cacheSize,
  });
  await level.open();
  return level;
}

/** All writers share one batch, as in a node's group commit. */
async function write({ seconds, writers, valueBytes, keys }) {
  const startedAt = performance.now();
  const keptEntries = Math.ceil(defaults.raft.logKeepBytes / valueBytes);
  const perBatch = Math.max(1, Math.min(writers, Math.floor(storage.batchBytesMax / valueBytes)));
  const gathered = [];
  let [puts, stateWrite] = [0, undefined];
  const flushState = () => {
    if (gathered.length === 0) return;
    const operations = gathered.splice(0);
    stateWrite = state.batch(operations, { sync: true }).then(() => (stateWrite = undefined));
  };
  while (performance.now() < startedAt + seconds * 1000) {
    const operations = [];
    for (let i = 0; i < perBatch; i += 1) {
      const partition = Math.floor(Math.random() * partitions);
      const entries = logs[partition];
      const value = anyBytes(valueBytes + recordBytes);
      operations.push({ type: 'put', key: recordKey(partition, (entries.last += 1)), value });
      const old = entries.last - keptEntries;
      if (old >= entries.first) operations.push({ type: 'del', key: recordKey(partition, entries.first++) });
      gathered.push({ type: 'put', key: recordKey(partition, Math.floor(Math.random() * (keys / partitions))), value });
    }
    await log.batch(operations, { sync: true });
    puts += perBatch;
    if (gathered.length * valueBytes > storage.pendingBytesMax) await stateWrite;
    if (stateWrite === undefined) flushState();
  }
  await stateWrite;
  flushState();
  await stateWrite;
  return { puts, seconds: (performance.now() - startedAt) / 1000 };
}

function anyBytes(bytes) {
  const from = Math.floor(Math.random() * (noise.length - bytes));
  return noise.subarray(from, from + bytes);
}

function recordKey(partition, number) {
  const key = Buffer.alloc(12);
  key.writeUInt32BE(partition, 0);
  key.writeUInt32BE(number, 8);
  return key;
}
