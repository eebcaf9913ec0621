/**
 * Refuses a variable that was meant to be a setting. With `FLOTILLA_DATADIR`, a node would keep its data elsewhere.
 * Other programs have `FLOTILLA_` variables too, so only a near miss counts, and only if ignoring it changes the result.
 */
import { isDeepStrictEqual } from 'node:util';
import { editDistance } from '../base/edit-distance.ts';
import type { ConfigDraft } from './draft.ts';
import { configKeys, environmentName } from './schema.ts';
import { readValue } from './values.ts';

/** The names of flags, and others that are too far from their setting's spelling. */
const pathsByOtherName: ReadonlyMap<string, string> = new Map([
  ['DATA', 'dataDir'],
  ['DATA_DIRECTORY', 'dataDir'],
  ['DATA_PATH', 'dataDir'],
  ['HOST', 'http.host'],
  ['PORT', 'http.port'],
  ['AUTH', 'auth.required'],
  ['AUTH_ENABLED', 'auth.required'],
  ['ENABLE_AUTH', 'auth.required'],
  ['CERT_FILE', 'tls.certFile'],
  ['PARTITIONS', 'bootstrap.partitions'],
  ['REPLICATION_FACTOR', 'bootstrap.replicationFactor'],
]);

export interface UnknownVariables {
  /** The text of each variable that is not a setting, by name. */
  readonly variables: ReadonlyMap<string, string>;
  readonly hasFile: boolean;
  /** The paths of the settings that flags have set. The right variable would have no effect on them either. */
  readonly flagged: readonly string[];
}

export function reviewUnknownVariables(draft: ConfigDraft, { variables, hasFile, flagged }: UnknownVariables): void {
  for (const [name, text] of variables) {
    const words = name.toUpperCase().split('_').slice(1).filter(Boolean);
    const refuse = (remedy: string): void => draft.add({ path: name, expected: undefined, found: undefined, remedy });
    if (/^CONFIG(FILE|PATH)?$/.test(words.join(''))) {
      if (!hasFile) refuse('Pass the file with --config.');
      continue;
    }
    if (words.length > 1 && editDistance(words[0] ?? '', 'LABELS') <= 1) {
      refuse(`Rename it to FLOTILLA_LABELS_${words.slice(1).join('_')}, or unset it.`);
      continue;
    }
    const path = intendedPath(words);
    if (path === undefined) draft.notices.push(`ignoring unknown environment variable ${name}`);
    else if (!flagged.includes(path) && !hasValue(draft, path, text)) {
      refuse(`Rename it to ${environmentName(path)}, or unset it.`);
    }
  }
}

/** The setting whose variable has nearly these words after `FLOTILLA_`. */
function intendedPath(words: readonly string[]): string | undefined {
  const named = pathsByOtherName.get(words.join('_'));
  if (named !== undefined) return named;
  const letters = words.join('');
  // Two edits turn a short word into an unrelated one.
  const editsMax = letters.length < 8 ? 1 : 2;
  const candidates = [...configKeys.keys()].map((path) => ({ path, edits: editsBetween(words, path) }));
  const nearest = candidates.reduce((best, one) => (one.edits < best.edits ? one : best));
  return nearest.edits <= editsMax ? nearest.path : undefined;
}

/** Words in another order count as one edit, and so does the omission of the last word, such as a unit. */
function editsBetween(words: readonly string[], path: string): number {
  const right = environmentName(path).split('_').slice(1);
  const distance = (one: readonly string[], other: readonly string[]): number =>
    editDistance(one.join(''), other.join(''), { swaps: true });
  const isShortened = words.length > 1 && isDeepStrictEqual(words, right.slice(0, -1));
  return Math.min(distance(words, right), 1 + distance(words.toSorted(), right.toSorted()), isShortened ? 1 : Infinity);
}

function hasValue(draft: ConfigDraft, path: string, text: string): boolean {
  const declaration = configKeys.get(path);
  return declaration !== undefined && isDeepStrictEqual(readValue(declaration, text), draft.get(path));
}
