/** A database in memory whose reads and writes take the time and the threads of a processor. It has no faults. */
import { lowest } from '../../../storage/binary-search.ts';
import {
  flatten,
  type DatabaseReader,
  type DatabaseRecord,
  type ScanRange,
  type StateDatabase,
} from '../../../storage/database.ts';
import { costs } from './costs.ts';
import type { Processor } from './processor.ts';

/** `name` is the key in Latin-1, which sorts like its bytes. */
interface Row {
  readonly name: string;
  readonly record: DatabaseRecord;
}

/** As in `storage/leveldb/level-database.ts`. */
const stepRecordsMax = 64;

export function timedDatabase(processor: Processor): StateDatabase {
  const rows: Row[] = [];
  const close = (): Promise<void> => Promise.resolve();
  return {
    ...readerOf(rows, processor),
    snapshot: () => ({ ...readerOf([...rows], processor), close }),
    approximateBytes: (from, to) => Promise.resolve(bytesOf(select(rows, { from, to }))),
    close,
    batch() {
      const changes: (readonly [key: Buffer, value: Buffer | undefined])[] = [];
      return {
        put: (key, value) => void changes.push([Buffer.from(key), Buffer.from(value)]),
        delete: (key) => void changes.push([Buffer.from(key), undefined]),
        async write() {
          const bytes = bytesOf(changes);
          processor.spend(bytes * costs.byte);
          await processor.onThread(costs.thread.flush + bytes * costs.thread.flushedByte);
          for (const [key, value] of changes) {
            const { name, at, count } = find(rows, key);
            if (value === undefined) rows.splice(at, count);
            else rows.splice(at, count, { name, record: [key, value] });
          }
        },
      };
    },
  };
}

function readerOf(rows: readonly Row[], processor: Processor): DatabaseReader {
  async function* scanChunks(range: ScanRange): AsyncGenerator<readonly DatabaseRecord[]> {
    const records = select(rows, range);
    processor.spend(costs.iterator);
    let step = Math.min(range.atOnce ?? Infinity, range.bulkBytes === undefined ? stepRecordsMax : Infinity);
    for (; ; step = Math.max(step, Math.min(2 * step, stepRecordsMax))) {
      await processor.onThread(costs.thread.iteratorStep);
      const chunk = records.splice(0, step);
      if (chunk.length === 0) return;
      processor.spend(chunk.length * costs.storedRecord + bytesOf(chunk) * costs.byte);
      yield chunk;
    }
  }
  return {
    get(key) {
      const { at, count } = find(rows, key);
      processor.spend(costs.get);
      return count === 0 ? undefined : rows[at]?.record[1];
    },
    scan: (range) => flatten(scanChunks(range)),
    scanChunks,
  };
}

/** Where the key is or belongs, and how many rows have it. */
function find(rows: readonly Row[], key: Buffer): { name: string; at: number; count: 0 | 1 } {
  const name = key.toString('latin1');
  const at = lowest(0, rows.length, (index) => (rows[index] as Row).name >= name);
  return { name, at, count: rows[at]?.name === name ? 1 : 0 };
}

function select(rows: readonly Row[], { from, to, reverse, limit }: ScanRange): DatabaseRecord[] {
  const last = find(rows, to);
  const chosen = rows.slice(find(rows, from).at, last.at + last.count);
  return (reverse === true ? chosen.reverse() : chosen).slice(0, limit).map(({ record }) => record);
}

function bytesOf(records: readonly (readonly [Buffer, Buffer | undefined])[]): number {
  return records.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0);
}
