/**
 * Reads the JSON of a file or a pipe, and refuses it as it arrives if parsing it could exhaust the heap.
 *
 * Safety: a process that runs out of heap aborts. Within these limits, a text and its values fit a heap of 512 MiB.
 */
import { lineBytesMax } from '../../api/backup/format.ts';
import { LineShape } from '../../api/backup/line-shape.ts';
import { decodeStream } from '../../base/text-encoding.ts';

/** A value takes at least two bytes, so any text of 2 MiB has few enough. */
const shapeLimits = { valuesMax: 1024 * 1024, depthMax: 1000 };

/** Its message is a clause, such as "it is nested too deeply". */
export class OversizedJson extends Error {
  override readonly name = 'OversizedJson';
  /** Counts from 1. Only `readJsonLines` sets it. */
  readonly line: number | undefined;

  constructor(excess: string, line?: number) {
    super(`it ${excess}`);
    this.line = line;
  }
}

/** Throws an `OversizedJson`, or an `EncodingError`. */
export async function readJsonText(source: AsyncIterable<Uint8Array>): Promise<string> {
  const measure = startMeasuring();
  const parts: Buffer[] = [];
  for await (const text of decodeStream(source)) {
    measure(text);
    parts.push(Buffer.from(text, 'utf16le'));
  }
  // Node.js keeps a long string outside the heap if it is made from UTF-16.
  return Buffer.concat(parts).toString('utf16le');
}

/** Yields the text in chunks that may end anywhere. The limits apply to each line. Throws like `readJsonText`. */
export async function* readJsonLines(source: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  let line = 1;
  let measure = startMeasuring(line);
  for await (const text of decodeStream(source)) {
    for (const [at, part] of text.split('\n').entries()) {
      if (at > 0) measure = startMeasuring((line += 1));
      measure(part);
    }
    yield text;
  }
}

/** The returned function takes the consecutive parts of one JSON text. */
function startMeasuring(line?: number): (text: string) => void {
  const shape = new LineShape(shapeLimits);
  let size = 0;
  return (text) => {
    const bytes = Buffer.from(text);
    size += bytes.length;
    const excess = size > lineBytesMax ? `is larger than ${lineBytesMax / 1024 / 1024} MiB` : shape.add(bytes);
    if (excess !== undefined) throw new OversizedJson(excess, line);
  };
}
