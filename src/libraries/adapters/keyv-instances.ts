/**
 * Follows the Keyv instances that use one adapter, and tells which namespace a call is for.
 *
 * Each Keyv 5 assigns its namespace to the adapter, and so overwrites that of the others. Its keys start with
 * `namespace:` and it binds its own `iterator`, so those calls still identify it. Its `clear` does not, and is refused.
 */
import { invalidArgument, type FlotillaError } from '../../client/flotilla-error.ts';
import { keyv5Layout, Keyv6Layout, type Layout, type KeyvKey } from './keyv-layouts.ts';
import { warn } from './outage.ts';

export interface Keyv5Instance {
  namespace: string | undefined;
}

/** Methods throw a FlotillaError (`invalid_argument`). */
export class KeyvInstances {
  readonly #keyv5: Keyv5Instance[] = [];
  #keyv6: Keyv6Layout | undefined;
  /** The last assignment, until it is known whether a new Keyv 5 has made it. */
  #assigned: Keyv5Instance | undefined;
  /** The instances of Keyv 5 have different namespaces. */
  #isShared = false;
  #hasWarned = false;

  get isKeyv5(): boolean {
    return this.#keyv6 === undefined;
  }

  get layout(): Layout {
    return this.#keyv6 ?? keyv5Layout;
  }

  /** Undefined if there are several, because the iterator of Keyv 5 drops the keys that do not contain it. */
  get namespace(): string | undefined {
    return this.#isShared || !this.isKeyv5 ? undefined : (this.#assigned ?? this.newest)?.namespace;
  }

  get newest(): Keyv5Instance | undefined {
    return this.#keyv5.at(-1);
  }

  /** A new Keyv 5 assigns its namespace once, and then causes `addKeyv5`. One that changes it assigns it twice. */
  assign(namespace: string | undefined): void {
    const { newest } = this;
    const isRepeated = this.#assigned !== undefined && this.#assigned.namespace === namespace;
    this.#assigned = { namespace };
    if (newest === undefined || !isRepeated) return;
    this.#assigned = undefined;
    if (this.#keyv5.length === 1) newest.namespace = namespace;
    else if (this.#isShared || newest.namespace !== namespace) throw refusal('cannot tell which changes its namespace');
  }

  /** Does nothing unless a namespace has just been assigned. */
  addKeyv5(): void {
    const assigned = this.#assigned;
    this.#assigned = undefined;
    if (assigned === undefined) return;
    if (this.#keyv6 !== undefined) throw refusal('cannot tell the calls of Keyv 5 from those of Keyv 6');
    this.#isShared ||= this.newest !== undefined && this.newest.namespace !== assigned.namespace;
    this.#keyv5.push(assigned);
  }

  /** An adapter whose namespace the application has assigned keeps the layout of Keyv 5. */
  addKeyv6(): void {
    if (this.#keyv5.length > 0) throw refusal('cannot tell the calls of Keyv 5 from those of Keyv 6');
    if (this.#keyv6 !== undefined) this.#keyv6.bareKeys.share();
    else if (this.#assigned === undefined) this.#keyv6 = new Keyv6Layout();
  }

  /** A key is stored where an adapter that is not shared would look for it. */
  placeOf(key: string): KeyvKey {
    if (!this.#isShared) return this.layout.placeOf(key, this.namespace);
    for (let end = key.lastIndexOf(':'); end > 0; end = key.lastIndexOf(':', end - 1)) {
      const namespace = key.slice(0, end);
      if (this.#keyv5.some((keyv) => keyv.namespace === namespace)) return keyv5Layout.placeOf(key, namespace);
    }
    const error = refusal('cannot tell whose key this is, because it does not start with a namespace');
    // Keyv 5 hides the error by default. Every call of such a Keyv fails, so one warning stands for all.
    if (!this.#hasWarned) warn(error);
    this.#hasWarned = true;
    throw error;
  }

  /** The namespace to list for `keyv`, if it passes none. */
  namespaceOf(keyv: Keyv5Instance | undefined): string | undefined {
    return this.#isShared ? keyv?.namespace : this.namespace;
  }

  /** By default, Keyv 5 catches the error and resolves, so each refusal is also a warning. */
  checkClear(): void {
    if (!this.#isShared) return;
    const error = refusal('cannot tell which namespace to clear, and has cleared nothing');
    warn(error);
    throw error;
  }
}

function refusal(problem: string): FlotillaError {
  return invalidArgument(
    `Several Keyv instances share this adapter, so it ${problem}. Give each its own KeyvFlotilla. ` +
      'Those can share one store from connect or open.',
  );
}
