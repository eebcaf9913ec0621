/**
 * The changes of types that deliberately break a program written for the newest release. `docs/changelog.md` has the
 * upgrade steps. An entry is the end of a line that `type-changes.ts` reports, because several paths lead to one
 * declaration.
 */

export const deliberateBreaks: readonly string[] = [];
