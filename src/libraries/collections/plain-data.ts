import { isProxy } from 'node:util/types';
import { isObject } from '../common/json.ts';

/** The check gives up below this depth, and so ends on a cycle. */
const depthMax = 16;
const plainPrototypes: ReadonlySet<unknown> = new Set([Object.prototype, Array.prototype, Date.prototype]);

/** Whether a schema would treat a `structuredClone` of the value like the value itself. */
export function isPlainData(value: unknown, depth = 0): boolean {
  if (!isObject(value)) return typeof value !== 'function' && typeof value !== 'symbol';
  if (depth === depthMax || isProxy(value) || !plainPrototypes.has(Object.getPrototypeOf(value))) return false;
  return Object.values(value).every((inner) => isPlainData(inner, depth + 1));
}
