/** The only byte of a watch cursor that clients read: its first. `server/service/watch/cursor.ts` defines the rest. */

export const cursorVersions = {
  changes: 1,
  /** Issued during the initial listing. */
  listing: 2,
  /** Also names the transactions that were sent ahead of their place in the logs. */
  overtaking: 3,
  /** Like `overtaking`, but issued after the last event before `synced`. */
  syncDue: 4,
} as const;

/** Whether a watch that resumes from `cursor` is still sent `synced`. */
export function isListingCursor(cursor: string): boolean {
  const version = versionOf(cursor);
  return version === cursorVersions.listing || version === cursorVersions.syncDue;
}

/** Whether only a watch of whole transactions can resume from `cursor`. */
export function isTransactionsCursor(cursor: string): boolean {
  const version = versionOf(cursor);
  return version === cursorVersions.overtaking || version === cursorVersions.syncDue;
}

function versionOf(cursor: string): number | undefined {
  return Buffer.from(cursor.slice(0, 2), 'base64url')[0];
}
