/** Detects the format of a dump from its first object, decodes its records, and checks that none is missing. */
import { onlyAnIncrement } from '../../api/backup/backup-error.ts';
import { formatName as backupFormatName, incrementFormatName } from '../../api/backup/format.ts';
import type { Fields } from '../../base/shapes.ts';
import { checkEtcdShape, isEtcdResponse, nestedField } from './etcd-response.ts';
import { encodingCheck, exportFormatName, exportFormatVersion } from './export-format.ts';
import { InputError, quoted, unknownFormat, type InputPosition } from './input-error.ts';
import type { JsonObjectText } from './json-splitter.ts';
import { decoders, type DecodedRecord, type RecordFormat } from './records.ts';

export interface ImportRecord extends DecodedRecord {
  readonly place: InputPosition;
  /** Set in a backup: when it was taken, in ms since 1970. */
  readonly createdAtMs?: number | undefined;
}

export interface DumpOptions {
  /** Overrides the detection. */
  readonly format?: RecordFormat | undefined;
  /** Accepts a dump that has fewer or more records than it declares. */
  readonly allowPartial?: boolean | undefined;
}

const partialAdvice = 'To import it anyway, pass --allow-partial.';

export class DumpParser {
  format: RecordFormat | undefined;
  /** A backup has Flotilla's records, and a checksum that the caller must verify. */
  isBackup = false;
  /** The length of all objects so far. */
  characters = 0;
  /** Whether the input so far is one record and nothing else, which could also be a file of settings. */
  isLoneRecord = false;
  readonly #options: DumpOptions;
  /** Records since the last header, trailer or etcd response, including bad ones. Dumps may be concatenated. */
  #records = 0;
  /** Records since the last etcd response, by their value. */
  #values = { empty: 0, filled: 0 };
  #hasRecords = false;
  #allLookEncoded = true;
  #awaitsTrailer = false;
  #createdAtMs: number | undefined;

  constructor(options: DumpOptions) {
    this.format = options.format;
    this.#options = options;
  }

  /** Returns undefined for an object that is not a record. Parsing can continue after a bad object. */
  parse({ text, place, parent }: JsonObjectText): ImportRecord | InputError | undefined {
    this.#records += 1;
    const isFirst = this.characters === 0;
    this.characters += text.length;
    this.isLoneRecord = false;
    try {
      const fields = parseJson(text);
      this.format ??= detect(fields, parent);
      if (this.#readFrame(fields)) return undefined;
      const record = decoders[this.format](fields);
      this.#values[record.value.length > 0 ? 'filled' : 'empty'] += 1;
      this.#allLookEncoded &&= looksEncoded(fields);
      this.#hasRecords = true;
      this.isLoneRecord = isFirst && parent === 'none';
      if (this.format === 'consul' && typeof fields['value'] !== 'string' && this.#options.format === undefined) {
        throw new InputError(
          'The record has no "value", which Consul always writes. To make it empty, pass --format consul.',
        );
      }
      // V8 copies an object much faster if the spread comes last.
      return { place, createdAtMs: this.#createdAtMs, ...record };
    } catch (error) {
      if (!(error instanceof InputError)) throw error;
      return new InputError(error.message, place);
    }
  }

  /** Throws an `InputError` if the dump is incomplete or ambiguous. */
  end(): void {
    this.#checkNotTruncated();
    if (this.format === 'etcd') this.#checkEtcdValues();
    if (this.#hasRecords && this.#allLookEncoded && this.format === 'flotilla' && this.#options.format === undefined) {
      throw new InputError(
        'All keys and values look like base64. Pass --format etcd to decode them, or --format flotilla to import them as text.',
      );
    }
  }

  #checkNotTruncated(): void {
    if (!this.#awaitsTrailer || this.#options.allowPartial === true) return;
    throw new InputError(
      `The export is truncated: its last line, {"end":true,…}, is missing. Export or copy it again. ${partialAdvice}`,
    );
  }

  /** Handles a header, a trailer or the rest of an etcd response. Returns false for anything else. */
  #readFrame(fields: Fields): boolean {
    if ('key' in fields || 'keyBase64' in fields) return false;
    const isOurs = 'format' in fields || fields['end'] === true || (this.isBackup && 'sha256' in fields);
    if (this.format === 'etcd' ? !isEtcdResponse(fields) : this.format !== 'flotilla' || !isOurs) return false;
    const records = this.#records - 1;
    this.#records = 0;
    if (this.format === 'etcd') this.#checkEtcdResponse(fields, records);
    else if ('format' in fields) this.#readHeader(fields);
    else if ('end' in fields) this.#checkTrailer(fields, records);
    const nested = this.format === 'etcd' || this.isBackup ? undefined : nestedField(fields);
    if (nested !== undefined) throw new InputError(`Unknown field ${quoted(nested)}. Each record needs its own line.`);
    return true;
  }

  #readHeader({ format, version, createdAt }: Fields): void {
    this.#checkNotTruncated();
    this.#allLookEncoded = false;
    this.#awaitsTrailer = true;
    if (format === incrementFormatName) throw onlyAnIncrement();
    if (format === backupFormatName) {
      this.isBackup = true;
      // The caller's verification of the backup refuses a header without a valid time.
      this.#createdAtMs = typeof createdAt === 'string' ? Date.parse(createdAt) : undefined;
    } else if (format !== exportFormatName) {
      throw unknownFormat('the header names another one');
    } else if (version !== exportFormatVersion) {
      throw new InputError(
        `The export's version is not the number ${exportFormatVersion}. It may need a newer Flotilla.`,
      );
    }
  }

  #checkTrailer({ keys, encodingCheck: sample = encodingCheck }: Fields, records: number): void {
    this.#awaitsTrailer = false;
    if (sample !== encodingCheck) {
      throw new InputError(
        'The text outside ASCII was garbled by a wrong encoding, as Windows PowerShell does with ">" and "|". ' +
          'Export again with --output FILE, and pass that file to import by its name.',
      );
    }
    if (keys === records || this.#options.allowPartial === true) return;
    const declared = typeof keys === 'number' ? keys : 'no';
    throw new InputError(`The export declares ${declared} keys but has ${records}. ${partialAdvice}`);
  }

  #checkEtcdResponse(fields: Fields, records: number): void {
    checkEtcdShape(fields, records);
    const count = Number(fields['count'] ?? records);
    if (this.#options.allowPartial !== true) {
      if (count < records) throw new InputError(`The dump declares ${count} keys but has ${records}. ${partialAdvice}`);
      if (count > records || fields['more'] === true) {
        const flag = records === 0 ? '--count-only' : '--limit';
        throw new InputError(
          `The dump has only ${records} of etcd's ${count} keys. Run etcdctl without ${flag}. ${partialAdvice}`,
        );
      }
    }
    this.#checkEtcdValues();
  }

  /** etcd omits empty values, so a dump made with --keys-only looks valid, and would overwrite every value. */
  #checkEtcdValues(): void {
    const { empty, filled } = this.#values;
    this.#values = { empty: 0, filled: 0 };
    if (empty === 0 || filled > 0 || this.#options.format !== undefined) return;
    throw new InputError(
      'No key has a value. Run etcdctl without --keys-only, or pass --format etcd if all values really are empty.',
    );
  }
}

function parseJson(text: string): Fields {
  try {
    return JSON.parse(text) as Fields;
  } catch (error) {
    // The engine's message may quote the text, which can hold secrets.
    const [, position] = /at position (\d+)/.exec(String(error)) ?? [];
    if (position !== undefined)
      throw new InputError(`Invalid JSON at character ${Number(position) + 1} of this object.`);
    throw new InputError('Invalid JSON in this object. Check that text is in double quotes.');
  }
}

/** Records may have been filtered out of their array or collected into one, so their fields decide first. */
function detect(fields: Fields, parent: JsonObjectText['parent']): RecordFormat {
  if (parent === 'kvs' || isEtcdResponse(fields) || 'mod_revision' in fields) return 'etcd';
  if ('flags' in fields) return 'consul';
  if (!['format', 'end', 'key', 'keyBase64'].some((name) => name in fields))
    throw unknownFormat('this object has no "key"');
  if (parent === 'array' && Object.keys(fields).every((name) => name === 'key' || name === 'value')) {
    throw new InputError('Cannot tell whether values are base64 or text. Pass --format consul or --format flotilla.');
  }
  return 'flotilla';
}

/**
 * Whether a record could be etcd's, reduced to its key and value. Base64 of a text key seldom occurs by chance, except
 * in a word of four letters such as `blog`, so the value of such a key must be text too.
 */
function looksEncoded({ key, value, ...others }: Fields): boolean {
  const isBase64 = (text: unknown): text is string =>
    typeof text === 'string' && Buffer.from(text, 'base64').toString('base64') === text;
  if (Object.keys(others).length > 0 || !isBase64(key) || !isBase64(value)) return false;
  const encodesText = (text: string): boolean => /^[\x20-\x7e]+$/.test(Buffer.from(text, 'base64').toString('latin1'));
  return encodesText(key) && (key.length > 4 || encodesText(value));
}
