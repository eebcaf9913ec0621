import type { Version } from '../core/kv/revision.ts';

/**
 * A key's ETag, including its quotes: a strong validator made of the partition's generation and the revision of the
 * write that stored the value.
 */
export function formatETag(generation: number, revision: number): string {
  return `"${generation}-${revision}"`;
}

/** Matches no stored value. It stands for a well-formed ETag that Flotilla did not issue. */
export const noVersion: Version = { generation: 0, revision: 0 };

/** ETags are opaque to clients, so any quoted text is valid (RFC 9110, section 8.8.3). */
const entityTag = /^(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"$/;
const ownFormat = /^(\d{1,10})-(\d{1,16})$/;

export interface EntityTag {
  readonly weak: boolean;
  readonly version: Version;
}

/** Returns undefined if `text` is not a well-formed ETag. */
export function parseETag(text: string): EntityTag | undefined {
  const [whole, weak, opaque = ''] = entityTag.exec(text) ?? [];
  if (whole === undefined) return undefined;
  return { weak: weak !== undefined, version: versionOf(opaque) };
}

/** ETags are compared as text, so another spelling of the same numbers, such as `01-42`, does not match. */
function versionOf(opaque: string): Version {
  const [, generation, revision] = ownFormat.exec(opaque) ?? [];
  const version = { generation: Number(generation), revision: Number(revision) };
  const known = formatETag(version.generation, version.revision) === `"${opaque}"`;
  return known && version.generation <= 0xffff_ffff && Number.isSafeInteger(version.revision) ? version : noVersion;
}
