/** The seed of every random test. It is fixed, so that a change is refused only for a bug that it made. */
import { Random } from './tools/simulator/random.ts';

const defaultSeed = 1;

/** `TEST_SEED` overrides it. */
export const seed = parseSeed(process.env['TEST_SEED']);

/** A generator for one test or workload. Each `stream` is independent of the others, and of the order of tests. */
export function seededRandom(stream: string): Random {
  return new Random(seed, stream);
}

function parseSeed(text = ''): number {
  if (text.trim() === '') return defaultSeed;
  if (/^\s*\d{1,9}\s*$/.test(text)) return Number(text);
  throw new Error(`TEST_SEED must be a whole number of at most nine digits, not ${JSON.stringify(text)}`);
}
