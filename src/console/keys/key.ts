/** Keys are bytes. This module converts them to and from text, URLs and the API's JSON. */
import type { KeyFields } from '../../api/schemas.ts';

/** A key or prefix with one character per byte, so that `<` and `startsWith` compare as the store does. */
export type Key = string & { readonly brand: 'Key' };

const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Undefined for bytes that are not UTF-8. A byte order mark is kept. */
export function decodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

export function encodeUtf8(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}

/** Throws for an unpaired surrogate, which `encodeUtf8` would replace with U+FFFD. Forms call it before they write. */
export function checkEncodable(text: string, subject: string): void {
  if (!/\p{Surrogate}/u.test(text)) return;
  throw new Error(`${subject} contains half of a character (an unpaired surrogate). Delete it, or enter it again.`);
}

/** `binary` has one character per byte. */
export function bytesOf(binary: string): Uint8Array<ArrayBuffer> {
  return new Uint8Array(binary.length).map((_, index) => binary.charCodeAt(index));
}

export function binaryOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => String.fromCharCode(byte)).join('');
}

export const keyFromText = (text: string): Key => binaryOf(encodeUtf8(text)) as Key;
export const keyFromBase64 = (base64: string): Key => atob(base64) as Key;
export const keyText = (key: Key): string | undefined => decodeUtf8(bytesOf(key));
export const joinKey = (prefix: Key, text: string): Key => (prefix + keyFromText(text)) as Key;
export const keyAfter = (key: Key, prefix: Key): Key => key.slice(prefix.length) as Key;

export function keyFromJson({ key, keyBase64 = '' }: KeyFields): Key {
  return key === undefined ? keyFromBase64(keyBase64) : keyFromText(key);
}

interface KeyOrPrefixFields extends KeyFields {
  readonly prefix?: string;
  readonly prefixBase64?: string;
}

export function keyOrPrefixFromJson(fields: KeyOrPrefixFields): { readonly key: Key; readonly isPrefix: boolean } {
  if (fields.prefix !== undefined) return { key: keyFromText(fields.prefix), isPrefix: true };
  if (fields.prefixBase64 !== undefined) return { key: keyFromBase64(fields.prefixBase64), isPrefix: true };
  return { key: keyFromJson(fields), isPrefix: false };
}

/** The default delimiter. */
export const slash = '/' as Key;

/** The key up to and including its last delimiter. Like a scan, it matches from the left: `a:::b` is in `a::`. */
export function folderOf(key: Key, delimiter: Key): Key {
  return key.slice(0, key.length - (key.split(delimiter).at(-1)?.length ?? 0)) as Key;
}

export function parentOf(folder: Key, delimiter: Key): Key {
  return folderOf(folder.slice(0, -1) as Key, delimiter);
}

const hex = (character: string): string => character.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0');

/** Leaves only characters that mean nothing to a browser, a shell or curl. */
export function percentEncode(key: Key): string {
  return key.replaceAll(/[^\w.~:/-]/g, (character) => `%${hex(character)}`);
}

/** A percent sign that starts no escape stands for itself, as it does in a URL typed by hand. */
export function percentDecode(text: string): Key {
  return keyFromText(text).replaceAll(/%([\da-f]{2})/gi, (_, code: string) => {
    return String.fromCharCode(Number.parseInt(code, 16));
  }) as Key;
}

/** The key's path in the API. Browsers and curl resolve `.` and `..` segments, even percent-encoded ones. */
export function keyPath(key: Key): string {
  const hasDotSegment = /(^|\/)\.\.?($|\/)/.test(key);
  if (!hasDotSegment && keyText(key) !== undefined) return `/v1/kv/${percentEncode(key)}`;
  return `/v1/kv64/${btoa(key).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`;
}

export interface KeyPart {
  readonly text: string;
  readonly isEscape: boolean;
}

/** Format characters that show in their neighbors: in a joined emoji, in a region's flag, and in Persian or Hindi. */
const joiners = [
  /(?<=\p{Extended_Pictographic}[\ufe0f\p{Emoji_Modifier}]?)\u200d(?=\p{Extended_Pictographic})/u,
  /(?<=\u{1f3f4}[\u{e0061}-\u{e007a}]{0,5})[\u{e0061}-\u{e007a}\u{e007f}]/u,
  /(?<=[\p{sc=Arabic}\p{M}])[\u200c\u200d](?!\p{ASCII})(?=\p{L})/u,
];
const invisible = new RegExp(
  String.raw`((?:(?!${joiners.map(({ source }) => source).join('|')})[\p{Cc}\p{Cf}\p{Zl}\p{Zp}])+|^ +| +$)`,
  'u',
);

/** Splits a key for display. Invisible characters, spaces at either end and bytes that are not UTF-8 become `\xNN`. */
export function keyParts(key: Key): KeyPart[] {
  const text = keyText(key);
  const parts = text?.split(invisible) ?? key.split(/([^!-~]+)/);
  const escape = (part: string): string =>
    (text === undefined ? part : keyFromText(part)).replaceAll(/[^]/g, (byte) => `\\x${hex(byte)}`);
  return parts
    .map((part, index) => (index % 2 === 0 ? { text: part, isEscape: false } : { text: escape(part), isEscape: true }))
    .filter((part) => part.text !== '');
}

export function keyLabel(key: Key): string {
  return keyParts(key)
    .map(({ text }) => text)
    .join('');
}
