/** `flotilla watch` and `flotilla cursor`. */
import { FlotillaError, type WatchChange, type WatchEvent } from '../../client/connect.ts';
import { bytesInJson, definedOnly, keyInJson } from './run.ts';
import { line, print, printNotice, withStore, type ClientFlags } from '../session/session.ts';
import { escapeField } from '../terminal/escape.ts';

export interface WatchFlags extends ClientFlags {
  readonly key?: string;
  readonly from?: string;
  readonly initial?: boolean;
}

export async function runCursor(prefix: string | undefined, flags: WatchFlags): Promise<void> {
  await withStore(flags, async (store) => {
    const cursor = await store.watchCursor(definedOnly({ prefix, key: flags.key }));
    return print(flags.json === true ? line({ cursor }) : `${cursor}\n`);
  });
}

/** Ctrl-C is the normal way to stop and gives exit code 0. A second Ctrl-C exits at once. */
export async function runWatch(prefix: string | undefined, flags: WatchFlags): Promise<void> {
  const stop = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stop.abort());
  await withStore(flags, async (store) => {
    const { key, from, initial } = flags;
    const options = definedOnly({ prefix: prefix === '' ? undefined : prefix, key, from });
    let cursor = from;
    try {
      for await (const event of store.watch({ ...options, initial, bookmarks: true, signal: stop.signal })) {
        const text = flags.json === true ? jsonLine(event) : textLine(event);
        if (text !== undefined && !(await print(text))) break;
        ({ cursor } = event);
      }
    } catch (error) {
      // A cursor that has expired, or whose cluster was replaced, cannot be resumed.
      if (error instanceof FlotillaError && ['cursor_expired', 'wrong_cluster'].includes(error.code))
        cursor = undefined;
      throw error;
    } finally {
      // Scripts parse this line.
      if (cursor !== undefined && cursor !== '') printNotice(`go on with --from ${cursor}`);
    }
  });
}

/** The same format as the HTTP API. */
function jsonLine(event: WatchEvent): string {
  if (event.type === 'bookmark' || event.type === 'synced') return line({ event: event.type, cursor: event.cursor });
  const { type, cursor, key, revision, etag, partition } = event;
  const stored = type === 'put' ? { ...bytesInJson('value', event.value), contentType: event.contentType } : {};
  return line({ event: type, cursor, data: { ...keyInJson(key), ...stored, revision, etag, partition } });
}

function textLine(event: WatchEvent): string | undefined {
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
