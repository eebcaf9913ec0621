/** Reads the records of a dump from its bytes: gzip or not, UTF-8 or UTF-16. */
import { BackupError } from '../../api/backup/backup-error.ts';
import { decompress, type ByteSource } from '../../api/backup/decompress.ts';
import { decodeStream, EncodingError } from '../../base/text-encoding.ts';
import { isEventLoopTurnOver, waitForEventLoopTurn } from '../../base/event-loop-turns.ts';
import type { DumpParser, ImportRecord } from './dump-parser.ts';
import { InputError, unknownFormat } from './input-error.ts';
import { JsonSplitter, type JsonObjectText } from './json-splitter.ts';

/** Each call starts again at the first byte. */
export type Rereadable = () => ByteSource;

/**
 * Each record of a chunk of the input, or the reason why it is bad. They are parsed on demand, so the consumer must finish
 * them before it asks for the next chunk. Awaiting each record by itself would cost about as much as parsing it.
 */
export type ChunkRecords = Iterable<ImportRecord | InputError>;

/** It or a chunk throws an `InputError` if reading cannot continue. */
export async function* readDump(read: Rereadable, parser: DumpParser): AsyncGenerator<ChunkRecords> {
  const splitter = new JsonSplitter();
  let isBlank = true;
  let hasJson = false;
  try {
    for await (const text of decodeStream(decompress(read()))) {
      isBlank &&= text.trim() === '';
      hasJson ||= /[{[]/.test(text);
      if (isEventLoopTurnOver()) await waitForEventLoopTurn();
      yield recordsOf(splitter.push(text), parser);
    }
  } catch (error) {
    if (error instanceof BackupError && error.problem === 'not_a_backup') throw new InputError(error.message);
    if (error instanceof BackupError) throw new InputError(`The gzip data is ${error.problem}. Copy it again.`);
    if (!(error instanceof EncodingError)) throw error;
    throw new InputError(
      `Cannot read it: ${error.message}, or copy it again if it is cut off. Import reads no etcd or Consul snapshots.`,
    );
  }
  // Empty input is the usual result of a failed command earlier in the pipeline.
  if (isBlank) throw new InputError('The input is empty. Check the command that wrote it.');
  if (!hasJson) throw unknownFormat('the input has no JSON object or array');
  splitter.end();
  parser.end();
}

function* recordsOf(objects: Iterable<JsonObjectText>, parser: DumpParser): ChunkRecords {
  for (const object of objects) {
    const record = parser.parse(object);
    if (record instanceof InputError && parser.format === undefined) throw record;
    if (record !== undefined) yield record;
  }
}
