/**
 * A tree is the input of a deployment: a JSON, YAML or .env document, or a directory. Unlike a dump, it names its keys
 * relative to a prefix, and it is held in memory as a whole.
 */
import { InputError, quoted, type InputPosition } from '../../../libraries/import-export/input-error.ts';

export type DocumentFormat = 'json' | 'yaml' | 'env';
export type TreeFormat = DocumentFormat | 'directory';

export interface Leaf {
  readonly value: Buffer;
  readonly contentType?: string | undefined;
  /** Undefined for a file of a directory. */
  readonly place?: InputPosition | undefined;
}

/** These bound the memory that long names or many links can make a small input take. */
export const treeLimits = { keysMax: 500_000, bytesMax: 256 * 1024 * 1024, depthMax: 64 } as const;

export class Tree {
  readonly format: TreeFormat;
  readonly #leaves = new Map<string, Leaf>();
  #bytes = 0;

  constructor(format: TreeFormat) {
    this.format = format;
  }

  /** By their keys, without the prefix. */
  get leaves(): ReadonlyMap<string, Leaf> {
    return this.#leaves;
  }

  /** Throws an `InputError`. */
  add(name: string, leaf: Leaf): void {
    const earlier = this.#leaves.get(name);
    if (earlier !== undefined) {
      const other = earlier.place === undefined ? '' : `, here and in line ${earlier.place.line}`;
      throw new InputError(`Two names become the key ${quoted(name)}${other}. Rename or remove one.`, leaf.place);
    }
    this.#bytes += name.length + leaf.value.length;
    if (this.#bytes > treeLimits.bytesMax) throw tooLarge(`${treeLimits.bytesMax / 1024 / 1024} MiB`);
    if (this.#leaves.size === treeLimits.keysMax) throw tooManyKeys();
    this.#leaves.set(name, leaf);
  }
}

export function tooManyKeys(): InputError {
  return tooLarge(`${treeLimits.keysMax.toLocaleString('en-US')} keys`);
}

export function tooLarge(limit: string): InputError {
  return new InputError(
    `It has more than ${limit}, which is too much for one deployment. Split it, or convert it to the export format.`,
  );
}
