/** Makes the reads and writes of a database take the time and the threads of a processor. */
import {
  flatten,
  type DatabaseBatch,
  type DatabaseReader,
  type DatabaseRecord,
  type ScanRange,
  type StateDatabase,
} from '../../../../../src/storage/database.ts';
import { costs } from './costs.ts';
import type { Processor } from './processor.ts';

/** As in `storage/leveldb/level-database.ts`. */
const stepRecordsMax = 64;

export function timedDatabase(database: StateDatabase, processor: Processor): StateDatabase {
  return {
    ...timedReader(database, processor),
    snapshot() {
      const snapshot = database.snapshot();
      return { ...timedReader(snapshot, processor), close: () => snapshot.close() };
    },
    approximateBytes: (from, to) => database.approximateBytes(from, to),
    close: () => database.close(),
    batch: () => timedBatch(database.batch(), processor),
  };
}

function timedBatch(batch: DatabaseBatch, processor: Processor): DatabaseBatch {
  let bytes = 0;
  return {
    put(key, value) {
      bytes += key.length + value.length;
      batch.put(key, value);
    },
    delete(key) {
      bytes += key.length;
      batch.delete(key);
    },
    async write() {
      processor.spend(bytes * costs.byte);
      await processor.onThread(bytes * costs.thread.flushedByte);
      await batch.write();
    },
  };
}

function timedReader(reader: DatabaseReader, processor: Processor): DatabaseReader {
  // As in LevelDB, a scan sees the state in which it was opened.
  const scanChunks = (range: ScanRange): AsyncGenerator<readonly DatabaseRecord[]> =>
    timedChunks(reader.scan(range)[Symbol.asyncIterator](), range, processor);
  return {
    get(key) {
      processor.spend(costs.get);
      return reader.get(key);
    },
    scan: (range) => flatten(scanChunks(range)),
    scanChunks,
  };
}

async function* timedChunks(
  records: AsyncIterator<DatabaseRecord>,
  range: ScanRange,
  processor: Processor,
): AsyncGenerator<readonly DatabaseRecord[]> {
  processor.spend(costs.iterator);
  let step = Math.min(range.atOnce ?? Infinity, range.bulkBytes === undefined ? stepRecordsMax : Infinity);
  for (; ; step = Math.max(step, Math.min(2 * step, stepRecordsMax))) {
    await processor.onThread(costs.thread.iteratorStep);
    const chunk = await take(records, step);
    if (chunk.length === 0) return;
    const bytes = chunk.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    processor.spend(chunk.length * costs.storedRecord + bytes * costs.byte);
    yield chunk;
  }
}

async function take(records: AsyncIterator<DatabaseRecord>, countMax: number): Promise<DatabaseRecord[]> {
  const chunk: DatabaseRecord[] = [];
  while (chunk.length < countMax) {
    const next = await records.next();
    if (next.done === true) break;
    chunk.push(next.value);
  }
  return chunk;
}
