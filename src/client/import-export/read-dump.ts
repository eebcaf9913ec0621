/** Reads the records of a dump from its bytes: gzip or not, UTF-8 or UTF-16. */
import { BackupError } from '../../api/backup/backup-error.ts';
import { decompress, type ByteSource } from '../../api/backup/decompress.ts';
import { decodeStream } from '../../base/text-encoding.ts';
import { isTurnOver, waitForTurn } from '../../base/turns.ts';
import type { DumpParser, ImportRecord } from './dump-parser.ts';
import { InputError, unknownFormat } from './input-error.ts';
import { JsonSplitter } from './json-splitter.ts';

/** Each call starts again at the first byte. */
export type Rereadable = () => ByteSource;

/** Yields each record, or the reason why it is bad. Throws an `InputError` if reading cannot continue. */
export async function* readDump(read: Rereadable, parser: DumpParser): AsyncGenerator<ImportRecord | InputError> {
  const splitter = new JsonSplitter();
  let isBlank = true;
  let hasJson = false;
  try {
    for await (const text of decodeStream(decompress(read()))) {
      isBlank &&= text.trim() === '';
      hasJson ||= /[{[]/.test(text);
      for (const object of splitter.push(text)) {
        if (isTurnOver()) await waitForTurn();
        const record = parser.parse(object);
        if (record instanceof InputError && parser.format === undefined) throw record;
        if (record !== undefined) yield record;
      }
    }
  } catch (error) {
    if (error instanceof BackupError && error.problem === 'not_a_backup') throw new InputError(error.message);
    if (error instanceof BackupError) throw new InputError(`The gzip data is ${error.problem}. Copy it again.`);
    throw isEncodingError(error) ? await encodingProblem(read) : error;
  }
  // Empty input is the usual result of a failed command earlier in the pipeline.
  if (isBlank) throw new InputError('The input is empty. Check the command that wrote it.');
  if (!hasJson) throw unknownFormat('the input has no JSON object or array');
  splitter.end();
  parser.end();
}

/** The decoder does not say where it failed, so this feeds it again, one line at a time. */
async function encodingProblem(read: Rereadable): Promise<InputError> {
  let line = 1;
  let first = '';
  try {
    for await (const text of decodeStream(splitAtNewlines(decompress(read())))) {
      line += text.split('\n').length - 1;
      first ||= text.trim();
    }
  } catch (error) {
    if (!isEncodingError(error)) throw error;
  }
  if (!/^[{[]/.test(first)) return unknownFormat('this is not JSON text');
  return new InputError('The text is not valid UTF-8 or UTF-16. It is cut off, or in another encoding.', { line });
}

/** The first chunk is short, so that the start of the text is decoded even if its first line is invalid. */
async function* splitAtNewlines(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let chunkBytesMax = 4;
  for await (const chunk of chunks) {
    for (let start = 0, end = 0; start < chunk.length; start = end) {
      end = Math.min(chunk.indexOf('\n', start) + 1 || chunk.length, start + chunkBytesMax);
      chunkBytesMax = Infinity;
      yield chunk.subarray(start, end);
    }
  }
}

function isEncodingError(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ERR_ENCODING_INVALID_ENCODED_DATA';
}
