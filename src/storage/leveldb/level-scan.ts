/**
 * Reads a range of a LevelDB in chunks, without verifying them. Most of its cost is classic-level's: every Buffer that it
 * returns has memory of its own, even an empty one, and costs several times as much as a string. Keys are therefore
 * read as strings, until one is not UTF-8.
 */
import { isUtf8 } from 'node:buffer';
import type { ClassicLevel } from 'classic-level';
import type { DatabaseRecord, ScanRange } from '../database.ts';
import { asCorruption } from './level-errors.ts';

type Level = ClassicLevel<Buffer, Buffer>;
export type Snapshot = ReturnType<Level['snapshot']>;
type Chunks = AsyncGenerator<readonly DatabaseRecord[]>;

/** A scan's read-ahead. Each read costs a round trip to a worker thread. */
export const highWaterMarkBytes = 256 * 1024;
const stepRecordsDefault = 64;
const stepRecordsMax = 256;

const noValue = Buffer.alloc(0);

/** Stands for a key in which decoding may have replaced invalid bytes. */
const lostKey = Buffer.alloc(0);
/** The binding takes the bounds of a range as bytes, whatever the format. */
const textKeys = {
  name: 'text',
  format: 'utf8',
  encode: (key: Buffer) => key as unknown as string,
  decode: (text: string) => (text.includes('\ufffd') ? lostKey : Buffer.from(text)),
} as const;

export function scanChunks(level: Level, range: ScanRange, snapshot?: Snapshot): Chunks {
  const isText = range.hasTextKeys === true && isUtf8(range.from);
  return isText ? scanText(level, range, snapshot) : iterate(level, range, { snapshot });
}

/** Safety: from the first chunk with a key that is not text, a second iterator reads the same snapshot as bytes. */
async function* scanText(level: Level, range: ScanRange, given: Snapshot | undefined): Chunks {
  const snapshot = given ?? level.snapshot();
  let { limit = Infinity } = range;
  let after: Buffer | undefined;
  let isLossy = false;
  try {
    for await (const chunk of iterate(level, range, { snapshot, isText: true })) {
      isLossy = chunk.some(([key]) => key === lostKey);
      if (isLossy) break;
      after = chunk.at(-1)?.[0];
      limit -= chunk.length;
      yield chunk;
    }
    if (isLossy) yield* iterate(level, { ...range, limit }, { snapshot, after });
  } finally {
    if (given === undefined) await snapshot.close();
  }
}

interface Iteration {
  readonly snapshot: Snapshot | undefined;
  readonly isText?: boolean;
  /** The key after which it starts, in the direction of reading. */
  readonly after?: Buffer | undefined;
}

function iterate(level: Level, range: ScanRange, { snapshot, isText = false, after }: Iteration): Chunks {
  const {
    from,
    to,
    reverse = false,
    limit = Infinity,
    keysOnly = false,
    atOnce = stepRecordsDefault,
    bulkBytes,
  } = range;
  const iterator = level.iterator<Buffer, Buffer>({
    reverse,
    limit,
    fillCache: false,
    highWaterMarkBytes: bulkBytes ?? highWaterMarkBytes,
    values: !keysOnly,
    keyEncoding: isText ? textKeys : 'buffer',
    valueEncoding: keysOnly ? 'utf8' : 'buffer',
    ...(after === undefined || reverse ? { gte: from } : { gt: after }),
    ...(after === undefined || !reverse ? { lte: to } : { lt: after }),
    ...(snapshot && { snapshot }),
  });
  const max = bulkBytes === undefined ? Math.min(Math.max(stepRecordsDefault, atOnce), stepRecordsMax) : atOnce;
  return inSteps(iterator, { first: Math.min(atOnce, limit, max), max });
}

/**
 * Like the iterator's own batching, except that its first read would fetch a single entry.
 *
 * Until the next full garbage collection, a closed iterator retains space for its largest read and a copy of each entry
 * that it read last. Steps are therefore short, and a final read of one entry releases the copies. Without this,
 * scanning a million keys in pages retained 100 MiB.
 */
async function* inSteps(iterator: Steps, { first, max }: { readonly first: number; readonly max: number }): Chunks {
  let step = first;
  let more = true;
  try {
    while (more) {
      const items = await iterator.nextv(step);
      more = items.length > 0;
      for (const item of items) item[1] ??= noValue;
      if (more) yield items as DatabaseRecord[];
      step = Math.min(2 * step, max);
    }
  } catch (error) {
    throw asCorruption(error);
  } finally {
    // The result is not needed, and an error must not prevent the close.
    if (more && step > 1) await iterator.nextv(1).catch(() => undefined);
    await iterator.close();
  }
}

interface Steps {
  nextv(size: number): Promise<[key: Buffer, value: Buffer | undefined][]>;
  close(): Promise<void>;
}
