import { editDistance } from '../base/edit-distance.ts';
import { configKeys, configSchema } from './schema.ts';

/** A "did you mean" clause naming the closest setting. Empty if none is similar. */
export function suggestion(name: string): string {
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
