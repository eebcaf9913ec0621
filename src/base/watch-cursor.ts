/** The only property of a watch cursor that clients read. `server/service/watch/cursor.ts` defines the rest. */

/** The first byte of a cursor that was issued before the `synced` event. */
export const listingCursorVersion = 2;

/** Whether a watch that resumes from `cursor` still has entries to list. */
export function isListingCursor(cursor: string): boolean {
  return Buffer.from(cursor.slice(0, 2), 'base64url')[0] === listingCursorVersion;
}
