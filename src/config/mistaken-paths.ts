/** Recognizes the folder names that a mistake produces. A store in such a folder is not found again. */
import fs from 'node:fs';
import { basename, dirname } from 'node:path';

export type SuspectName = readonly [pattern: RegExp, cause: string];

/** A variable in the syntax of a shell, Kubernetes, Windows or a template. */
export const unexpandedVariable = /^(\$[A-Za-z_]\w*|%\w+%)$|\$\{|\$\(\w+\)|\{\{.+\}\}/;

/** Each pattern has the mistake that it suggests. */
export const suspectNames: readonly SuspectName[] = [
  [/^\s+$|^null$|(^|[-_.])undefined(\.\w+)?$/, 'which suggests a missing setting'],
  [/\[object \w+\]/, 'which is the text of an object'],
  [/^~$|\$[A-Z_]{2,}/, 'which only a shell expands'],
  [unexpandedVariable, 'which only a shell expands'],
];

/** Splits an absolute path into its longest part that exists, and the names after that. */
export function splitAtMissing(directory: string): { readonly existing: string; readonly missing: readonly string[] } {
  const missing: string[] = [];
  let existing = directory;
  while (!fs.existsSync(existing) && existing !== dirname(existing)) {
    missing.unshift(basename(existing));
    existing = dirname(existing);
  }
  return { existing, missing };
}
