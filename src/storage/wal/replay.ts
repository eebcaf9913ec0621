/**
 * Reads a write-ahead log from its files, and judges it.
 *
 * A frame is begun only when the one before is durable. So one that is not whole is what a crash interrupted, and nobody was told of it, exactly when no later one was ever begun; else it was damaged, and
 * acknowledged. What is damaged at the very end is for the high-water mark to find. After each start a log goes on in a new segment, which begins with the number that the interrupted frame had.
 *
 * Each frame says which segment is the oldest that is still needed. So files of older ones may stay or go in any order: what they hold is not read.
 */
import fs from 'node:fs';
import path from 'node:path';
import { readFailure, StorageDamage } from '../damage.ts';
import { frameBegunAfter, framesOf, type Frame } from './frames.ts';
import type { RecordIndex } from './record-index.ts';
import { parseSegmentName, Segment } from './segment.ts';

export interface Replayed {
  /** From the oldest that is needed to the newest that holds anything. */
  readonly segments: readonly Segment[];
  /** Files that hold nothing that is needed. */
  readonly unused: readonly Segment[];
  /** Of the last frame; 0 when there is none. */
  readonly lastNumber: number;
}

/** Throws a StorageDamage that says what is missing. `found` hears of each segment before the index does. */
export async function replay(
  directory: string,
  index: RecordIndex,
  found: (segment: Segment) => void,
): Promise<Replayed> {
  const all = storedSegments(directory);
  const reader = new SegmentReader();
  const last = await lastFrame(all, reader);
  const lastNumber = last?.frame.number ?? 0;
  for (const segment of all.slice(last === undefined ? 0 : all.indexOf(last.segment) + 1)) {
    expectNoneAfter(await reader.read(segment), segment, { at: 0, expected: lastNumber + 1 });
  }
  if (last === undefined) return { segments: [], unused: all, lastNumber };
  const segments = all.filter(({ number }) => number >= last.frame.oldestSegment && number <= last.segment.number);
  if (segments[0]?.number !== last.frame.oldestSegment) {
    throw new StorageDamage(`${directory}: segment ${last.frame.oldestSegment} of the log is missing`);
  }
  let next: number | undefined;
  for (const segment of segments) {
    found(segment);
    const bytes = await reader.read(segment);
    next = applyFrames(bytes, segment, { index, next });
  }
  return { segments, unused: all.filter((segment) => !segments.includes(segment)), lastNumber };
}

/** Reads whole segments into the same memory: new memory for each, and the garbage that it becomes, made a start's look at the log a quarter longer. */
class SegmentReader {
  #memory = Buffer.alloc(0);

  /** Good until the next one is read. */
  async read({ path: file, fileBytes }: Segment): Promise<Buffer> {
    if (fileBytes > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(fileBytes);
    const handle = await fs.promises.open(file, 'r');
    try {
      let end = 0;
      for (let read = -1; read !== 0 && end < fileBytes; end += read) {
        ({ bytesRead: read } = await handle.read(this.#memory, end, fileBytes - end, end));
      }
      return this.#memory.subarray(0, end);
    } catch (error) {
      throw readFailure(file, error);
    } finally {
      await handle.close();
    }
  }
}

/** In the order of their numbers. */
function storedSegments(directory: string): Segment[] {
  return fs
    .readdirSync(directory)
    .flatMap((fileName) => {
      const name = parseSegmentName(fileName);
      return name === undefined ? [] : [new Segment(directory, name, fs.statSync(path.join(directory, fileName)).size)];
    })
    .toSorted((one, other) => one.number - other.number);
}

async function lastFrame(
  segments: readonly Segment[],
  reader: SegmentReader,
): Promise<{ readonly segment: Segment; readonly frame: Frame } | undefined> {
  for (const segment of segments.toReversed()) {
    const frame = [...framesOf(await reader.read(segment), segment.salt)].at(-1);
    if (frame !== undefined) return { segment, frame };
  }
  return undefined;
}

/** `next` is the number that the first frame has to have: undefined for the oldest segment. Returns that of the next segment's. */
function applyFrames(
  bytes: Buffer,
  segment: Segment,
  { index, next }: { readonly index: RecordIndex; readonly next: number | undefined },
): number {
  let expected = next;
  let end = 0;
  for (const frame of framesOf(bytes, segment.salt)) {
    expected ??= frame.number;
    if (frame.number !== expected) throw missing(segment, expected, frame.number);
    index.apply(bytes, { segment: segment.number, from: frame.from, to: frame.to });
    expected += 1;
    end = frame.end;
  }
  if (expected === undefined) throw new StorageDamage(`${segment.path} is corrupt at its start`);
  expectNoneAfter(bytes, segment, { at: end, expected });
  return expected;
}

/** Behind what is whole only the frame that comes next may have been begun. */
function expectNoneAfter(
  bytes: Buffer,
  segment: Segment,
  { at, expected }: { readonly at: number; readonly expected: number },
): void {
  const later = frameBegunAfter(bytes, { at, salt: segment.salt, number: expected });
  if (later !== undefined) throw missing(segment, expected, later);
}

function missing({ path: file }: Segment, expected: number, found: number): StorageDamage {
  return new StorageDamage(
    `${file}: batch ${expected} of the log is missing or corrupt, but batch ${found} is present`,
  );
}
