/**
 * The changes of types that deliberately break a program written for the newest release. `docs/changelog.md` has the
 * upgrade steps. An entry is the end of a line that `type-changes.ts` reports, because several paths lead to one
 * declaration.
 */

export const deliberateBreaks: readonly string[] = [
  // `watch` accepts `from: null`, so a program's own implementation of a store must accept it too.
  '(store).watch(options).from: was string | undefined, is string | null | undefined',
  // Only Keyv 6 reads this. The result makes it call the adapter directly, and assign its namespace.
  '.capabilities: was undefined, is { readonly expires: true; } | undefined',
];
