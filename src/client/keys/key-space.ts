/** Translates between the keys of a namespace and the stored keys, which begin with its prefix. */
import { isUtf8 } from 'node:buffer';
import { invalidArgument } from '../flotilla-error.ts';
import type { Key, NamespaceOptions, ScanOptions } from '../options.ts';
import { bytesOf, ownBytes } from '../calls/request-parts.ts';
import { withJson } from './values.ts';

export class KeySpace {
  static readonly root = new KeySpace(Buffer.alloc(0));
  readonly #prefix: Buffer;
  /** Undefined if the prefix is not UTF-8. */
  readonly #text: string | undefined;

  private constructor(prefix: Buffer) {
    this.#prefix = prefix;
    this.#text = isUtf8(prefix) ? prefix.toString() : undefined;
  }

  /** The prefix in Latin-1. Namespaces with the same name hold the same keys, however they were nested. */
  get name(): string {
    return this.#prefix.toString('latin1');
  }

  child(prefix: Key, { overlapping = false }: NamespaceOptions = {}): KeySpace {
    const bytes = bytesOf(prefix, 'prefix');
    if (bytes.length === 0) throw invalidArgument('The prefix is empty. Pass a prefix of at least one byte.');
    if (!overlapping && typeof prefix === 'string' && /[\p{L}\p{M}\p{N}]$/u.test(prefix)) throw overlaps(prefix);
    return new KeySpace(Buffer.concat([this.#prefix, bytes]));
  }

  /** The stored key, as a copy. An empty key stays empty, so that it is rejected as it is outside a namespace. */
  key(key: Key, what = 'key'): Key {
    if (this === KeySpace.root) return ownBytes(key);
    const stored = this.#join(key, what);
    return key.length === 0 ? key : stored;
  }

  /** The inverse of `key`. Undefined for a stored key outside the namespace. */
  nameOf(stored: Key): Key | undefined {
    const bytes = bytesOf(stored, 'key');
    const name = bytes.subarray(this.#prefix.length);
    if (name.length === 0 || !this.#prefix.equals(bytes.subarray(0, this.#prefix.length))) return undefined;
    return isUtf8(name) ? name.toString() : name;
  }

  /** The stored range. It excludes the key that equals the prefix, whose name here would be empty. */
  range<Options extends ScanOptions>(options: Options): Options {
    if (this === KeySpace.root) return options;
    const { prefix = '', start = '', end } = options;
    const from = this.#join(start.length === 0 ? '\0' : start, 'start');
    const to = end === undefined ? {} : { end: this.#join(end, 'end') };
    return { ...options, prefix: this.#join(prefix, 'prefix'), start: from, ...to };
  }

  /** Translates the key or prefix of a watch. */
  target<Options extends { readonly key?: Key; readonly prefix?: Key }>(options: Options): Options {
    if (this === KeySpace.root) return options;
    const { key, prefix = '' } = options;
    return key === undefined
      ? { ...options, prefix: this.#join(prefix, 'prefix') }
      : { ...options, key: this.key(key) };
  }

  /** Removes the prefix from the keys of scan entries or watch events. */
  strip<Item extends object>(items: AsyncIterable<Item>): AsyncIterable<Item> {
    if (this === KeySpace.root) return items;
    const source = items[Symbol.asyncIterator]();
    // Not a generator, whose `return` would wait for a pending `next`. On an idle watch it would wait forever.
    const stripped: AsyncIterableIterator<Item> = {
      [Symbol.asyncIterator]: () => stripped,
      next: async () => {
        for (;;) {
          const step = await source.next();
          if (step.done === true) return step;
          if ('changes' in step.value) {
            const all = (step.value.changes as readonly { readonly key: Key }[]).map((one) => this.stripItem(one));
            const changes = all.filter(({ key }) => key.length > 0);
            if (changes.length > 0) return { done: false, value: { ...step.value, changes } };
            continue;
          }
          if (!('key' in step.value)) return step;
          const value = this.stripItem(step.value as Item & { readonly key: Key });
          if (value.key.length > 0) return { done: false, value };
        }
      },
      return: async () => (await source.return?.()) ?? { done: true, value: undefined },
    };
    return stripped;
  }

  stripItem<Item extends { readonly key: Key }>(item: Item): Item {
    if (this === KeySpace.root) return item;
    const name = bytesOf(item.key, 'key').subarray(this.#prefix.length);
    const keyText = name.toString();
    return withJson({ ...item, key: isUtf8(name) ? keyText : name, keyText });
  }

  #join(key: Key, what: string): Key {
    if (typeof key === 'string' && this.#text !== undefined) return this.#text + key;
    return Buffer.concat([this.#prefix, bytesOf(key, what)]);
  }
}

/** The option comes first, because a program that adds the separator no longer sees the keys that it has stored. */
function overlaps(prefix: string): Error {
  const [given, longer, separated] = [prefix, `${prefix}2`, `${prefix}/`].map((text) => JSON.stringify(text));
  return invalidArgument(
    `The namespace ${given} would also list and clear the keys of ${longer}. If it already has keys, pass ` +
      `{ overlapping: true } to keep them. For a new namespace, end the prefix with a separator, as in ${separated}.`,
  );
}
