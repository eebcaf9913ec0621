import { editDistance } from '../base/edit-distance.ts';
import { configKeys, configSchema } from './schema.ts';

/** The setting with the nearest name would do something else. */
const removedKeys: ReadonlySet<string> = new Set([
  'watch.sharedQuestionMs',
  'raft.rangeReadsMax',
  'limits.loopLagMsMax',
  'scrub.timeoutMs',
]);

/** A "did you mean" clause naming the closest setting. Empty if none is similar. */
export function suggestion(name: string): string {
  if (removedKeys.has(name)) return ', because 0.9 has removed it. Delete it';
  const lastPart = (path: string): string => path.slice(path.lastIndexOf('.') + 1);
  const distance = (path: string): number => {
    const fullPath = editDistance(name.toLowerCase(), path.toLowerCase());
    // For a setting in the wrong section, or in none, prefer the same name elsewhere over a similar-looking one.
    const lastPartOnly = editDistance(lastPart(name).toLowerCase(), lastPart(path).toLowerCase());
    return Math.min(fullPath, 0.5 + lastPartOnly);
  };
  const paths = [...configKeys.keys(), ...Object.keys(configSchema.properties)];
  const nearest = paths.reduce((best, path) => (distance(path) < distance(best) ? path : best));
  return distance(nearest) <= name.length / 2 ? `, did you mean ${nearest}?` : '';
}
