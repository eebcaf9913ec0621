/** Refuses values that are valid as text, but that a template or an editor has produced by mistake. */
import { resolve } from 'node:path';
import { splitAtMissing, suspectNames, unexpandedVariable, type SuspectName } from './mistaken-paths.ts';
import type { ConfigDraft } from './draft.ts';
import { configKeys } from './schema.ts';

const suspectFolders: readonly SuspectName[] = [
  ...suspectNames,
  [/^\s|\s$/, 'which begins or ends with whitespace'],
  [/^["']|["']$/, 'whose quotes only a shell removes'],
];

export function refuseMistakenValues(draft: ConfigDraft): void {
  for (const { path, value, source } of draft.settings()) {
    if (source === 'default' || source === 'derived') continue;
    const reads = configKeys.get(path)?.reads;
    if (reads === 'path') refuseMistakenFolder(draft, path, value);
    // A file with a mistaken name is reported when it is read.
    else if (reads !== 'file') refuseVariable(draft, path, value);
  }
}

/** A folder that exists may have any name, because a node may already keep its data there. */
function refuseMistakenFolder(draft: ConfigDraft, path: string, value: unknown): void {
  if (typeof value !== 'string') return;
  for (const name of splitAtMissing(resolve(value)).missing) {
    const [, cause] = suspectFolders.find(([pattern]) => pattern.test(name)) ?? [];
    if (cause === undefined) continue;
    const expected = `a path without ${JSON.stringify(name)}, ${cause} (if the name is intended, create the directory)`;
    return draft.add({ path, expected, found: value });
  }
}

function refuseVariable(draft: ConfigDraft, path: string, value: unknown): void {
  const found = textsIn(value).find((text) => unexpandedVariable.test(text));
  if (found !== undefined) draft.add({ path, expected: 'the value itself, because variables are not expanded', found });
}

function textsIn(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(textsIn) : [];
}
