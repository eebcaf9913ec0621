/** Detects the format of a dump from its first object, decodes its records, and checks that none is missing. */
import { formatName as backupFormatName } from '../backup/format.ts';
import type { Fields } from '../rpc/shapes.ts';
import { encodingCheck, exportFormatName, exportFormatVersion } from './export-format.ts';
import { InputError, unknownFormat, type Place } from './input-error.ts';
import type { JsonObjectText } from './json-splitter.ts';
import { decoders, type DecodedRecord, type RecordFormat } from './records.ts';

export interface ImportRecord extends DecodedRecord {
  readonly place: Place;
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
  readonly #options: DumpOptions;
  /** Records since the last header, trailer or etcd response, including bad ones. Dumps may be concatenated. */
  #records = 0;
  #hasValues = false;
  #awaitsTrailer = false;

  constructor(options: DumpOptions) {
    this.format = options.format;
    this.#options = options;
  }

  /** Returns undefined for an object that is no record. After a bad object, parsing can go on. */
  parse({ text, place, parent }: JsonObjectText): ImportRecord | InputError | undefined {
    this.#records += 1;
    try {
      const fields = parseJson(text);
      this.format ??= detect(fields, parent);
      if (this.#readFrame(fields)) return undefined;
      const record = decoders[this.format](fields);
      this.#hasValues ||= record.value.length > 0;
      return { ...record, place };
    } catch (error) {
      if (!(error instanceof InputError)) throw error;
      return new InputError(error.message, place);
    }
  }

  /** Throws an `InputError` if an export lacks its last line. */
  end(): void {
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
    return true;
  }

  #readHeader({ format, version }: Fields): void {
    this.end();
    this.#awaitsTrailer = true;
    if (format === backupFormatName) this.isBackup = true;
    else if (format !== exportFormatName) throw unknownFormat('the header names another one');
    else if (version !== exportFormatVersion) {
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
    const { count = records, more } = fields;
    if ((more === true || Number(count) !== records) && this.#options.allowPartial !== true) {
      throw new InputError(
        `The dump has only ${records} of etcd's ${Number(count)} keys. Run etcdctl without --limit. ${partialAdvice}`,
      );
    }
    // Such a dump looks valid, and would overwrite every value.
    if (records > 1 && !this.#hasValues && this.#options.format === undefined) {
      throw new InputError(
        'No key has a value. Run etcdctl without --keys-only, or pass --format etcd if all values really are empty.',
      );
    }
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

function isEtcdResponse(fields: Fields): boolean {
  return 'header' in fields || 'kvs' in fields;
}
