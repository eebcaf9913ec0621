/**
 * Recognizes what remains of a dump or an archive. Safety: a damaged one is still a valid document or directory, and
 * deploying it with `--prune` would replace the keys that it was meant to restore with a few meaningless ones.
 */
import { constants, gunzipSync } from 'node:zlib';
import type { DocumentMap, DocumentValue } from './document.ts';

const recordFields = ['value', 'valueBase64', 'contentType', 'ttlMs', 'ttl', 'expiresAt', 'flags', 'lease'];
/** Only a store writes these, so they identify a record at any depth. */
const versionFields = ['etag', 'mod_revision', 'create_revision'];
const headerFormat = /^flotilla-(?:export|backup|increment)/;
const headerStart = /^\s*\{\s*"format"\s*:\s*"flotilla-(?:export|backup|increment)/;
const archiveFileName = /\.(?:base|increment)\.ndjson\.gz$/;
const headBytes = 1024;

/** Whether the document is a record, a header or a trailer, or has a dump somewhere inside it. */
export function resemblesDump(root: DocumentValue): boolean {
  if (root.type !== 'map') return containsDump(root);
  const { members } = root;
  // With two names or fewer, the other one may be a misspelt "value".
  const isRecord = hasKey(root) && (members.size <= 2 || recordFields.some((name) => members.has(name)));
  const isTrailer = textOf(root, 'end') !== undefined && (members.has('keys') || members.has('count'));
  return isRecord || isTrailer || members.get('kvs')?.value.type === 'list' || containsDump(root);
}

/** For a text that is no single JSON document, such as the lines of an export. */
export function textResemblesDump(text: string): boolean {
  return text.startsWith('{') && /"format"\s*:\s*"flotilla-|"kvs"\s*:|^\{\s*"key(?:Base64)?"\s*:/m.test(text);
}

/** Whether a file of a directory is an export, a backup or a part of an archive. */
export function isDumpFile(name: string, content: Buffer): boolean {
  if (archiveFileName.test(name)) return true;
  let head = content.subarray(0, headBytes);
  try {
    if (head[0] === 0x1f) head = gunzipSync(head, { finishFlush: constants.Z_SYNC_FLUSH });
  } catch {
    return name.endsWith('.ndjson.gz');
  }
  return headerStart.test(head.toString('utf8', 0, headBytes));
}

function containsDump(value: DocumentValue): boolean {
  if (value.type === 'scalar') return false;
  if (value.type === 'list') return value.items.some(containsDump);
  const { members } = value;
  const header = members.get('header')?.value;
  return (
    headerFormat.test(textOf(value, 'format') ?? '') ||
    (hasKey(value) && versionFields.some((name) => members.has(name))) ||
    (header?.type === 'map' && (header.members.has('revision') || header.members.has('cluster_id'))) ||
    members.values().some((member) => containsDump(member.value))
  );
}

function hasKey(map: DocumentMap): boolean {
  return (textOf(map, 'key') ?? textOf(map, 'keyBase64')) !== undefined;
}

function textOf({ members }: DocumentMap, name: string): string | undefined {
  const value = members.get(name)?.value;
  return value?.type === 'scalar' ? value.text : undefined;
}
