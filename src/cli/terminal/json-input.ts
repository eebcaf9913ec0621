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

  constructor(excess: string) {
    super(`it ${excess}`);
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

/** The returned function takes the consecutive parts of one JSON text, and throws an `OversizedJson`. */
export function startMeasuring(): (text: string) => void {
  const shape = new LineShape(shapeLimits);
  let size = 0;
  return (text) => {
    const bytes = Buffer.from(text);
    size += bytes.length;
    const excess = size > lineBytesMax ? `is larger than ${lineBytesMax / 1024 / 1024} MiB` : shape.add(bytes);
    if (excess !== undefined) throw new OversizedJson(excess);
  };
}
