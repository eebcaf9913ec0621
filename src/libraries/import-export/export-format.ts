/**
 * Writes the export format, version 1, which `docs/guides/migration.md` describes. It is JSON Lines in UTF-8:
 *
 *     {"format":"flotilla-export","version":1}
 *     {"key":…,"value":…,"contentType":…,"ttlMs":…}      one line per key, in key order
 *     {"end":true,"keys":…}
 *
 * It has no checksum and no timestamp, so that it can be edited and compared.
 */
import { isUtf8 } from 'node:buffer';
import { asBuffer } from '../../base/bytes.ts';

export const exportFormatName = 'flotilla-export';
export const exportFormatVersion = 1;

/**
 * Windows PowerShell decodes a program's output with the console's code page, which garbles all text outside ASCII
 * without an error. If an export has such text, its last line carries this sample, so that import notices.
 */
export const encodingCheck = 'ß✓';

export interface ExportRecord {
  readonly key: string | Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string | undefined;
  /** The remaining TTL. */
  readonly ttlMs: number | undefined;
}

/** Collects the lines of records, so that they are checked and written in blocks. */
export class ExportWriter {
  keys = 0;
  #pending = '';
  #isAscii = true;

  /** The length of the text that `take` would return. */
  get pendingLength(): number {
    return this.#pending.length;
  }

  header(): string {
    return lineOf({ format: exportFormatName, version: exportFormatVersion });
  }

  add(record: ExportRecord): void {
    this.keys += 1;
    this.#pending += recordLine(record);
  }

  /** Returns the lines that have been added since the last call. */
  take(): string {
    const text = this.#pending;
    this.#pending = '';
    this.#isAscii &&= Buffer.byteLength(text) === text.length;
    return text;
  }

  /** Returns the remaining records and the last line. */
  finish(): string {
    const rest = this.take();
    return rest + lineOf({ end: true, keys: this.keys, encodingCheck: this.#isAscii ? undefined : encodingCheck });
  }
}

function recordLine({ key, value, contentType, ttlMs }: ExportRecord): string {
  // Building an object for `JSON.stringify` would take several times as long.
  const isTyped = contentType !== undefined && contentType !== 'application/octet-stream';
  const typeField = isTyped ? `,"contentType":${JSON.stringify(contentType)}` : '';
  const ttlField = ttlMs === undefined ? '' : `,"ttlMs":${ttlMs}`;
  return `{${bytesField('key', key)},${bytesField('value', value)}${typeField}${ttlField}}\n`;
}

/** Control characters other than tab and line ends mark binary data, which JSON would inflate sixfold. */
function bytesField(name: string, data: string | Uint8Array): string {
  const text = typeof data === 'string' ? data : asBuffer(data).toString();
  // Most keys and many values are printable ASCII without a quote or backslash, which needs no further check or escape.
  if (!/[^ !#-[\]-~]/.test(text)) return `"${name}":"${text}"`;
  // Decoding replaces every invalid sequence with this character.
  const isText = typeof data === 'string' || !text.includes('\ufffd') || isUtf8(data);
  if (isText && !/[^\P{Cc}\t\n\r]/u.test(text)) return `"${name}":${JSON.stringify(text)}`;
  return `"${name}Base64":"${Buffer.from(data).toString('base64')}"`;
}

function lineOf(fields: object): string {
  return `${JSON.stringify(fields)}\n`;
}
