/** Formats the events of `flotilla watch`. */
import type { WatchChange, WatchEvent } from '../../client/connect.ts';
import { bytesInJson, keyInJson } from './run.ts';
import { line } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';

/** The same format as the HTTP API. */
export function jsonLine(event: WatchEvent): string {
  if (event.type === 'bookmark' || event.type === 'synced') return line({ event: event.type, cursor: event.cursor });
  const { type, cursor, key, revision, etag, partition } = event;
  const stored = type === 'put' ? { ...bytesInJson('value', event.value), contentType: event.contentType } : {};
  return line({ event: type, cursor, data: { ...keyInJson(key), ...stored, revision, etag, partition } });
}

export function textLine(event: WatchEvent): string | undefined {
  if (event.type === 'bookmark') return undefined;
  return event.type === 'synced' ? 'synced\n' : shownLine(event);
}

/** Longer values are truncated. */
const shownCharactersMax = 100;

function shownLine(event: WatchChange): string {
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
