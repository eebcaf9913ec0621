import { readFileSync } from 'node:fs';

/**
 * Several tests can share a long page by its sections of the second level. One of them uses `except` with the titles
 * that the others list in `only`, so that a new section belongs to some test.
 */
export type PagePart = { readonly only: readonly string[] } | { readonly except: readonly string[] };

/** `path` is relative to the repository, like `docs/operations/security.md`. */
export function readManual(path: string, part?: PagePart): string {
  const markdown = readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
  if (part === undefined) return markdown;
  const sections = markdown.split(/^(?=## )/m);
  const titleOf = (section: string) => /^## (.*)/.exec(section)?.[1] ?? '';
  const titles = 'only' in part ? part.only : part.except;
  const missing = titles.find((title) => !sections.some((section) => titleOf(section) === title));
  if (missing !== undefined) throw new Error(`${path} has no section "${missing}"`);
  return sections.filter((section) => titles.includes(titleOf(section)) === 'only' in part).join('');
}
