/** Formats the events of `flotilla watch`. */
import type { TransactionChange, TransactionWatchEvent } from '../../client/connect.ts';
import { bytesInJson, keyInJson } from './run.ts';
import { line } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';

/** The same format as the HTTP API. */
export function jsonLine(event: TransactionWatchEvent): string {
  if (event.type === 'bookmark' || event.type === 'synced') return line({ event: event.type, cursor: event.cursor });
  const { type, cursor } = event;
  if (type !== 'transaction') return line({ event: type, cursor, data: dataOf(event) });
  const changes = event.changes.map((change) => ({ event: change.type, data: dataOf(change) }));
  return line({ event: type, cursor, data: { changes } });
}

function dataOf(change: TransactionChange): object {
  const { type, key, revision, etag, partition } = change;
  const stored = type === 'put' ? { ...bytesInJson('value', change.value), contentType: change.contentType } : {};
  return { ...keyInJson(key), ...stored, revision, etag, partition };
}

export function textLine(event: TransactionWatchEvent): string | undefined {
  if (event.type === 'bookmark') return undefined;
  if (event.type !== 'transaction') return event.type === 'synced' ? 'synced\n' : shownLine(event);
  const lines = event.changes.map(shownLine);
  return lines.length === 1 ? lines.join('') : [`transaction of ${lines.length} changes\n`, ...lines].join('  ');
}

/** Longer values are truncated. */
const shownCharactersMax = 100;

function shownLine(event: TransactionChange): string {
  const key = escapeField(event.key);
  if (event.type !== 'put') return `${event.type} ${key}\n`;
  const value = Buffer.from(event.value.buffer, event.value.byteOffset, event.value.byteLength);
  // A character has at most four bytes, so the head always has more characters than are shown.
  const whole = escapeField(value.length > shownCharactersMax * 8 ? headOf(value) : value);
  const characters = Array.from(whole);
  const isCut = value.length > shownCharactersMax * 8 || characters.length > shownCharactersMax;
  const shown = isCut ? `${characters.slice(0, shownCharactersMax).join('')}… (${value.length} bytes)` : whole;
  return `put ${key} = ${shown}\n`;
}

/** Enough to fill the line, up to the end of a character. */
function headOf(value: Buffer): Buffer {
  let end = shownCharactersMax * 8;
  while (end > 0 && ((value[end] ?? 0) & 0xc0) === 0x80) end -= 1;
  return value.subarray(0, end);
}
