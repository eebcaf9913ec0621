/**
 * Reads and verifies the write-ahead log at startup.
 *
 * Safety: a frame is written only after the previous one is durable. An invalid frame that is followed by a later one,
 * even a partial one, was therefore acknowledged, and is corruption. An invalid last frame is treated as a torn,
 * unacknowledged write; if it was acknowledged, the high-water mark reveals the loss. Each start continues in a new
 * segment and reuses the torn frame's number.
 *
 * Every frame names the oldest segment that is still needed. Older files are ignored, so they can be deleted in any
 * order.
 */
import fs from 'node:fs';
import path from 'node:path';
import { readFailure, StorageCorruption } from '../corruption.ts';
import { findLaterFrame, framesOf, type WalFrame } from './frames.ts';
import type { RecordIndex } from './record-index.ts';
import { parseSegmentName, Segment } from './segment.ts';

export interface Replayed {
  /** From the oldest needed segment to the newest one with a frame. */
  readonly segments: readonly Segment[];
  /** Obsolete and empty files. */
  readonly unused: readonly Segment[];
  /** The number of the last frame, or 0 if there is none. */
  readonly lastNumber: number;
}

/** Throws a StorageCorruption for lost data. Calls `found` for each segment before its records are indexed. */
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
    throw new StorageCorruption(`${directory}: segment ${last.frame.oldestSegment} of the log is missing`);
  }
  let next: number | undefined;
  for (const segment of segments) {
    found(segment);
    const bytes = await reader.read(segment);
    next = applyFrames(bytes, segment, { index, next });
  }
  return { segments, unused: all.filter((segment) => !segments.includes(segment)), lastNumber };
}

/** Reads all segments into one buffer. Allocating a buffer for each made replay 25% slower. */
class SegmentReader {
  #memory = Buffer.alloc(0);

  /** The result is valid until the next call. */
  async read({ path: file, fileBytes }: Segment): Promise<Buffer> {
    if (fileBytes > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(fileBytes);
    await using handle = await fs.promises.open(file, 'r');
    try {
      let end = 0;
      for (let read = -1; read !== 0 && end < fileBytes; end += read) {
        ({ bytesRead: read } = await handle.read(this.#memory, end, fileBytes - end, end));
      }
      return this.#memory.subarray(0, end);
    } catch (error) {
      throw readFailure(file, error);
    }
  }
}

/** Sorted by number. */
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
): Promise<{ readonly segment: Segment; readonly frame: WalFrame } | undefined> {
  for (const segment of segments.toReversed()) {
    const frame = [...framesOf(await reader.read(segment), segment.salt)].at(-1);
    if (frame !== undefined) return { segment, frame };
  }
  return undefined;
}

/** `next` is the expected first frame number, undefined in the oldest segment. Returns the next segment's. */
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
  if (expected === undefined) throw new StorageCorruption(`${segment.path} is corrupt at its start`);
  expectNoneAfter(bytes, segment, { at: end, expected });
  return expected;
}

/** After the last complete frame, only the next frame may have been started. */
function expectNoneAfter(
  bytes: Buffer,
  segment: Segment,
  { at, expected }: { readonly at: number; readonly expected: number },
): void {
  const later = findLaterFrame(bytes, { at, salt: segment.salt, number: expected });
  if (later !== undefined) throw missing(segment, expected, later);
}

function missing({ path: file }: Segment, expected: number, found: number): StorageCorruption {
  return new StorageCorruption(
    `${file}: batch ${expected} of the log is missing or corrupt, but batch ${found} is present`,
  );
}
